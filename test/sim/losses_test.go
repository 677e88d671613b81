package sim

import (
	"context"
	"testing"
	"time"

	"edged/client"
	"edged/internal/loss"
	"edged/record"
	"edged/transport/wire"
)

const lawLoss = "no loss is silent, and none is counted twice (law 16)"

// Retention passes a group that never reads, while the partition's leader is cut off or loses power.
func TestLosses_addUpToWhatRetentionDeleted(t *testing.T) {
	dated := func(w *world) {
		w.quiet = true
		w.clock.setTrue()
	}
	runSeeds(t, []uint64{0}, profile{nodes: []int{3}, steps: 1, pause: time.Second, before: dated, actions: []action{{1, loseRecords}}})
}

func loseRecords(w *world) {
	const name = "unread"
	w.change(liveWithin, func(ctx context.Context, b wire.Broker) error {
		_, err := b.CreateTopic(ctx, wire.CreateTopicRequest{Name: name, Partitions: 1, Configs: map[string]string{"retention.ms": "1"}})
		return unless(err, record.ErrTopicExists)
	})
	w.endFaults()
	c := (&realClient{w: w, name: "operator"}).connect()
	defer func() { _ = c.Close() }()
	ctx, admin, producer := w.t.Context(), c.Admin(), c.NewProducer(client.ProducerConfig{})
	defer func() { _ = producer.Close() }()
	if err := admin.CommitGroup(ctx, "away", map[record.TopicPartition]record.Offset{{Topic: name}: 0}); err != nil {
		w.fail(lawLive, "the commit: %v", err)
	}
	isolate := func(m *machine) {
		for _, o := range w.machines {
			if o != m {
				w.net.Cut(m.addr(), o.addr())
			}
		}
	}
	for round, fault := range []func(*machine){isolate, func(m *machine) { m.powerCut(0) }} {
		_, refused := producer.ProduceSync(ctx, client.Record{Topic: name, Timestamp: w.clock.now().UnixMilli()})
		topic, err := admin.Topic(ctx, name)
		if err != nil || refused != nil {
			w.fail(lawLive, "%v, %v", refused, err)
			return
		}
		time.Sleep(time.Duration(w.rng.Int64N(int64(8 * time.Second))))
		fault(w.anyMachine(func(m *machine) bool { return m.life.id == topic.Partitions[0].Leader }))
		time.Sleep(12 * time.Second)
		w.endFaults()
		w.await(settleWithin, func() bool {
			o, err := admin.OffsetsFrom(ctx, name, 0, 0)
			return err == nil && o.LogStart == o.HighWatermark
		})
		time.Sleep(6 * time.Second) // the old leader settles its proposal
		if sum := w.reportedLoss(loss.Group, "away"); sum != int64(round+1) {
			w.fail(lawLoss, "%d records are deleted, and the nodes report %d", round+1, sum)
		}
	}
}
