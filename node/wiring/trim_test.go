package wiring

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"edged/node/retention"
	"edged/record"
	"edged/transport/peer"
	"edged/transport/rpc"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/vmihailenco/msgpack/v5"
)

// smallFS says that its disk has so many bytes, and room enough unless others have filled it.
type smallFS struct {
	vfs.FS
	total  uint64
	filled *atomic.Bool
}

func (f smallFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if f.filled.Load() {
		return vfs.DiskUsage{TotalBytes: f.total}, nil
	}
	return vfs.DiskUsage{TotalBytes: f.total, AvailBytes: 1 << 40}, nil
}

// produceNoise writes records of 4 KiB that no codec makes small to all partitions of topic t.
func produceNoise(t *testing.T, nodes []*testNode, count int) {
	t.Helper()
	var records []*kgo.Record
	noise := rand.NewChaCha8([32]byte{})
	for i := range count {
		value := make([]byte, 4<<10)
		_, _ = noise.Read(value)
		records = append(records, &kgo.Record{Topic: "t", Value: value, Partition: int32(i % 6)})
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := newProducer(t, nodes).ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// produceInSmallBuckets writes records that a store with a memtable of 64 KiB frees in steps of that size. Each commit
// stays below 4 KiB. Larger commits go to data files, with which a step is sixteen memtables and a batch.
func produceInSmallBuckets(t *testing.T, nodes []*testNode, count int) {
	t.Helper()
	producer := newProducer(t, nodes)
	noise := rand.NewChaCha8([32]byte{})
	for i := range count {
		r := &kgo.Record{Topic: "t", Value: make([]byte, 3900), Partition: int32(i % 6)}
		_, _ = noise.Read(r.Value)
		if err := producer.ProduceSync(within(t), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// A node whose disk is smaller than the others' asks the leaders of its partitions for room, and the oldest records go
// there; of what is no topic's, or not committed, nothing does.
func TestTrim_leadersMakeRoomForASmallDisk(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		const small, percent = 1 << 20, 20
		made := 0
		nodes := startClusterWith(t, 2, func(c *Config, o *Options) {
			fs := smallFS{vfs.Default, 1 << 40, &atomic.Bool{}}
			if made++; made == 2 {
				fs.total = small
			}
			c.RetentionPercent, o.FS, o.MemTable = percent, fs, 64<<10
		})
		produceInSmallBuckets(t, nodes, 190)
		var groups []record.GroupID
		for _, p := range nodes[0].view.Picture().Topic("t").Partitions {
			groups = append(groups, p.Group)
		}
		asked := func() bool { // the other node, with room for all of it, has moved a beginning
			for _, g := range groups {
				if p := nodes[0].view.Host().Lookup(g); p.View().Serving && p.LogStart() > 0 {
					return true
				}
			}
			return false
		}
		await(t, "room", func() bool {
			nodes[1].retention.TrimOldest(percent)
			return asked() && nodes[1].store.LiveBytes() <= small/100*percent+64<<10
		})
		for _, g := range groups {
			p := nodes[0].view.Host().Lookup(g)
			nodes[0].retention.Trim(g, p.HighWatermark()+1000)
			nodes[1].retention.Trim(g, p.HighWatermark()+1000)
		}
		await(t, "all that is committed is gone", func() bool { return nodes[1].store.LiveBytes() < 64<<10 })
		for _, g := range groups {
			if p := nodes[0].view.Host().Lookup(g); p.LogStart() > p.HighWatermark() {
				t.Errorf("group %d begins at %d, committed is %d", g, p.LogStart(), p.HighWatermark())
			}
		}
		body, err := msgpack.Marshal(retention.TrimRequest{Group: record.MetadataGroup, Keep: 1})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := nodes[0].calls.Answer(t.Context(), peer.Identity{}, append([]byte{byte(rpc.Trim)}, body...)); !errors.Is(err, record.ErrRefused) {
			t.Errorf("trimming the metadata: %v", err)
		}
	})
}

// A node on a card that others have filled gives up its oldest records, and keeps the newest.
func TestTrim_aFullCardCostsTheOldestRecordsOnly(t *testing.T) {
	t.Parallel()
	const total, percent = 2 << 20, 80
	var filled atomic.Bool
	n := startClusterWith(t, 1, func(c *Config, o *Options) {
		c.RetentionPercent, o.FS, o.MemTable = percent, smallFS{vfs.Default, total, &filled}, 64<<10
	})
	produceInSmallBuckets(t, n, 300)
	all := n[0].store.LiveBytes()
	if n[0].retention.TrimOldest(percent); n[0].store.LiveBytes() != all {
		t.Error("records went although there was room")
	}
	if e, err := n[0].retention.PreviewPercent(t.Context(), 20); err != nil || e.Stored != 300 || e.Records < 150 {
		t.Errorf("the preview of 20 percent: %+v, %v", e, err)
	}
	filled.Store(true)
	const stays = total / 100 * percent / 4
	await(t, "the oldest go", func() bool { n[0].retention.TrimOldest(percent); return n[0].store.LiveBytes() <= stays })
	for range 10 {
		n[0].retention.TrimOldest(percent)
	}
	if left := n[0].store.LiveBytes(); left < stays-128<<10 {
		t.Errorf("%d bytes of records are left, %d are to stay", left, stays)
	}
}
