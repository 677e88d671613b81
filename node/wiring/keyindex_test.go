package wiring

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/node/history/keyindex"
	"edged/node/history/keys"
	"edged/node/repair"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"
)

// indexedSite writes seeded readings to MQTT's log topic.
type indexedSite struct {
	t      *testing.T
	nodes  []*testNode
	random *rand.Rand
}

var indexedPartition = record.TopicPartition{Topic: "mqtt"}

func newIndexedSite(t *testing.T, nodes int) *indexedSite {
	s := &indexedSite{t: t, nodes: startCluster(t, nodes), random: rand.New(rand.NewPCG(1, 0))}
	s.createTopic()
	return s
}

func (s *indexedSite) client() *client.Client { return s.nodes[0].ports.router.Client }

func (s *indexedSite) createTopic() {
	_, err := s.nodes[0].Broker().CreateTopic(within(s.t), wire.CreateTopicRequest{Name: "mqtt", Partitions: 1})
	noErrors(s.t, err)
	awaitSettled(s.t, s.nodes)
}

// write adds batches of 500 readings of 1,000 sensors, and a few of a leak sensor. 60 batches fill a file.
func (s *indexedSite) write(batches int, at time.Time) {
	for range batches {
		b := record.NewBuilder(record.None, 1<<20)
		for range 500 {
			key := fmt.Sprint("hall/", s.random.IntN(1000))
			if s.random.IntN(5000) == 0 {
				key = "cellar/leak"
			}
			b.Append(at.UnixMilli(), []byte(key), fmt.Append(nil, s.random.Uint64(), s.random.Uint64()), nil)
		}
		_, err := s.nodes[0].ports.router.Write(within(s.t), indexedPartition, b.Build(), time.Minute)
		noErrors(s.t, err)
	}
}

func indexFiles(n *testNode) []string {
	paths, _ := filepath.Glob(filepath.Join(n.cfg.DataDir, keyindex.Folder, "*", "*"))
	return paths
}

func (s *indexedSite) awaitFiles() {
	for _, n := range s.nodes {
		await(s.t, "a file of the index", func() bool { return len(indexFiles(n)) > 0 })
	}
}

func (s *indexedSite) search(selection keys.Selection) (found []client.Message) {
	o, err := s.client().Offsets(within(s.t), "mqtt", 0, wire.AtStart)
	noErrors(s.t, err)
	search := keys.NewWalker(s.client()).Search(indexedPartition, "", selection, o.LogStart, o.HighWatermark)
	keep := func(m *client.Message) bool {
		found = append(found, keys.Clone(m))
		return true
	}
	_, err = search.Read(within(s.t), o.LogStart, keep, nil, func() bool { return true })
	noErrors(s.t, err)
	return found
}

// compare fails unless the leader finds what a reader of the whole log finds.
func (s *indexedSite) compare(after string) {
	for _, filter := range []string{"cellar/leak", "hall/7", "cellar/+"} {
		want := s.search(keys.Selection{Match: keys.Filter(filter)})
		got := s.search(keys.Selection{Match: keys.Filter(filter), Filter: filter})
		if len(want) == 0 || !reflect.DeepEqual(got, want) {
			s.t.Fatalf("after %s, %s has %d records, and a scan has %d", after, filter, len(got), len(want))
		}
	}
}

func TestKeyIndex_answersAsAScanDoes(t *testing.T) {
	testrun.SkipIn(t, testrun.Light, "it computes for seconds")
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newIndexedSite(t, 3)
		producer := kafkaClient(t, s.nodes, kgo.TransactionalID("valve"))
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			s.write(20, time.Now())
			noErrors(t, producer.BeginTransaction())
			leak := &kgo.Record{Topic: "mqtt", Key: []byte("cellar/leak"), Value: []byte("wet")}
			noErrors(t, producer.ProduceSync(within(t), leak).FirstErr())
			s.write(20, time.Now())
			s.compare("the start of a transaction")
			noErrors(t, producer.EndTransaction(within(t), end))
			await(t, "the marker", func() bool {
				o, err := s.client().Offsets(within(t), "mqtt", 0, wire.AtEnd)
				return err == nil && o.Unstable == 0
			})
			s.compare("the end of a transaction")
		}
		s.awaitFiles()
		resp, err := s.client().FetchWith(within(t),
			wire.FetchRequest{Topic: "mqtt", MaxBytes: 1 << 20, KeyFilter: "typo"})
		if err != nil || len(resp.Batches) != record.BatchHeaderSize || resp.Searched < 40_000 {
			t.Errorf("one fetch has searched %d records, and sent %d bytes: %v", resp.Searched, len(resp.Batches), err)
		}
		for _, n := range s.nodes {
			noErrors(t, os.RemoveAll(filepath.Join(n.cfg.DataDir, keyindex.Folder)))
		}
		s.compare("the deletion of the index")
		noErrors(t, s.client().Admin().DeleteTopic(within(t), "mqtt"))
		s.createTopic()
		s.write(70, time.Now())
		s.compare("a remade topic")
	})
}

