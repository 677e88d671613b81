package wiring

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"edged/client"
	"edged/node/board"
	"edged/node/metadata"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// randomText returns letters that do not compress to less than half.
func randomText(size int) string {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte('0' + rand.Uint32()%64)
	}
	return string(b)
}

// startWithBudgets starts a node for each memory limit, and waits until they take large messages.
func startWithBudgets(t *testing.T, change func(*Config), limits ...string) []*testNode {
	t.Helper()
	started := 0
	nodes := startClusterWith(t, len(limits), func(c *Config, _ *Options) {
		c.NodeName, c.MemoryLimit = fmt.Sprint("pi", started+1), limits[started]
		if started++; change != nil {
			change(c)
		}
	})
	for _, n := range nodes {
		await(t, "large messages", func() bool { return n.view.Picture().Enabled(record.LargeLimits) })
	}
	return nodes
}

func setMessageBytes(t *testing.T, n *testNode, topic string, size int) error {
	t.Helper()
	return n.Broker().AlterTopic(within(t), wire.AlterTopicRequest{Name: topic, Set: map[string]string{metadata.MaxMessageBytes: strconv.Itoa(size)}})
}

func TestBudgetFor_namesTheSmallestBudgetThatDoes(t *testing.T) {
	for _, batch := range []int64{4 * mib, 4*mib + batchHeadroom, 4*mib + batchHeadroom + 1, 10_000_000, record.MaxBatchBytes} {
		need := budgetFor(batch)
		if checkBudget(batch, "pi", board.Budget{Bytes: need}) != nil || checkBudget(batch, "pi", board.Budget{Bytes: need - 1}) == nil {
			t.Errorf("%d MiB is not the smallest budget for %d bytes", need/mib, batch)
		}
	}
}

func TestLargestPacket_followsSettingAndBudget(t *testing.T) {
	for _, c := range []struct {
		budget, asked, want int64
		warning             string
	}{
		{48 * mib, 0, 3*mib + packetHeadroom, ""},
		{64 * mib, 0, defaultPacket, ""},
		{1 << 30, 0, defaultPacket, ""},
		{64 * mib, 2 * kib, 2 * kib, ""},
		{256 * mib, 16 * mib, 16 * mib, ""},
		{64 * mib, 8 * mib, defaultPacket, "needs a memory budget of 128 MiB"},
	} {
		got, warning := largestPacket(board.Budget{Bytes: c.budget}, c.asked)
		if got != c.want || !strings.Contains(warning, c.warning) || (warning == "") != (c.warning == "") {
			t.Errorf("%+v: %d, %q", c, got, warning)
		}
		if got > mib && checkBudget(batchFor(got), "pi", board.Budget{Bytes: c.budget}) != nil {
			t.Errorf("%+v: the budget does not allow the batch", c)
		}
	}
}

func TestLarge_theSmallestBudgetDecides(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startWithBudgets(t, nil, "256MiB", "64MiB", "256MiB")
		err := setMessageBytes(t, nodes[0], "t", 8*mib)
		if !errors.Is(err, record.ErrInvalidConfig) || !strings.Contains(err.Error(), "budget of 128 MiB on every node, and pi2 has 64 MiB") {
			t.Errorf("8 MiB: %v", err)
		}
		if err := setMessageBytes(t, nodes[0], "t", 4*mib); err != nil {
			t.Errorf("4 MiB: %v", err)
		}
	})
}

