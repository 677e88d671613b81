//go:build linux

package interop

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

// turns is how often each system is measured with each load.
func turns() int {
	asked, _ := strconv.Atoi(os.Getenv("TURNS"))
	return max(asked, peerTurns)
}

// rates gives the median rate of some turns, and their range.
func rates(all []figures) string {
	least, most := all[0].rate, all[0].rate
	for _, f := range all {
		least, most = min(least, f.rate), max(most, f.rate)
	}
	return fmt.Sprintf("%.0f (%.0f to %.0f)", medians(all).rate, least, most)
}

// buildCommit returns a folder with the edged of a commit.
func buildCommit(t *testing.T, commit string) string {
	tree := t.TempDir()
	err := errors.Join(
		run("../..", "git", "archive", "-o", filepath.Join(tree, "tree.tar"), commit),
		run(tree, "tar", "xf", "tree.tar"),
		goBuild(tree, "-o", tree, "./cmd/edged"))
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

// TestBefore gives the same writers, without transactions, to this edged and to that of the commit BEFORE, in turns. It prints
// the median ratio of the pairs of turns, which a machine's changing speed affects least.
func TestBefore(t *testing.T) {
	commit := os.Getenv("BEFORE")
	if commit == "" {
		t.Skip("BEFORE is not set")
	}
	tree, now := buildCommit(t, commit), t.TempDir()
	if err := goBuild("../..", "-o", now, "./cmd/edged"); err != nil {
		t.Fatal(err)
	}
	fmt.Printf("\n| nodes | load | %s, records/s | now | ratio | CPU per record, ratio |\n|---|---|---|---|---|---|\n",
		commit)
	for _, nodes := range []int{3, 1} {
		t.Run(strconv.Itoa(nodes), func(t *testing.T) {
			var systems [2]peerSystem
			for i, dir := range []string{tree, now} {
				systems[i] = edgedPeer(t, filepath.Join(dir, "edged"), nodes, true)
			}
			for _, l := range []peerLoad{{100, 1, false, 0}, {1 << 10, 16, false, 0}, {100, 1, true, 0}} {
				var all [2][]figures
				var ratios []figures
				for turn := range turns() {
					for _, i := range []int{turn % 2, 1 - turn%2} {
						f, err := systems[i].measure(t.Context(), fmt.Sprint("before-", rand.Uint32()), l)
						if err != nil {
							t.Fatal(err)
						}
						all[i] = append(all[i], f)
					}
					ratios = append(ratios,
						figures{rate: all[1][turn].rate / all[0][turn].rate, cpu: all[1][turn].cpu / all[0][turn].cpu})
				}
				m := medians(ratios)
				fmt.Printf("| %d | %v | %s | %s | %.2f | %.2f |\n", nodes, l, rates(all[0]), rates(all[1]), m.rate,
					m.cpu)
			}
		})
	}
	compareMQTT(t, tree, now)
}

// compareMQTT prints the rows of TestBefore for the MQTT clients of one node.
func compareMQTT(t *testing.T, before, now string) {
	brokers := []broker{mqttEdged(t, filepath.Join(before, "edged")), mqttEdged(t, filepath.Join(now, "edged"))}
	compare := func(load string, measure func(*testing.T, broker) float64) {
		var all [2][]figures
		var ratios []figures
		for turn := range turns() {
			for _, i := range []int{turn % 2, 1 - turn%2} {
				all[i] = append(all[i], figures{rate: measure(t, brokers[i])})
			}
			ratios = append(ratios, figures{rate: all[1][turn].rate / all[0][turn].rate})
		}
		fmt.Printf("| 1 | %s | %s | %s | %.2f | |\n", load, rates(all[0]), rates(all[1]), medians(ratios).rate)
	}
	compare("MQTT, 100 devices with QoS 1", acknowledged)
	compare("MQTT, 100 subscribers", fannedOut)
}