func TestKeyIndex_staysAfterARestartAndGoesWithARepair(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newIndexedSite(t, 1)
		s.write(70, time.Now())
		s.awaitFiles()
		dir := s.nodes[0].cfg.DataDir
		name := filepath.Base(indexFiles(s.nodes[0])[0])
		s.nodes[0].stop()
		s.nodes = restartAlone(t, dir)
		s.compare("a restart")
		if files := indexFiles(s.nodes[0]); filepath.Base(files[0]) != name {
			t.Errorf("a restart has replaced %s by %v", name, files)
		}
		s.nodes[0].stop()
		d, err := repair.Open(dir, vfs.Default)
		noErrors(t, err)
		plan, err := d.Plan()
		noErrors(t, err, d.Repair(plan), d.Close())
		if files := indexFiles(s.nodes[0]); files != nil {
			t.Errorf("a repair has left %v", files)
		}
		s.nodes = restartAlone(t, dir)
		s.compare("a repair")
	})
}

func TestKeyIndex_aSearchByTimeFindsImportedRecordsAtTheEnd(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := newIndexedSite(t, 1)
		s.write(20, time.Now().Add(-time.Hour))
		s.write(400, time.Now())
		for _, filter := range []string{"hall/7", "cellar/+"} {
			selection := keys.Selection{Match: keys.Filter(filter), To: time.Now().Add(-time.Minute).UnixMilli()}
			early := s.search(selection)
			s.write(20, time.Now().Add(-time.Hour))
			want := s.search(selection)
			selection.Filter = filter
			if got := s.search(selection); len(want) <= len(early) || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: %d records; a scan has %d, and had %d before", filter, len(got), len(want), len(early))
			}
		}
	})
}

func TestKeyIndex_findsTheLastValueOfOneKey(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		s := newIndexedSite(t, 1)
		for age := 120; age > 0; age-- {
			s.write(1, time.Now().Add(-time.Duration(age)*time.Minute))
		}
		lastValue := func(filter string) wire.LastValue {
			resp, err := s.client().Admin().Keys(within(t), wire.KeysRequest{Topic: "mqtt", Filter: filter})
			if err != nil || !resp.Complete || len(resp.Keys) != 1 {
				t.Fatalf("%s: %+v, %v", filter, resp, err)
			}
			resp.Keys[0].AgeMs = 0
			return resp.Keys[0]
		}
		got := []wire.LastValue{lastValue("hall/7"), lastValue("cellar/leak")}
		if _, err := os.Stat(filepath.Join(s.nodes[0].cfg.DataDir, "last-values")); err == nil {
			t.Error("the node has filled the table of the whole topic")
		}
		if want := []wire.LastValue{lastValue("+/7"), lastValue("+/leak")}; !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestKeyIndex_revealsNoDeniedKey(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		writeKeyed(t, n, 0, record.None, keyed("secret/a", strings.Repeat("1", 500), 0))
		r := ruled{t: t, testNode: n}
		r.user("ann", "allow read topic t")
		r.user("bob", "allow read topic t", "deny read mqtt secret/#")
		for _, key := range []string{"secret/a", "secret/b"} {
			_, err := r.native("bob").FetchWith(within(t), wire.FetchRequest{Topic: "t", KeyFilter: key})
			if !errors.Is(err, record.ErrForbidden) {
				t.Errorf("a search for %s: %v", key, err)
			}
		}
	})
}
