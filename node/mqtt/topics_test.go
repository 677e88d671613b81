package mqtt_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/node/config"
	serving "edged/node/mqtt"
	"edged/node/wiring"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

func nativeClient(t *testing.T, n *wiring.Node) *client.Client {
	t.Helper()
	cl, err := client.New(client.Config{Nodes: []string{n.Addrs().Native}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func createTopic(t *testing.T, cl *client.Client, name string, partitions int32) {
	t.Helper()
	_, err := cl.Admin().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: name, Partitions: partitions})
	must(t, err)
}

// eventually waits for a condition that no event tells of.
func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(answerTimeout); !cond(); <-tick.C {
		if time.Now().After(deadline) {
			t.Fatal("timeout:", what)
		}
	}
}

// send publishes with QoS 1, and waits for the acknowledgement.
func (d *device) send(t *testing.T, words ...string) {
	t.Helper()
	d.says(t, "", "publish", append(words, "qos=1")...)
	d.expect(t, "puback id=1")
}

// subscriber connects a client with a persistent session and QoS 1 subscriptions.
func subscriber(t *testing.T, addr, name string, filters ...string) *device {
	t.Helper()
	d := joined(t, addr, name, "clean=no")
	d.says(t, "", "subscribe", append(filters, "qos=1")...)
	d.expect(t, "suback id=1 codes=[%s]", strings.TrimSpace(strings.Repeat("1 ", len(filters))))
	return d
}

func (d *device) leave(t *testing.T) {
	t.Helper()
	d.says(t, "", "disconnect")
	d.expect(t, "closed")
	_ = d.nc.Close()
}

func (d *device) receives(t *testing.T, payloads ...string) {
	t.Helper()
	for _, want := range payloads {
		if got := d.receive(t); got != want {
			t.Fatalf("the client gets %s, want %s", got, want)
		}
	}
}

func TestDeletedLogTopic_costsOnlyItsHistory(t *testing.T) {
	n := startNodes(t, 1)[0]
	addr, cl := n.Addrs().MQTT, nativeClient(t, n)
	pub := joined(t, addr, "pub")
	for range 30 {
		pub.send(t, "noise", "x")
	}
	pub.send(t, "lamp/config", "config", "retain=1")
	pub.send(t, "lamp/state", "on", "retain=1")
	online, member := subscriber(t, addr, "online", "cmd"), subscriber(t, addr, "member", "$share/g/cmd")
	subscriber(t, addr, "away", "cmd").leave(t)
	must(t, cl.Admin().DeleteTopic(t.Context(), "mqtt"))
	pub.send(t, "cmd", "first")
	pub.send(t, "lamp/state", "off", "retain=1")
	for range 40 { // the successor grows beyond the old positions
		pub.send(t, "noise", "x")
	}
	pub.send(t, "cmd", "second")
	for _, d := range []*device{online, member, resumed(t, addr, "away")} {
		d.receives(t, "first", "second")
	}
	subscriber(t, addr, "new", "lamp/#").receives(t, "config", "off")
}

func TestDeletedLogTopic_keepsNoSessionOut(t *testing.T) {
	n := startNodes(t, 1)[0]
	addr, cl := n.Addrs().MQTT, nativeClient(t, n)
	pub := joined(t, addr, "pub")
	createTopic(t, cl, "orders", 1)
	pub.send(t, "$kafka/orders/k", "old")
	subscriber(t, addr, "panel", "$kafka/orders/#", "alarms").leave(t)
	must(t, cl.Admin().DeleteTopic(t.Context(), "orders"))
	pub.send(t, "alarms", "fire")
	panel := resumed(t, addr, "panel")
	panel.receives(t, "fire")
	createTopic(t, cl, "orders", 3)
	pub.send(t, "$kafka/orders/k", "new")
	panel.receives(t, "new")
}

