package mqtt_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"edged/node/config"
	serving "edged/node/mqtt"
	"edged/node/wiring"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

func publishPacket(topic, payload string) []byte {
	return (&mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, Payload: []byte(payload), QoS: 1, ID: 1}).Append(nil, mqtt.V5)
}

func oldValues(pairs ...string) (out []wire.ImportedMessage) {
	for pair := range slices.Chunk(pairs, 2) {
		out = append(out, wire.ImportedMessage{Publish: publishPacket(pair[0], pair[1])})
	}
	return out
}

func oldSession(id string, filters ...string) wire.ImportedSession {
	s := wire.ImportedSession{Client: id, Expiry: 3600}
	for _, filter := range filters {
		s.Subscribe = append(s.Subscribe, (&device{version: mqtt.V5}).packet("", "subscribe", []string{filter, "qos=1"})...)
	}
	return s
}

// imports returns a letter for each entry: stored, exists or refused.
func imports(
	t *testing.T, n *wiring.Node, retained []wire.ImportedMessage, sessions ...wire.ImportedSession,
) (letters string) {
	t.Helper()
	done, err := nativeClient(t, n).Admin().ImportMQTT(t.Context(), retained, sessions)
	must(t, err)
	for _, r := range slices.Concat(done.Retained, done.Sessions) {
		switch {
		case r.Exists:
			letters += "e"
		case r.Refusal != "":
			letters += "r"
		default:
			letters += "s"
		}
	}
	return letters
}

func TestImport_replacesNothing(t *testing.T) {
	n := startNodes(t, 1)[0]
	pub := joined(t, n.Addrs().MQTT, "pub")
	pub.send(t, "t/a", "before", "retain=1")
	online := subscriber(t, n.Addrs().MQTT, "online", "t/#")
	online.receives(t, "before")
	old := oldValues("t/a", "old", "t/b", "old", "t/c", "old", "t/d", "old", "$SYS/x", "old", "$kafka/mqtt/x", "old")
	sessions := []wire.ImportedSession{oldSession("online", "x"), oldSession("away", "x"), oldSession("bad", "$kafka/__mqtt/#")}
	if got := imports(t, n, old, sessions...); got != "esssrr"+"esr" {
		t.Errorf("the first import: %s", got)
	}
	pub.send(t, "t/b", "after", "retain=1")
	online.receives(t, "after") // an imported value is no news
	pub.send(t, "t/c", "retain=1")
	d := resumed(t, n.Addrs().MQTT, "away")
	d.says(t, "", "unsubscribe", "x")
	d.expect(t, "unsuback id=1 codes=[]")
	d.leave(t)
	if got := imports(t, n, old, sessions...); got != "eeeerr"+"eer" {
		t.Errorf("the second import: %s", got)
	}
	subscriber(t, n.Addrs().MQTT, "new", "t/#").receives(t, "before", "after", "old")
}

func TestImport_sessionsResumeOnAnotherNode(t *testing.T) {
	t.Parallel()
	first := true
	nodes := startNodes(t, 3, func(c *config.Config) {
		if first {
			c.MQTTAddr, first = "off", false
		}
	})
	pub := joined(t, nodes[1].Addrs().MQTT, "pub")
	pub.send(t, "cmd", "too-early")
	a, b := oldSession("a", "cmd", "mapped/#"), oldSession("b", "cmd")
	a.Queued, b.Queued = slices.Concat(publishPacket("cmd", "a1"), publishPacket("cmd", "a2")), publishPacket("cmd", "b1")
	online := subscriber(t, nodes[1].Addrs().MQTT, "online", "#")
	if got := imports(t, nodes[0], oldValues("cmd", "retained"), a, b, oldSession("member", "$share/g/cmd")); got != "ssss" {
		t.Fatal(got)
	}
	state, err := lookAt(t, nativeClient(t, nodes[0]))
	must(t, err)
	if i := slices.IndexFunc(state.Sessions, func(s serving.Session) bool { return s.Client == "b" }); i < 0 || state.Sessions[i].Waiting != 1 {
		t.Errorf("the sessions are %+v", state.Sessions)
	}
	pub.send(t, "cmd", "new")
	addr := nodes[2].Addrs().MQTT
	online.receives(t, "new")
	resumed(t, addr, "member").receives(t, "new")
	resumed(t, addr, "b").receives(t, "b1", "new")
	d := resumed(t, addr, "a")
	d.receives(t, "a1", "a2", "new")
	d.leave(t)
	pub.send(t, "mapped/x", "later")
	resumed(t, nodes[1].Addrs().MQTT, "a").receives(t, "later")
}

func TestImport_aSessionOfManyRecords(t *testing.T) {
	n := startNodes(t, 1)[0]
	var filters []string
	for i := range 900 {
		filters = append(filters, fmt.Sprintf("%s/%d", strings.Repeat("x", 200), i))
	}
	if got := imports(t, n, nil, oldSession("many", filters...)); got != "s" {
		t.Fatal(got)
	}
	pub := joined(t, n.Addrs().MQTT, "pub")
	pub.send(t, filters[0], "first")
	pub.send(t, filters[899], "last")
	resumed(t, n.Addrs().MQTT, "many").receives(t, "first", "last")
}

func TestImport_aQueueInPartsHasNoGapAndNoRepeat(t *testing.T) {
	n := startNodes(t, 1)[0]
	part := func(number int64) wire.ImportedSession {
		return wire.ImportedSession{Client: "a", Expiry: -number, Queued: publishPacket("cmd", fmt.Sprint("m", number))}
	}
	for _, number := range []int64{1, 2, 1, 2, 2} { // a second run, and a lost answer
		imports(t, n, nil, part(number))
	}
	if _, err := nativeClient(t, n).Admin().ImportMQTT(t.Context(), nil, []wire.ImportedSession{part(4), oldSession("a", "cmd")}); err == nil {
		t.Fatal("a queue with a gap is stored")
	}
	imports(t, n, nil, part(3), oldSession("a", "cmd"))
	resumed(t, n.Addrs().MQTT, "a").receives(t, "m1", "m2", "m3")
}
