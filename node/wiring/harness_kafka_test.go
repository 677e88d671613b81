package wiring

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"edged/record"
	"edged/transport/wire"
)

func newProducer(t *testing.T, nodes []*testNode) *kgo.Client {
	t.Helper()
	client, err := newKafkaClient(seeds(nodes),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// kafkaClient is franz-go with its defaults.
func kafkaClient(t *testing.T, nodes []*testNode, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := newKafkaClient(append([]kgo.Opt{seeds(nodes)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// within is a context for what should not take long.
func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	t.Cleanup(cancel)
	return ctx
}

// consume reads n records of a topic from its beginning.
func consume(t *testing.T, nodes []*testNode, topic string, n int, opts ...kgo.Opt) []*kgo.Record {
	t.Helper()
	fromStart := []kgo.Opt{kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())}
	c := kafkaClient(t, nodes, append(fromStart, opts...)...)
	defer c.Close()
	ctx := within(t)
	var out []*kgo.Record
	for len(out) < n {
		fs := c.PollFetches(ctx)
		if err := fs.Err0(); err != nil {
			t.Fatalf("%d of %d records: %v", len(out), n, err)
		}
		out = append(out, fs.Records()...)
	}
	return out
}

// appendAt appends a record with a timestamp to partition 0 of topic t, through whichever node leads it.
func appendAt(t *testing.T, nodes []*testNode, ms int64) {
	t.Helper()
	await(t, "a record is taken", func() bool {
		return slices.ContainsFunc(nodes, func(n *testNode) bool {
			b := record.NewBuilder(record.None, 1<<10)
			b.Append(ms, nil, []byte("x"), nil)
			done := make(chan wire.ProduceResponse, 1)
			request := wire.ProduceRequest{Topic: "t", Acks: wire.AcksAll, Epoch: record.NoEpoch, Batch: b.Build()}
			n.Broker().Produce(request, func(r wire.ProduceResponse) { done <- r })
			return (<-done).Err == nil
		})
	})
}
