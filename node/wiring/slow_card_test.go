package wiring

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/partition"
	"edged/record"
	"edged/transport/wire"
)

// longStall outlasts the step-down and each step of a stop.
const longStall = 9 * time.Second

// startOnSlowCard starts two nodes, of which the second has the card.
func startOnSlowCard(t *testing.T) (first, second *testNode, card *slowCard) {
	t.Helper()
	card = &slowCard{FS: virtualDisk}
	first, second = startTwo(t, func(_ *Config, o *Options) {
		o.FS = card
		o.Timing.DiskStalled = partition.DefaultTiming().DiskStalled
	})
	t.Cleanup(card.release)
	return first, second, card
}

// ledBy returns a partition of the topic t that a node leads.
func ledBy(t *testing.T, n *testNode) int32 {
	t.Helper()
	for number := range int32(len(n.view.Picture().Topic("t").Partitions)) {
		if n.serve.Kafka().Leads("t", number) == nil {
			return number
		}
	}
	t.Fatal("the node leads no partition")
	return 0
}

func plainBatch(value string) record.Batch {
	batch := record.NewBuilder(record.None, 1<<10)
	batch.Append(time.Now().UnixMilli(), nil, []byte(value), nil)
	return batch.Build()
}

// sendWithoutID writes one record by each protocol to a partition that a node leads. Each write must succeed at its
// first attempt. sendWithoutID returns the values, and does not wait.
func sendWithoutID(t *testing.T, n *testNode, writers *sync.WaitGroup) (values []string) {
	t.Helper()
	number := ledBy(t, n)
	byKafka := func(acks int16, alsoAsks ...kmsg.Request) writeOnce {
		return func(value string) error {
			req := &kmsg.ProduceRequest{Version: 7, Acks: acks, TimeoutMillis: 30_000}
			req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{
				{Partition: number, Records: plainBatch(value)},
			}}}
			return produceAndAsk(t, n, req, alsoAsks)
		}
	}
	missingTopic := &kmsg.ProduceRequest{Version: 7, Acks: wire.AcksAll, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "missing", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: plainBatch("x")}}},
	}}
	for name, write := range map[string]writeOnce{
		"acks=all":                   byKafka(wire.AcksAll),
		"acks=1":                     byKafka(wire.AcksLeader),
		"a client that is sent away": byKafka(wire.AcksAll, missingTopic),
		"native": func(value string) error {
			done := make(chan error, 1)
			req := wire.ProduceRequest{
				Topic: "t", Partition: number, Acks: wire.AcksAll, Epoch: record.NoEpoch, Batch: plainBatch(value),
			}
			n.Broker().Produce(req, func(r wire.ProduceResponse) { done <- r.Err })
			return <-done
		},
		"http": func(value string) error {
			status, _, body := ask(t, n, "POST", fmt.Sprint("/topics/t?partition=", number), value)
			if status != http.StatusOK {
				return errors.New(body)
			}
			return nil
		},
	} {
		value := fmt.Sprint(name, " to ", number)
		values = append(values, value)
		writers.Go(func() {
			if err := write(value); err != nil {
				t.Errorf("%s: %v", value, err)
			}
		})
	}
	return values
}

// produceAndAsk returns the result of a produce request. It sends the further requests on the same connection, once a
// stall has lasted long enough to be noticed.
func produceAndAsk(t *testing.T, n *testNode, req *kmsg.ProduceRequest, further []kmsg.Request) error {
	nc := dialUntilEnd(t, n.Addrs().Kafka)
	if _, err := nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
		return err
	}
	for _, next := range further {
		time.Sleep(partition.DefaultTiming().DiskStalled + time.Second)
		if _, err := nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, next, 2)); err != nil {
			return err
		}
	}
	return readProduceAnswer(nc, req.Version)
}

func wantEachOnce(t *testing.T, n *testNode, values []string) {
	t.Helper()
	var stored []string
	for number := range int32(len(n.view.Picture().Topic("t").Partitions)) {
		tp := record.TopicPartition{Topic: "t", Partition: number}
		page, err := readPiece(within(t), n, tp, 0)
		noErrors(t, err)
		for _, m := range page.Messages {
			stored = append(stored, string(m.Record.Value))
		}
	}
	slices.Sort(stored)
	slices.Sort(values)
	if !slices.Equal(stored, values) {
		t.Errorf("the log has %q, want %q", stored, values)
	}
}

// The node with the card leads one partition, and follows in the other.
func TestSlowCard_oneOfTwoDoublesNoRecord(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		first, second, card := startOnSlowCard(t)
		var writers sync.WaitGroup
		card.hold()
		values := slices.Concat(sendWithoutID(t, first, &writers), sendWithoutID(t, second, &writers))
		time.Sleep(longStall)
		card.release()
		writers.Wait()
		wantEachOnce(t, first, values)
	})
}

func TestSlowCard_aStopWaitsForTheBatchesInHand(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		first, second, card := startOnSlowCard(t)
		var writers sync.WaitGroup
		card.hold()
		values := sendWithoutID(t, second, &writers)
		time.AfterFunc(longStall, card.release)
		time.Sleep(time.Second)
		second.stop()
		writers.Wait()
		wantEachOnce(t, first, values)
	})
}

func TestSlowCard_aSingleNodeStopsAfterItsAnswers(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		card := &slowCard{FS: virtualDisk}
		n := startClusterWith(t, 1, func(_ *Config, o *Options) { o.FS = card })[0]
		var writers sync.WaitGroup
		card.hold()
		sendWithoutID(t, n, &writers)
		time.AfterFunc(longStall, card.release)
		time.Sleep(100 * time.Millisecond)
		n.stop()
		writers.Wait()
	})
}