// A topic keeps its limit when the budget shrinks. Its records are then larger than every pool of the node.
func TestLarge_everyProtocolWritesAndReadsBeyondItsBudget(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startWithBudgets(t, nil, "256MiB")[0]
		const size = 5 * mib
		if _, err := n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "big", Partitions: 1,
			Configs: map[string]string{metadata.MaxMessageBytes: strconv.Itoa(size + kib)}}); err != nil {
			t.Fatal(err)
		}
		n.stop()
		n = startNodeWith(t, dirOf(n), func(c *Config, _ *Options) { c.NodeName, c.MemoryLimit = "pi1", "48MiB" }, 1)
		nodes, value := []*testNode{n}, randomText(size)
		awaitSettled(t, nodes)

		native, err := newNativeClient(client.Config{Nodes: []string{n.Addrs().Native}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = native.Close() })
		producer := native.NewProducer(client.ProducerConfig{})
		for _, c := range []struct {
			value string
			want  error
		}{{value + value, record.ErrTooLarge}, {value, nil}} { // the connection survives the refusal
			acked := make(chan error, 1)
			if err := producer.Produce(within(t), client.Record{Topic: "big", Value: []byte(c.value)}, func(a client.Ack) { acked <- a.Err }); err != nil {
				t.Fatal(err)
			}
			if err := <-acked; !errors.Is(err, c.want) {
				t.Fatalf("native, %d bytes: %v", len(c.value), err)
			}
		}
		k := kafkaClient(t, nodes, kgo.ProducerBatchMaxBytes(2*size), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
		values := []string{value, value, strings.Repeat("x", size), value}
		for _, v := range values[1:3] {
			if err := k.ProduceSync(within(t), &kgo.Record{Topic: "big", Value: []byte(v)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		if status, _, body := ask(t, n, http.MethodPost, "/topics/big", value); status != http.StatusOK {
			t.Fatalf("HTTP: %d %s", status, body)
		}

		byKafka, cursor := consume(t, nodes, "big", len(values)), "earliest"
		for i, want := range values {
			p, err := native.Fetch(within(t), record.TopicPartition{Topic: "big"}, record.Offset(i), 1, 0)
			if err != nil || (i != 2 && len(p.Batches) < size/2) {
				t.Errorf("native, record %d: %d bytes, %v", i, len(p.Batches), err)
			}
			_, header, body := ask(t, n, http.MethodGet, "/topics/big/records?count=1&format=text&from="+cursor, "")
			if cursor = header.Get("Cursor"); body != want+"\n" || !bytes.Equal(byKafka[i].Value, []byte(want)) {
				t.Errorf("record %d: %d bytes by HTTP (%.100s), %d by Kafka", i, len(body), body, len(byKafka[i].Value))
			}
		}
	})
}

func TestLarge_mqttRaisesItsTopicWithinTheSmallestBudget(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startWithBudgets(t, nil, "256MiB", "48MiB", "256MiB")
		button := connectDevice(t, nodes[0], "button")
		for range 2 { // before and after the limit is raised
			button.send(1, randomText(4*mib))
			if ack := button.next(mqtt.PUBACK); !bytes.Contains(ack, []byte("budget of 64 MiB on every node, and pi2 has 48 MiB")) {
				t.Fatalf("above the budget: PUBACK %q", ack)
			}
			button.send(1, randomText(2*mib))
			if code := button.ack(); code != 0 {
				t.Fatalf("within the budget: PUBACK %#x", code)
			}
		}
		if got := nodes[0].largestBatch("mqtt"); got != 3*mib+batchHeadroom {
			t.Errorf("max.message.bytes is %d", got)
		}
	})
}

func TestLarge_mqttRaisesItsTopicUnlessTheOperatorHasSetIt(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	nodes := startWithBudgets(t, nil, "64MiB", "64MiB", "64MiB")
	button, lamp, other := connectDevice(t, nodes[0], "button"), connectDevice(t, nodes[1], "lamp").subscribe(), connectDevice(t, nodes[1], "other").subscribe()
	value := randomText(4 * mib)
	button.send(0, "before")
	button.send(1, value)
	if code := button.ack(); code != 0 {
		t.Fatalf("PUBACK %#x", code)
	}
	button.send(0, value[:2*mib])
	button.send(0, "after")
	for _, text := range []string{"before", value, value[:2*mib], "after"} {
		for _, d := range []*device{lamp, other} {
			if got := string(d.next(mqtt.PUBLISH)[2+len(lampTopic)+1:]); got != text {
				t.Fatalf("got %d bytes, want %d", len(got), len(text))
			}
		}
	}
	if err := setMessageBytes(t, nodes[0], "mqtt", 2_000_000); err != nil {
		t.Fatal(err)
	}
	button.send(1, value)
	if code := button.ack(); code != byte(mqtt.Refused) {
		t.Errorf("above the operator's limit: PUBACK %#x", code)
	}
	button.send(1, value+value)
	if code := button.next(mqtt.DISCONNECT)[0]; code != byte(mqtt.TooLarge) {
		t.Errorf("above the largest packet: DISCONNECT %#x", code)
	}
}