func TestAddedPartitions_reachSessionsThatAreAway(t *testing.T) {
	n := startNodes(t, 1)[0]
	addr, cl := n.Addrs().MQTT, nativeClient(t, n)
	subscriber(t, addr, "away", "cmd").leave(t)
	subscriber(t, addr, "member", "$share/g/cmd").leave(t)
	must(t, cl.Admin().AlterTopic(t.Context(), wire.AlterTopicRequest{Name: "mqtt", Partitions: 2}))
	p := nativeClient(t, n).NewProducer(client.ProducerConfig{})
	must(t, p.ProduceTo(t.Context(), 1, client.Record{Topic: "mqtt", Key: []byte("cmd"), Value: []byte("there")}, nil))
	must(t, p.Flush(t.Context()))
	resumed(t, addr, "away").receives(t, "there")
	resumed(t, addr, "member").receives(t, "there")
}

// The second node has another rule: one log topic is no longer mapped, and one is new.
func TestChangedMap_losesNothingThatWaits(t *testing.T) {
	t.Parallel()
	first := startNodes(t, 1)[0]
	subscriber(t, first.Addrs().MQTT, "away", "mapped/#", "alarms/#").leave(t)
	pub := joined(t, first.Addrs().MQTT, "pub")
	pub.send(t, "mapped/1", "one")
	pub.send(t, "alarms/1", "two")
	addr := startNodes(t, 1, func(c *config.Config) {
		c.Join, c.BootstrapExpect, c.MQTTMap = []string{first.Addrs().Gossip}, 0, []string{"alarms/#=alarms"}
	})[0].Addrs().MQTT
	pub = joined(t, addr, "pub")
	pub.send(t, "mapped/1", "three")
	pub.send(t, "alarms/1", "four")
	resumed(t, addr, "away").receives(t, "one", "two", "three", "four")
}

func TestFollowedPartitions_areReleased(t *testing.T) {
	n := startNodes(t, 1)[0]
	addr, cl := n.Addrs().MQTT, nativeClient(t, n)
	joined(t, addr, "first")
	for _, name := range []string{"a", "b", "c"} {
		createTopic(t, cl, name, 70) // two are more than a node follows
	}
	before := runtime.NumGoroutine()
	d := subscriber(t, addr, "viewer", "$kafka/a/#")
	d.says(t, "", "subscribe", "$kafka/b/#")
	d.expect(t, "suback id=1 codes=[128]")
	d.says(t, "", "unsubscribe", "$kafka/a/#")
	d.expect(t, "unsuback id=1 codes=[]")
	d.says(t, "", "subscribe", "$share/g/$kafka/b/#")
	d.expect(t, "suback id=1 codes=[0]")
	d.leave(t)
	eventually(t, "the tails end", func() bool { return runtime.NumGoroutine() < before+35 })
	subscriber(t, addr, "next", "$kafka/c/#")
}

// The cluster notes where the messages of an idle session are. What the session has left to read does not grow with the
// messages for others.
func TestIdleSession_skipsTheMessagesForOthers(t *testing.T) {
	n := startNodes(t, 1)[0]
	addr, cl := n.Addrs().MQTT, nativeClient(t, n)
	subscriber(t, addr, "sensor", "cmd").leave(t)
	p := cl.NewProducer(client.ProducerConfig{})
	const others = 60_000
	for i := range others + 1 {
		r := client.Record{Topic: "mqtt", Key: []byte("other"), Value: make([]byte, 100)}
		if i%(others/2) == 0 {
			r.Key, r.Value = []byte("cmd"), fmt.Append(nil, i)
		}
		must(t, p.Produce(t.Context(), r, nil))
	}
	must(t, p.Flush(t.Context()))
	eventually(t, "the session is indexed", func() bool {
		s, err := lookAt(t, cl)
		return err == nil && s.Sessions[0].Waiting >= 3 && s.Sessions[0].Waiting < others/10
	})
	resumed(t, addr, "sensor").receives(t, "0", fmt.Sprint(others/2), fmt.Sprint(others))
}

