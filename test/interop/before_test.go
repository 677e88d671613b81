//go:build linux

package interop

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"edged/test/interop/kafka"
)

// commitLoad is so many producers, each of which commits one transaction after the other. A transaction has one record of 100 bytes
// for each partition.
type commitLoad struct{ producers, partitions int }

// committing is a system that TestCommits measures.
type committing struct {
	name, bootstrap string
	replicas        int16
}

// turns is how often each system is measured with each load.
func turns() int {
	asked, _ := strconv.Atoi(os.Getenv("TURNS"))
	return max(asked, peerTurns)
}

// TestCommits commits the same transactions to edged and to Apache Kafka, in turns, and prints a table. It runs with PEERS=1 on a
// machine that does nothing else.
func TestCommits(t *testing.T) {
	if os.Getenv("PEERS") == "" {
		t.Skip("PEERS is not set")
	}
	t.Setenv("_JAVA_OPTIONS", "-XX:TieredStopAtLevel=4") // the full compiler, as in production
	systems := []committing{
		{"Kafka, no fsync", kafka.Start(t), 1},
		{"Kafka, fsync", kafka.StartWith(t, "log.flush.interval.messages=1"), 1},
		{"edged", startNodes(t, 1, func(int, *node) {}).bootstrap(nil), 1},
		{"edged, three nodes", startCluster(t).bootstrap(nil), 3},
	}
	for _, s := range systems {
		s.prepare(t)
	}
	fmt.Println("\n| producers | partitions | system | commits/s (range) | p50 | p99 |\n|---|---|---|---|---|---|")
	for _, l := range []commitLoad{{1, 1}, {1, 4}, {16, 4}} {
		all := make([][]figures, len(systems))
		for range turns() {
			for i, s := range systems {
				all[i] = append(all[i], s.commit(t, l, peerTurn))
			}
		}
		for i, s := range systems {
			m := medians(all[i])
			fmt.Printf("| %d | %d | %s | %s | %.1f ms | %.1f ms |\n", l.producers, l.partitions, s.name, rates(all[i]),
				m.p50.Seconds()*1000, m.p99.Seconds()*1000)
		}
	}
}

// rates gives the median rate of some turns, and their range.
func rates(all []figures) string {
	least, most := all[0].rate, all[0].rate
	for _, f := range all {
		least, most = min(least, f.rate), max(most, f.rate)
	}
	return fmt.Sprintf("%.0f (%.0f to %.0f)", medians(all).rate, least, most)
}

func (s committing) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(s.bootstrap, ",")...))...)
	if err != nil {
		t.Fatal(err)
	}
	return cl
}

// prepare creates the topic, and gives Java's compiler its time.
func (s committing) prepare(t *testing.T) {
	cl := s.client(t)
	defer cl.Close()
	eventually(t, s.name+" creates a topic", func() error {
		_, err := kadm.NewClient(cl).CreateTopic(t.Context(), 4, s.replicas, nil, "commits")
		return err
	})
	warmUp := peerTurn
	if strings.HasPrefix(s.name, "Kafka") {
		warmUp = 30 * time.Second
	}
	s.commit(t, commitLoad{16, 4}, warmUp)
}

// commit runs a load for a time. The latency is that of a whole transaction, from its first record to the answer to its commit.
func (s committing) commit(t *testing.T, l commitLoad, length time.Duration) figures {
	var producers []*kgo.Client
	for i := range l.producers {
		cl := s.client(t, kgo.TransactionalID(fmt.Sprint("producer-", i)), kgo.DefaultProduceTopic("commits"), kgo.ProducerLinger(0),
			kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer cl.Close()
		if err := commitOne(t.Context(), cl, l.partitions); err != nil { // the first one makes the connections
			t.Fatalf("%s: %v", s.name, err)
		}
		producers = append(producers, cl)
	}
	took, failed := make([][]time.Duration, l.producers), make([]error, l.producers)
	began := time.Now()
	var all sync.WaitGroup
	for i, cl := range producers {
		all.Go(func() {
			for failed[i] == nil && time.Since(began) < length {
				start := time.Now()
				failed[i] = commitOne(t.Context(), cl, l.partitions)
				took[i] = append(took[i], time.Since(start))
			}
		})
	}
	all.Wait()
	if err := errors.Join(failed...); err != nil {
		t.Fatalf("%s: %v", s.name, err)
	}
	sorted := slices.Concat(took...)
	slices.Sort(sorted)
	return figures{rate: float64(len(sorted)) / time.Since(began).Seconds(), p50: sorted[len(sorted)/2], p99: sorted[len(sorted)*99/100]}
}

func commitOne(ctx context.Context, cl *kgo.Client, partitions int) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for p := range partitions {
		records = append(records, &kgo.Record{Partition: int32(p), Value: noise(100)})
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	return cl.EndTransaction(ctx, kgo.TryCommit)
}

// TestBefore gives the same writers, without transactions, to this edged and to that of the commit BEFORE, in turns. It prints
// the median ratio of the pairs of turns, which a machine's changing speed affects least.
func TestBefore(t *testing.T) {
	commit := os.Getenv("BEFORE")
	if commit == "" {
		t.Skip("BEFORE is not set")
	}
	tree, now := t.TempDir(), t.TempDir()
	if err := errors.Join(run("../..", "git", "archive", "-o", filepath.Join(tree, "tree.tar"), commit), run(tree, "tar", "xf", "tree.tar"),
		goBuild(tree, "-o", tree, "./cmd/edged"), goBuild("../..", "-o", now, "./cmd/edged")); err != nil {
		t.Fatal(err)
	}
	fmt.Printf("\n| nodes | load | %s, records/s | now | ratio | CPU per record, ratio |\n|---|---|---|---|---|---|\n", commit)
	for _, nodes := range []int{3, 1} {
		t.Run(strconv.Itoa(nodes), func(t *testing.T) {
			var systems [2]peerSystem
			for i, dir := range []string{tree, now} {
				systems[i] = edgedPeer(t, board{edged: filepath.Join(dir, "edged")}, nodes, true)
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
					ratios = append(ratios, figures{rate: all[1][turn].rate / all[0][turn].rate, cpu: all[1][turn].cpu / all[0][turn].cpu})
				}
				m := medians(ratios)
				fmt.Printf("| %d | %v | %s | %s | %.2f | %.2f |\n", nodes, l, rates(all[0]), rates(all[1]), m.rate, m.cpu)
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
