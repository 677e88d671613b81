package wiring

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/node/board"
	"edged/test/kit/crashfs"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The power cut is a copy of the disk from before the last records. A Kafka producer and a consumer outlive it.
func TestRelaxed_clientsGoOnAfterAPowerCut(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		dir, addr, disk := t.TempDir(), lastingAddr(t), crashfs.New()
		start := func(fs vfs.FS) *testNode {
			n := startNodeWith(t, dir, func(c *Config, o *Options) { c.KafkaAddr, o.FS = addr, fs }, 0)
			awaitReady(t, n)
			return n
		}
		n := start(disk)
		if _, err := n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "r", Partitions: 1, Configs: map[string]string{"durability": "relaxed"}}); err != nil {
			t.Fatal(err)
		}
		c := kafkaClient(t, []*testNode{n}, kgo.DefaultProduceTopic("r"), kgo.StopProducerOnDataLossDetected(), kgo.MetadataMinAge(10*time.Millisecond))
		write := func(values ...string) (last int64) {
			for _, v := range values {
				r, err := c.ProduceSync(within(t), kgo.StringRecord(v)).First()
				if err != nil {
					t.Fatalf("%s: %v", v, err)
				}
				last = r.Offset
			}
			return last
		}
		write("kept")
		if err := n.store.Sync(); err != nil {
			t.Fatal(err)
		}
		cut := disk.CrashClone(vfs.CrashCloneCfg{})
		position := write("lost", "lost") + 1
		n.die()
		n.stop()

		n = start(cut)
		write("new1", "new2", "new3")
		read := func(from int64, count int) (values []string) {
			at := map[string]map[int32]kgo.Offset{"r": {0: kgo.NewOffset().At(from)}}
			reader := kafkaClient(t, []*testNode{n}, kgo.ConsumePartitions(at))
			for ctx := within(t); len(values) < count && ctx.Err() == nil; {
				reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
			}
			return values
		}
		if got := fmt.Sprint(read(position, 3), read(0, 4)); got != "[new1 new2 new3] [kept new1 new2 new3]" {
			t.Errorf("from the old position and from the start: %s", got)
		}
		await(t, "an event names the offsets", func() bool {
			events, _ := n.board.Events.After(0)
			return slices.ContainsFunc(events, func(e board.Event) bool {
				return strings.Contains(e.Text, "r/0 may have lost") && strings.Contains(e.Text, "offsets 1 to 255")
			})
		})
	})
}
