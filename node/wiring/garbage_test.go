package wiring

import (
	"slices"
	"strings"
	"testing"
	"time"

	"edged/record"
	"edged/transport/wire"
)

func TestFetch_undecodableBatchIsAGapAndAnEvent(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		for _, protocol := range []string{"kafka", "native"} {
			n := startCluster(t, 1)[0]
			b := record.NewBuilder(record.Gzip, 1<<20)
			b.Append(time.Now().UnixMilli(), nil, make([]byte, 500), nil)
			garbage := b.Build()
			clear(garbage[record.BatchHeaderSize:])
			garbage.SetProducer(record.NoProducerID, record.NoProducerEpoch, record.NoSequence) // makes its CRC fit
			tp := record.TopicPartition{Topic: "t"}
			if _, err := n.ports.router.Write(within(t), tp, garbage, time.Minute); err != nil {
				t.Fatal(err)
			}
			if protocol == "kafka" {
				got, _, err := record.ParseBatch(fetcher(t, n)(0, 5000).RecordBatches)
				if err != nil || got.Count() != 0 || got.NextOffset() != 1 || !got.CRCFits() {
					t.Errorf("a Kafka client gets %x, %v", got, err)
				}
			} else if res := n.Broker().Fetch(within(t), wire.FetchRequest{Topic: "t", Epoch: record.NoEpoch, MaxBytes: 1000, MaxWaitMs: 5000}); len(res.Batches) != len(garbage) {
				t.Errorf("the Go client, which names the offsets itself, gets %x, %v", res.Batches, res.Err)
			}
			for seen, found := int64(0), false; !found; {
				events := n.awaitEvents(within(t), wire.EventsRequest{After: seen, WaitMs: 10_000})
				if len(events) == 0 {
					t.Fatalf("%s: no event names the batch", protocol)
				}
				seen = events[len(events)-1].Seq
				found = slices.ContainsFunc(events, func(e wire.NodeEvent) bool {
					return strings.Contains(e.Text, "t/0: 1 of the records at offsets 0 to 0")
				})
			}
		}
	})
}
