package wiring

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"edged/node/metadata"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/kafka"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Both protocols find the same beginning, end and times in a log, on the leader, and give the same errors, on every node.
func TestReads_agreeInBothProtocols(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		for _, ms := range []int64{1000, 3000, 2000, 3000} {
			appendAt(t, nodes, ms)
		}
		type answer struct {
			offset    record.Offset
			timestamp int64
			epoch     record.Epoch
			code      string
		}
		native := func(n *testNode, topic string, partition int32, at int64) answer {
			r, err := n.Broker().Offsets(within(t), wire.OffsetsRequest{Topic: topic, Partition: partition, At: at})
			if err != nil {
				return answer{code: record.Code(err)}
			}
			if at >= 0 && r.Timestamp < 0 && r.Offset == r.HighWatermark { // no such record: the native protocol says where the log ends
				return answer{-1, -1, record.NoEpoch, ""}
			}
			return answer{r.Offset, r.Timestamp, r.Epoch, ""}
		}
		kafkas := func(n *testNode, topic string, partition int32, at int64) answer {
			r, err := n.serve.Kafka().Offset(within(t), kafka.OffsetRequest{Topic: topic, Partition: partition, Epoch: record.NoEpoch, At: at})
			if err != nil {
				return answer{code: record.Code(err)}
			}
			return answer{r.Offset, r.Timestamp, r.Epoch, ""}
		}
		leaders := 0
		for _, n := range nodes {
			for at, want := range map[int64]record.Offset{wire.AtStart: 0, wire.AtEnd: 4, 0: 0, 1000: 0, 1001: 1, 2500: 1, 3000: 1, 3001: -1} {
				a, b := native(n, "t", 0, at), kafkas(n, "t", 0, at)
				if a != b {
					t.Errorf("node %d, position %d: native %+v, Kafka %+v", n.view.Self(), at, a, b)
				}
				if a.code == "" && a.offset != want {
					t.Errorf("node %d, position %d: offset %d, want %d", n.view.Self(), at, a.offset, want)
				}
				if a.code == "" && at == wire.AtEnd {
					leaders++
				}
			}
			for _, q := range []struct {
				topic     string
				partition int32
				code      string
			}{
				{"none", 0, record.ErrUnknownTopic.Code}, {"t", 99, record.ErrUnknownPartition.Code}, {"t", -1, record.ErrUnknownPartition.Code},
				{metadata.GroupsTopic, 0, record.ErrInvalidTopic.Code},
			} {
				if a, b := native(n, q.topic, q.partition, wire.AtEnd), kafkas(n, q.topic, q.partition, wire.AtEnd); a != b || a.code != q.code {
					t.Errorf("%s/%d: native %+v, Kafka %+v, want %s", q.topic, q.partition, a, b, q.code)
				}
			}
			now, err := n.serve.Kafka().Topic("t")
			if err != nil {
				t.Fatal(err)
			}
			for _, epoch := range []record.Epoch{record.NoEpoch, now.Partitions[0].Epoch - 1, now.Partitions[0].Epoch, now.Partitions[0].Epoch + 1} {
				a := n.Broker().Fetch(within(t), wire.FetchRequest{Topic: "t", Epoch: epoch, MaxBytes: 1 << 10}).Err
				b := openReader(n.Node, "t", 0, epoch)
				if record.Code(a) != record.Code(b) {
					t.Errorf("node %d, epoch %d: native %v, Kafka %v", n.view.Self(), epoch, a, b)
				}
			}
		}
		if leaders != 1 {
			t.Errorf("%d nodes answered as the leader", leaders)
		}
	})
}

// heldFS holds the syncs of its logs while hold is locked.
type heldFS struct {
	vfs.FS
	hold *sync.RWMutex
}

type heldLog struct {
	vfs.File
	hold *sync.RWMutex
}

func (f heldFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, c)
	return f.wrap(name, file), err
}

func (f heldFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.ReuseForWrite(old, name, c)
	return f.wrap(name, file), err
}

