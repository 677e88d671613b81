package wiring

import (
	"testing"

	"edged/record"
	"edged/transport/kafka"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kgo"
)

// consumerPosition is where a Kafka consumer stands: the next offset, and the epoch of the last record.
type consumerPosition struct {
	epoch  record.Epoch
	offset record.Offset
}

// fillOrders writes records to the topic orders. It returns their leader, and where a consumer of all records stands.
func fillOrders(t *testing.T, nodes []*testNode, count int) (leader *testNode, at consumerPosition) {
	t.Helper()
	c := kafkaClient(t, nodes, kgo.DefaultProduceTopic("orders"))
	defer c.Close()
	for range count {
		if err := c.ProduceSync(within(t), kgo.StringRecord("v")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		req := kafka.OffsetRequest{Topic: "orders", Epoch: record.NoEpoch, At: kafka.AtEnd}
		if end, err := n.serve.Kafka().Offset(within(t), req); err == nil {
			return n, consumerPosition{end.Epoch, end.Offset}
		}
	}
	t.Fatal("no node leads the topic")
	return nil, consumerPosition{}
}

func createOrders(t *testing.T, n *testNode, replication int16) {
	t.Helper()
	req := wire.CreateTopicRequest{Name: "orders", Partitions: 1, Replication: replication}
	if _, err := n.Broker().CreateTopic(t.Context(), req); err != nil {
		t.Fatal(err)
	}
}

// wantRewind does what a running Kafka consumer does: it fetches in its epoch until it learns of a higher one, and then
// asks where its own epoch has ended.
func wantRewind(t *testing.T, leader *testNode, at consumerPosition, want record.Offset) {
	t.Helper()
	await(t, "an epoch above the consumer's", func() bool {
		_, isFenced := openReader(leader.Node, "orders", 0, at.epoch).(*kafka.FencedError)
		return isFenced && openReader(leader.Node, "orders", 0, record.NoEpoch) == nil
	})
	if _, end, err := leader.serve.Kafka().EpochEnd("orders", 0, record.NoEpoch, at.epoch); err != nil || end != want {
		t.Errorf("a consumer at %+v goes on at offset %d (%v), want %d", at, end, err, want)
	}
}

func TestDeletedEpoch_aConsumerReadsARecreatedTopicFromItsStart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		nodes       int
		replication int16
	}{"one node": {1, 1}, "three replicas": {3, 3}, "one replica among three nodes": {3, 1}} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				nodes := startCluster(t, c.nodes)
				createOrders(t, nodes[0], c.replication)
				_, at := fillOrders(t, nodes, 2)
				for range 3 { // A single replica may come to another node each time.
					awaitSettled(t, nodes)
					deleteOrders(t, nodes[0])
					createOrders(t, nodes[0], c.replication)
					leader, next := fillOrders(t, nodes, 3)
					wantRewind(t, leader, at, 0)
					at = next
				}
			})
		})
	}
}

func TestDeletedEpoch_outlastsARestart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		dir := t.TempDir()
		n := startNodeIn(t, dir, 0)
		restart := func() {
			n.stop()
			n = startNodeIn(t, dir, 0)
			awaitReady(t, n)
		}
		awaitReady(t, n)
		createOrders(t, n, 1)
		restart()
		// This raises the epoch beyond what a start skips.
		wantRewind(t, n, consumerPosition{epoch: 1000}, 0)
		_, at := fillOrders(t, []*testNode{n}, 2)
		deleteOrders(t, n)
		await(t, "the replica is gone", func() bool { return len(n.view.Picture().Tombstones(n.view.Self())) == 0 })
		restart()
		createOrders(t, n, 1)
		if _, next := fillOrders(t, []*testNode{n}, 1); next.epoch <= at.epoch {
			t.Errorf("the new topic has epoch %d, and the deleted one had %d", next.epoch, at.epoch)
		}
	})
}

func deleteOrders(t *testing.T, n *testNode) {
	t.Helper()
	if err := n.Broker().DeleteTopic(t.Context(), wire.DeleteTopicRequest{Name: "orders"}); err != nil {
		t.Fatal(err)
	}
}