func TestBurst_isSlowedDown(t *testing.T) {
	d := joined(t, startNodes(t, 1)[0].Addrs().MQTT, "flow", "version=5")
	var burst []byte
	for i := range 500 {
		burst = append(burst, d.packet("", "publish", []string{"t", "x", "qos=1", fmt.Sprint("id=", i+1)})...)
	}
	_, err := d.nc.Write(burst)
	must(t, err)
	for i := range 500 {
		d.expect(t, "puback id=%d", i+1)
	}
}

func TestRetainedMessage_keepsItsFlagWhenItIsSentAgain(t *testing.T) {
	n := startNodes(t, 1)[0]
	addr := n.Addrs().MQTT
	joined(t, addr, "pub").send(t, "state", "on", "retain=1")
	subscriber(t, addr, "sub", "state").expect(t, "publish state on qos=1 id=1 retain")
	must(t, nativeClient(t, n).Admin().DeleteTopic(t.Context(), "mqtt"))
	resumed(t, addr, "sub").expect(t, "publish state on qos=1 id=1 retain dup")
}

// A node that serves no MQTT may lead the state log. It then ends sessions for the others.
func TestLeaderWithoutListener_endsSessions(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	count := 0
	nodes := startNodes(t, 3, func(c *config.Config) {
		if count++; count == 3 {
			c.MQTTAddr = config.Off
		}
	})
	cl := nativeClient(t, nodes[0])
	d := joined(t, nodes[0].Addrs().MQTT, "brief", "version=5", "expiry=1")
	eventually(t, "the third node leads", func() bool {
		to := nodes[2].Identity().Node
		got, err := cl.Admin().TransferLeader(t.Context(), wire.TransferLeaderRequest{Topic: serving.StateTopic, To: to})
		return err == nil && got.Leader == to
	})
	d.leave(t)
	eventually(t, "the session expires", func() bool {
		s, err := lookAt(t, cl)
		return err == nil && len(s.Sessions) == 0
	})
}

// Messages that fit a topic alone are written although their batch does not. One that does not fit is refused with a
// code that PUBACK may have.
func TestSmallTopic_takesWhatFits(t *testing.T) {
	n := startNodes(t, 1)[0]
	d := joined(t, n.Addrs().MQTT, "pub", "version=5")
	limitTo2000Bytes(t, n)
	var burst []byte
	for i, size := range []int{900, 900, 900, 900, 3000, 900} {
		burst = append(burst, d.packet("", "publish", []string{"t", strings.Repeat("x", size), "qos=1", fmt.Sprint("id=", i+1)})...)
	}
	_, err := d.nc.Write(burst)
	must(t, err)
	for _, want := range []string{"1", "2", "3", "4", "5 code=131", "6"} {
		d.expect(t, "puback id=%s", want)
	}
}

// limitTo2000Bytes sets max.message.bytes of the topic mqtt. Replicas get a setting a moment after the answer, so it
// waits until each partition refuses a larger batch.
func limitTo2000Bytes(t *testing.T, n *wiring.Node) {
	t.Helper()
	must(t, n.Broker().AlterTopic(t.Context(), wire.AlterTopicRequest{Name: "mqtt", Set: map[string]string{"max.message.bytes": "2000"}}))
	md, err := n.Broker().Metadata(t.Context(), []string{"mqtt"})
	must(t, err)
	for i := range md.Topics[0].Partitions {
		eventually(t, "the limit", func() bool {
			b, answer := record.NewBuilder(record.None, record.UsualBatchBytes), make(chan error, 1)
			b.Append(time.Now().UnixMilli(), []byte("probe"), make([]byte, 3000), nil)
			req := wire.ProduceRequest{Topic: "mqtt", Partition: int32(i), Acks: wire.AcksAll, Epoch: record.NoEpoch, TimeoutMs: 10_000, Batch: b.Build()}
			n.Broker().Produce(req, func(r wire.ProduceResponse) { answer <- r.Err })
			return errors.Is(<-answer, record.ErrTooLarge)
		})
	}
}
