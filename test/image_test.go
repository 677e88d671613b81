//go:build linux

package test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// An image takes the place of a node that is only switched off, and that alone holds a partition. Then the original starts.
func TestImage_catchesUpAndTheOriginalHandsOutWhatOnlyItHolds(t *testing.T) {
	notInShort(t)
	t.Parallel()
	c := startCluster(t, 3)
	all := ctl{nodes: c.nodes}
	all.must(t, "topic", "create", "t", "--partitions", "1", "--replication", "1")
	ctl{nodes: c.nodes, stdin: "early\n"}.must(t, "produce", "t")
	original, _ := c.leader("t", 0)
	others := ctl{nodes: c.others(original)}
	original.stop()
	image := newNode(t, "image", original.args...)
	if err := os.CopyFS(image.data, os.DirFS(original.data)); err != nil {
		t.Fatal(err)
	}
	original.start()
	c.awaitFormed() // the image is old only if the others have seen this run
	ctl{nodes: c.nodes, stdin: "late1\nlate2\n"}.must(t, "produce", "t")
	original.stop()

	image.launch()
	eventually(t, "the image serves its partition", func() error {
		if out, stderr, code := others.run(t, "consume", "t"); code != 0 || out != "early\n" {
			return fmt.Errorf("%d: %s%s", code, out, stderr)
		}
		return nil
	})
	for range 2 {
		original.launch()
		eventually(t, "the original stops", func() error {
			if original.running() {
				return errors.New(original.logTail())
			}
			return nil
		})
	}
	const count = " 2 records that"
	if _, stderr, _ := (ctl{}).run(t, "--timeout", "1s", "--node", filepath.Join(original.data, "edged.sock"), "status"); !strings.Contains(stderr, count) {
		t.Errorf("the status of the original: %s", stderr)
	}
	if out := (ctl{}).must(t, "dump", "--stranded", "--topic", "t", original.data); out != "late1\nlate2\n" {
		t.Errorf("stranded: %q", out)
	}
	var id []string
	eventually(t, "the cluster names the original", func() error {
		status, _, _ := others.run(t, "status")
		id = regexp.MustCompile(`edgectl node remove (\d+)`).FindStringSubmatch(status)
		if !strings.Contains(status, count) || id == nil {
			return errors.New(status)
		}
		return nil
	})
	others.must(t, "node", "remove", id[1])
	eventually(t, "the original is dismissed, and the image runs", func() error {
		if status, _, _ := others.run(t, "status"); status == "" || strings.Contains(status, count) || !image.running() {
			return errors.New(status)
		}
		return nil
	})
}

// twoHistories lets an image form a majority with a node that was off since the image was made. The lost disk and the
// informed node have taken three records, and the other side takes two before the informed node returns.
func twoHistories(t *testing.T) (unaware, informed *node) {
	c := startCluster(t, 3)
	imaged := c.nodes[0]
	unaware = c.nodes[1]
	informed = c.nodes[2]
	ctl{nodes: c.nodes}.must(t, "topic", "create", "t", "--partitions", "1")
	ctl{nodes: c.nodes, stdin: "early\n"}.must(t, "produce", "t")
	unaware.stop()
	imaged.stop()
	image := filepath.Join(t.TempDir(), "image")
	if err := os.CopyFS(image, os.DirFS(imaged.data)); err != nil {
		t.Fatal(err)
	}
	imaged.launch()
	produceThrough(t, c.others(unaware), "held1\nheld2\nheld3\n")
	imaged.stop()
	informed.stop()

	if err := errors.Join(os.RemoveAll(imaged.data), os.Rename(image, imaged.data)); err != nil {
		t.Fatal(err)
	}
	imaged.launch()
	unaware.launch()
	produceThrough(t, c.others(informed), "taken1\ntaken2\n")
	informed.launch()
	for _, n := range c.others(imaged) {
		n.awaitProblem("different histories", "holds 3 records", "holds 2 records", "edgectl node give-up")
	}
	produceThrough(t, c.others(informed), "later\n") // The side that was serving goes on.
	return unaware, informed
}

func produceThrough(t *testing.T, nodes []*node, lines string) {
	t.Helper()
	ctl{nodes: nodes, stdin: lines}.must(t, "--timeout", "1m", "produce", "t")
}

func awaitServed(t *testing.T, n *node, want string) {
	t.Helper()
	eventually(t, "the chosen history is served", func() error {
		if out, stderr, code := (ctl{nodes: []*node{n}}).run(t, "consume", "t"); out != want {
			return fmt.Errorf("%d: %s%s", code, out, stderr)
		}
		return nil
	})
}

func TestImage_theServingSideGoesOnUntilTheOwnerGivesItUp(t *testing.T) {
	notInShort(t)
	t.Parallel()
	unaware, informed := twoHistories(t)
	unaware.onSocket("", "node", "give-up", "--yes")
	awaitServed(t, informed, "early\nheld1\nheld2\nheld3\n")
	awaitServed(t, unaware, "early\nheld1\nheld2\nheld3\n")
	unaware.awaitProblem("holds 3 records", "stranded from t", "put-back "+unaware.data)
}

func TestImage_aReturnedNodeThatGivesUpKeepsItsRecordsAside(t *testing.T) {
	notInShort(t)
	t.Parallel()
	_, informed := twoHistories(t)
	informed.onSocket("", "node", "give-up", "--yes")
	awaitServed(t, informed, "early\ntaken1\ntaken2\nlater\n")
	informed.awaitProblem("holds 3 records", "stranded from t", "put-back "+informed.data)
}