func (f heldFS) wrap(name string, file vfs.File) vfs.File {
	if file != nil && strings.HasSuffix(name, ".log") {
		return heldLog{file, f.hold}
	}
	return file
}

func (f heldLog) Sync() error {
	f.hold.RLock()
	defer f.hold.RUnlock()
	return f.File.Sync()
}

func (f heldLog) SyncData() error {
	f.hold.RLock()
	defer f.hold.RUnlock()
	return f.File.SyncData()
}

// A record that the followers have on disk is committed before its leader's disk has it. A search by time that begins then
// must not say that there is no such record: a consumer that starts from the answer would never read it.
func TestReads_aSearchByTimeFindsWhatIsCommitted(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	var holds []*sync.RWMutex
	nodes := startClusterWith(t, 3, func(_ *Config, o *Options) {
		hold := new(sync.RWMutex)
		holds = append(holds, hold)
		o.FS = heldFS{vfs.NewMem(), hold}
	})
	appendAt(t, nodes, 1000)
	i := slices.IndexFunc(nodes, func(n *testNode) bool { return n.serve.Kafka().Leads("t", 0) == nil })
	leader := nodes[i]
	_, part, err := leader.view.Locate("t", 0)
	if err != nil {
		t.Fatal(err)
	}
	await(t, "the first record can be read", func() bool { return part.Readable() == 1 })
	holds[i].Lock()
	release := sync.OnceFunc(holds[i].Unlock)
	defer release()
	appendAt(t, []*testNode{leader}, 5000)
	if high, readable := part.HighWatermark(), part.Readable(); high != 2 || readable != 1 {
		t.Fatalf("the high watermark is %d, the log can be read to %d", high, readable)
	}
	native := func(ctx context.Context) (record.Offset, error) {
		r, err := leader.Broker().Offsets(ctx, wire.OffsetsRequest{Topic: "t", At: 5000})
		return r.Offset, errors.Join(err, map[bool]error{true: errors.New("it was not found")}[err == nil && r.Timestamp != 5000])
	}
	kafkas := func(ctx context.Context) (record.Offset, error) {
		r, err := leader.serve.Kafka().Offset(ctx, kafka.OffsetRequest{Topic: "t", Epoch: record.NoEpoch, At: 5000})
		return r.Offset, err
	}
	for name, search := range map[string]func(context.Context) (record.Offset, error){"native": native, "Kafka": kafkas} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		if offset, err := search(ctx); !errors.Is(err, record.ErrOffsetUnavailable) {
			t.Errorf("%s, before the leader can read it: %d, %v", name, offset, err)
		}
		cancel()
	}
	release()
	for name, search := range map[string]func(context.Context) (record.Offset, error){"native": native, "Kafka": kafkas} {
		if offset, err := search(within(t)); err != nil || offset != 1 {
			t.Errorf("%s: %d, %v", name, offset, err)
		}
	}
}

// A fetch may wait for memory while its records are deleted. With the bounds from before, its reader would skip to the end.
func TestFetch_namesTheLogStartThatMovedMeanwhile(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		for range 3 {
			appendAt(t, nodes, time.Now().UnixMilli())
		}
		n := nodes[0]
		res := n.Broker().Fetch(within(t), wire.FetchRequest{Topic: "t", Epoch: record.NoEpoch, MaxBytes: 1 << 20,
			Reserve: func(ctx context.Context, _ int64) error {
				appendAt(t, nodes, time.Now().UnixMilli())
				_, err := n.serve.Kafka().DeleteRecords(ctx, "t", 0, 3)
				_, part, _ := n.view.Locate("t", 0)
				await(t, "the store has the new log start", func() bool {
					base, _, _, _ := n.store.Bounds(part.Group)
					return base.LogStart == 3
				})
				return err
			}})
		if !errors.Is(res.Err, record.ErrOffsetOutOfRange) || res.LogStart != 3 || res.HighWatermark != 4 {
			t.Errorf("the log has %d to %d: %v", res.LogStart, res.HighWatermark, res.Err)
		}
	})
}
