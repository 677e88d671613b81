package wiring

import (
	"bufio"
	"slices"
	"strings"
	"testing"

	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// annsSensor connects as the user ann with a persistent session. present is whether the cluster had the session.
func annsSensor(t *testing.T, n *testNode, id string) (s *sensor, present bool) {
	t.Helper()
	nc, err := dialAt(n.mqttAddr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() }) // the test may have closed it
	s = &sensor{id: id, nc: nc, r: bufio.NewReader(nc)}
	connect := mqttText("MQTT") + "\x04\xc0\x00\x00" + mqttText(id) + mqttText("ann") + mqttText("secret")
	ack := exchangeMQTT(t, s, mqttPacket(0x10, connect), mqtt.CONNACK)
	if ack[1] != 0 {
		t.Fatalf("CONNACK %q", ack)
	}
	return s, ack[0] == 1
}

func exchangeMQTT(t *testing.T, s *sensor, packet []byte, answer mqtt.Kind) string {
	t.Helper()
	if _, err := s.nc.Write(packet); err != nil {
		t.Fatal(err)
	}
	body, err := s.answer(answer)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// A site begins with one node, grows to three and loses the first. Nothing is forgotten, and nothing is sent twice.
func TestGrowth_keepsAllStateWhenTheFirstNodeIsRemoved(t *testing.T) {
	t.Parallel()
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "a cluster grows and shrinks")
	b, secret := &bridged{t: t, far: startCluster(t, 1)[0]}, writeSecret(t, "s")
	settings := func(c *Config, o *Options) {
		b.configure(c, o)
		c.ClusterSecretFile, c.Upstream = secret, b.far.Addrs().Kafka
	}
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	nodes := startClusterWith(t, 1, settings)
	first, ann := nodes[0], kgo.SASL(scram.Auth{User: "ann", Pass: "secret"}.AsSha256Mechanism())
	must(first.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "near", Partitions: 1,
		Configs: map[string]string{"upstream": "t"}}))
	must(nil, first.Broker().PutUser(within(t), wire.PutUserRequest{Name: "ann", New: true, Admin: wire.AdminYes,
		Keys: userKeys(t, "secret")}))
	await(t, "a connected bridge", func() bool { return b.state(first).Connected })
	write := func(at []*testNode, value string, count int) {
		t.Helper()
		must(nil, kafkaClient(t, at, ann).ProduceSync(within(t), &kgo.Record{Topic: "near", Value: []byte(value)}).FirstErr())
		s, _ := annsSensor(t, at[0], "writer")
		exchangeMQTT(t, s, mqttPacket(0x32, mqttText("plant/temp")+"\x00\x01"+value), mqtt.PUBACK)
		if got := valuesOf(consume(t, []*testNode{b.far}, "t", count)); strings.Count(got, "0") != 1 || !strings.Contains(got, value) {
			t.Fatalf("upstream has %q", got)
		}
		if got := awaitNumbers(t, b.far, "plant/temp", count); len(got) != count {
			t.Fatalf("the bridge has sent %v", got)
		}
		await(t, "the bridge's checkpoint", func() bool { return b.state(at[0]).Behind == 0 })
	}
	write(nodes, "0", 1)
	pump, _ := annsSensor(t, first, "pump")
	exchangeMQTT(t, pump, mqttPacket(0x82, "\x00\x01"+mqttText("orders/#")+"\x01"), mqtt.SUBACK)
	must(pump.nc.Write(mqttPacket(0xe0, "")))
	_, _ = pump.answer(mqtt.PUBLISH) // returns when the node has closed the connection
	writer, _ := annsSensor(t, first, "writer")
	exchangeMQTT(t, writer, mqttPacket(0x32, mqttText("orders/pump")+"\x00\x01queued"), mqtt.PUBACK)
	exchangeMQTT(t, writer, mqttPacket(0x33, mqttText("state/valve")+"\x00\x02retained"), mqtt.PUBACK)
	var offsets kadm.Offsets
	offsets.AddOffset("near", 0, 1, -1)
	must(nil, kadm.NewClient(kafkaClient(t, nodes, ann)).CommitAllOffsets(within(t), "billing", offsets))

	for range 2 {
		nodes = append(nodes, startNodeWith(t, t.TempDir(), settings, 0, first.Addrs().Gossip))
	}
	awaitSettled(t, nodes)
	await(t, "three replicas", func() bool { return len(first.view.Picture().Topic("near").Partitions[0].Replicas) == 3 })
	if res, err := remove(t, nodes[1], wire.RemoveNodeRequest{Node: first.view.Self(), Force: true}); err != nil || !res.Removed {
		t.Fatalf("%+v, %v", res, err)
	}
	_ = first.ended(t) // it ends with an error that says that it was removed
	nodes = slices.Delete(nodes, 0, 1)
	awaitSettled(t, nodes)

	pump, present := annsSensor(t, nodes[0], "pump")
	if got := exchangeMQTT(t, pump, nil, mqtt.PUBLISH); !present || !strings.HasSuffix(got, "queued") {
		t.Errorf("the session is present: %v, and gets %q", present, got)
	}
	subscribe := mqttPacket(0x82, "\x00\x02"+mqttText("state/#")+"\x00")
	if got := exchangeMQTT(t, pump, subscribe, mqtt.PUBLISH); !strings.HasSuffix(got, "retained") {
		t.Errorf("retained is %q", got)
	}
	committed, err := kadm.NewClient(kafkaClient(t, nodes, ann)).FetchOffsets(within(t), "billing")
	if o, _ := committed.Lookup("near", 0); err != nil || o.At != 1 {
		t.Errorf("the group is at %+v, %v", o, err)
	}
	if !nodes[1].view.Picture().Policy().Closed() {
		t.Error("the cluster is open")
	}
	write(nodes, "1", 2)
	ends, err := kadm.NewClient(kafkaClient(t, []*testNode{b.far})).ListEndOffsets(within(t), "t")
	if err != nil || ends["t"][0].Offset != 2 {
		t.Errorf("upstream ends at %+v, %v", ends, err)
	}
}
