package wiring

import (
	"bufio"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// loggedTexts returns the values in the log topic of MQTT. It causes no flush.
func loggedTexts(t *testing.T, n *testNode) (out []string) {
	t.Helper()
	for _, r := range readAll(t, n, mqtt.DefaultTopic) {
		out = append(out, string(r.Value))
	}
	return out
}

// awaitLogged waits until the log has as many records as texts, and compares them.
func awaitLogged(t *testing.T, n *testNode, texts ...string) {
	t.Helper()
	await(t, "the history", func() bool { return len(loggedTexts(t, n)) >= len(texts) })
	if got := loggedTexts(t, n); !slices.Equal(got, texts) {
		t.Fatalf("the log has %q, want %q", got, texts)
	}
}

func onOneAndThreeNodes(t *testing.T, test func(t *testing.T, size int)) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			test(t, size)
		})
	}
}

func TestMQTTLive_qos0WaitsForNoSync(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	onOneAndThreeNodes(t, func(t *testing.T, size int) {
		nodes, cards := startOnCards(t, size, nil)
		button, lamp := connectPair(t, nodes[0], nodes[size-1])
		texts := []string{"on", "off", strings.Repeat("large", 10_000), "on again"}
		eachCard(cards, (*slowCard).hold)
		switchLamp(button, lamp, texts...)
		eachCard(cards, (*slowCard).release)
		awaitLogged(t, nodes[0], append([]string{"first"}, texts...)...)
		switchLamp(button, lamp, "the records were not delivered again")
	})
}

func TestMQTTLive_qos1WaitsForOneSync(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	onOneAndThreeNodes(t, func(t *testing.T, size int) {
		nodes, cards := startOnCards(t, size, nil)
		button, _ := connectPair(t, nodes[0], nodes[0])
		acked := func(within time.Duration) bool {
			_ = button.nc.SetReadDeadline(time.Now().Add(within))
			_, err := button.r.Peek(1)
			return err == nil
		}
		// A sync for something else may take the place of the one that is let through, so there are several attempts.
		await(t, "an acknowledgement after one sync of each card", func() bool {
			eachCard(cards, (*slowCard).hold)
			button.send(1, "on")
			if acked(10 * cardSync) {
				t.Fatal("acknowledged without a sync")
			}
			gates := make([]*syncGate, size)
			for i, c := range cards { // all at one time, so that no sync follows from another
				gates[i] = c.gate.Swap(&syncGate{open: make(chan struct{})})
			}
			for _, g := range gates {
				close(g.open)
			}
			once := acked(time.Second)
			eachCard(cards, (*slowCard).release)
			return button.ack() == 0 && once
		})
	})
}

func kafkaEnd(t *testing.T, n *testNode) int {
	t.Helper()
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: mqtt.DefaultTopic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(within(t), kafkaClient(t, []*testNode{n}))
	if err != nil {
		t.Fatal(err)
	}
	return int(resp.Topics[0].Partitions[0].Offset)
}

func nativeEnd(t *testing.T, n *testNode) int {
	t.Helper()
	o, err := native(t, client.Config{Nodes: []string{n.Addrs().Native}}).Offsets(within(t), mqtt.DefaultTopic, 0, wire.AtStart)
	if err != nil {
		t.Fatal(err)
	}
	return int(o.HighWatermark)
}

func httpEnd(t *testing.T, n *testNode) int {
	t.Helper()
	return len(readRecords(t, n, "/topics/mqtt/records").Records)
}

func TestMQTTLive_readersGetGatheredMessages(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes, _ := startOnCards(t, 3, func(c *Config, _ *Options) { c.MQTTFlush = "1m" })
	button, lamp := connectPair(t, nodes[0], nodes[1])
	lamps := []*device{lamp, connectDevice(t, nodes[0], "lamp0").subscribe(), connectDevice(t, nodes[2], "lamp2").subscribe()}
	sent := 1
	for name, end := range map[string]func(*testing.T, *testNode) int{"Kafka": kafkaEnd, "native": nativeEnd, "HTTP": httpEnd} {
		for _, n := range nodes {
			button.send(0, "on")
			for _, l := range lamps {
				l.expect("on")
			}
			sent++
			if got := end(t, n); got != sent {
				t.Fatalf("%s finds %d of %d messages", name, got, sent)
			}
		}
	}
}

func TestMQTTLive_observersCauseNoFlush(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes, _ := startOnCards(t, 1, func(c *Config, _ *Options) { c.MQTTFlush = "1m" })
	n := nodes[0]
	button, lamp := connectPair(t, n, n)
	switchLamp(button, lamp, "written")
	cursor := readRecords(t, n, "/topics/mqtt/records").Cursor
	switchLamp(button, lamp, "gathered")
	for _, path := range []string{"/api/cluster", "/metrics", "/topics/mqtt", "/topics/mqtt/records?wait=50ms&from=" + cursor} {
		if status, _, body := ask(t, n, "GET", path, ""); status != http.StatusOK {
			t.Fatalf("%s: %d %s", path, status, body)
		}
	}
	req, err := http.NewRequestWithContext(within(t), "GET", "http://"+n.Addrs().HTTP+"/topics/mqtt/records?last=10&format=sse", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if _, err := bufio.NewReader(resp.Body).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	awaitLogged(t, n, "first", "written")
}
