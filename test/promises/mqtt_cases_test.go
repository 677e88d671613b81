//go:build linux

package promises

import (
	"encoding/binary"
	"slices"
	"strings"
	"testing"
)

// mqttCase is one kind of MQTT state. A node of commit a0b5215 stores it, and a node of today has to serve it. The name
// that both functions get is the client id and the first level of the topics.
type mqttCase struct {
	name string
	// offline is set if the client is gone before the node ends. Other clients are connected until then.
	offline      bool
	store, check func(t *testing.T, n *node, name string)
}

var mqttCases = slices.Concat(plainCases, stuckCases)

var plainCases = []mqttCase{
	{"retained", false, storeRetained, checkRetained},
	subscriptionsCase("subscribed-v3", false, nil),
	subscriptionsCase("subscribed-v5", true, nil),
	subscriptionsCase("waiting-v3", false, numbers(3)),
	subscriptionsCase("waiting-v5", true, numbers(3)),
	inFlightCase("in-flight-v3", false),
	inFlightCase("in-flight-v5", true),
	unreleasedCase("unreleased-v3", false),
	unreleasedCase("unreleased-v5", true),
	{"will-due", false, storeDueWill, checkDueWill},
	{"will-delayed", true, storeDelayedWills, checkDelayedWills},
}

// stuckCases are sessions that the second release stores, but does not serve.
var stuckCases = []mqttCase{
	fullWindowCase("full-window", 0),
	fullWindowCase("receive-maximum-1", 1),
	{"recreated-topic", true, storeRecreatedTopic, checkRecreatedTopic},
	{"deleted-topic", false, storeDeletedTopic, checkDeletedTopic},
}

// publishedLater is the payload of the messages that a check publishes. Nothing older may follow it.
const publishedLater = "published after the upgrade"

// retainedProperties are all that a PUBLISH can have, but the expiry interval, which counts down.
var retainedProperties = []string{
	payloadFormat + "\x01",
	contentType + mqttString("text/plain"),
	responseTopic + mqttString("answers/here"),
	correlationData + mqttString("\x00\xff"),
	userProperty + mqttString("unit") + mqttString("°C"),
	userProperty + mqttString("mqtt") + mqttString("the name of a header"),
	userProperty + mqttString("unit") + mqttString("K"),
}

// century is a message expiry interval, in seconds.
const century = 100 * 365 * 24 * 60 * 60

func storeRetained(t *testing.T, n *node, name string) {
	c := dialMQTT(t, n, mqttOptions{v5: true, clean: true})
	for _, m := range []message{
		{topic: "/qos0", payload: "\x00\xff"},
		{topic: "/replaced", payload: "first", qos: 1},
		{topic: "/replaced", payload: "second", qos: 1},
		{topic: "/properties", payload: "21.5", qos: 2, properties: retainedProperties},
		{topic: "/expiring", payload: "fresh", qos: 1, properties: []string{messageExpiry + uint32Bytes(century)}},
		{topic: "/cleared", payload: "gone", qos: 1},
		{topic: "/cleared", qos: 1},
	} {
		m.topic, m.retain = name+m.topic, true
		c.publish(m)
	}
	c.disconnect()
}

func checkRetained(t *testing.T, n *node, name string) {
	c := dialMQTT(t, n, mqttOptions{v5: true, clean: true})
	c.subscribe(name+"/#", 2)
	got := c.expect(map[string][]string{
		name + "/qos0": {"\x00\xff"}, name + "/replaced": {"second"}, name + "/properties": {"21.5"}, name + "/expiring": {"fresh"},
	})
	for topic, qos := range map[string]byte{"/qos0": 0, "/replaced": 1, "/properties": 2, "/expiring": 1} {
		if m := got[name+topic][0]; !m.retain || m.qos != qos {
			t.Errorf("%+v; want the retain flag and QoS %d", m, qos)
		}
	}
	if have := got[name+"/properties"][0].properties; !slices.Equal(have, retainedProperties) {
		t.Errorf("the properties are %q, want %q", have, retainedProperties)
	}
	left, ok := strings.CutPrefix(strings.Join(got[name+"/expiring"][0].properties, ""), messageExpiry)
	if !ok || binary.BigEndian.Uint32([]byte(left)) < century/2 {
		t.Errorf("the expiry interval is %q, want most of a century", left)
	}

	c.publish(message{topic: name + "/replaced", payload: publishedLater, qos: 1, retain: true})
	c.expect(map[string][]string{name + "/replaced": {publishedLater}})
	c = dialMQTT(t, n, mqttOptions{clean: true})
	c.subscribe(name+"/cleared", 1)
	c.subscribe(name+"/replaced", 1)
	c.expect(map[string][]string{name + "/replaced": {publishedLater}})
}

// subscriptionsCase is a session with each kind of filter. If messages are to wait for it, the client leaves.
func subscriptionsCase(name string, v5 bool, waiting []string) mqttCase {
	topics := func(name string) []string {
		return []string{name + "/plain", name + "/any/wild/card", "$kafka/keyed/" + name, name + "/shared"}
	}
	store := func(t *testing.T, n *node, name string) {
		c := dialMQTT(t, n, mqttOptions{id: name, v5: v5})
		c.subscribe(name+"/plain", 2, subscriptionID+"\x07")
		c.subscribe(name+"/+/wild/#", 1)
		c.subscribe("$kafka/keyed/"+name, 1)
		c.subscribe("$share/group/"+name+"/shared", 1)
		if waiting != nil {
			c.disconnect()
			awaitOffline(t, n, name)
		}
		for _, topic := range topics(name) {
			publishMQTT(t, n, topic, 2, waiting...)
		}
	}
	check := func(t *testing.T, n *node, name string) {
		c := resumeMQTT(t, n, mqttOptions{id: name, v5: v5})
		want := map[string][]string{}
		for _, topic := range topics(name) {
			publishMQTT(t, n, topic, 2, publishedLater)
			want[topic] = append(slices.Clone(waiting), publishedLater)
		}
		got := c.expect(want)
		for _, m := range got[name+"/plain"] {
			if m.qos != 2 || (v5 && !slices.Equal(m.properties, []string{subscriptionID + "\x07"})) {
				t.Errorf("%+v; want QoS 2 and, with MQTT 5, subscription id 7", m)
			}
		}
		if m := got[name+"/any/wild/card"][0]; m.qos != 1 {
			t.Errorf("%+v; want QoS 1", m)
		}
	}
	return mqttCase{name, waiting != nil, store, check}
}

// inFlightCase is a session with an outgoing message at each step of the handshakes.
func inFlightCase(name string, v5 bool) mqttCase {
	store := func(t *testing.T, n *node, name string) {
		c := dialMQTT(t, n, mqttOptions{id: name, v5: v5})
		c.subscribe(name, 2)
		for i, m := range []message{{qos: 1, payload: "no PUBACK"}, {qos: 1, payload: "done"}, {qos: 2, payload: "no PUBCOMP"}, {qos: 2, payload: "no PUBREC"}} {
			publishMQTT(t, n, name, m.qos, m.payload)
			if got := c.receive(); int(got.id) != i+1 {
				t.Fatalf("%+v; the check expects packet id %d", got, i+1)
			}
		}
		c.answer(puback, 2)
		c.answer(pubrec, 3)
		c.awaitAnswer(pubrel, 3)
		c.checkpoint()
	}
	check := func(t *testing.T, n *node, name string) {
		c := resumeMQTT(t, n, mqttOptions{id: name, v5: v5})
		c.awaitAnswer(pubrel, 3)
		c.answer(pubcomp, 3)
		publishMQTT(t, n, name, 2, publishedLater)
		got := c.expect(map[string][]string{name: {"no PUBACK", "no PUBREC", publishedLater}})[name]
		for i, want := range []message{{id: 1, qos: 1}, {id: 4, qos: 2}} {
			if m := got[i]; m.id != want.id || m.qos != want.qos || !m.dup {
				t.Errorf("%+v; want a duplicate with packet id %d and QoS %d", m, want.id, want.qos)
			}
		}
	}
	return mqttCase{name, false, store, check}
}

// unreleasedCase is a publisher with two QoS 2 messages that it has not released. After the upgrade it repeats the first
// one, as if the PUBREC was lost.
func unreleasedCase(name string, v5 bool) mqttCase {
	store := func(t *testing.T, n *node, name string) {
		reader := dialMQTT(t, n, mqttOptions{id: name + "-reader"})
		reader.subscribe(name, 2)
		c := dialMQTT(t, n, mqttOptions{id: name, v5: v5})
		c.sendPublish(message{topic: name, payload: "repeated", qos: 2, id: 7})
		c.awaitAnswer(pubrec, 7)
		c.sendPublish(message{topic: name, payload: "released", qos: 2, id: 8})
		c.awaitAnswer(pubrec, 8)
	}
	check := func(t *testing.T, n *node, name string) {
		c := resumeMQTT(t, n, mqttOptions{id: name, v5: v5})
		c.sendPublish(message{topic: name, payload: "repeated", qos: 2, id: 7, dup: true})
		c.awaitAnswer(pubrec, 7)
		for _, id := range []uint16{7, 8} {
			c.answer(pubrel, id)
			c.awaitAnswer(pubcomp, id)
		}
		c.lastID = 6 // a released packet id stands for a new message
		c.publish(message{topic: name, payload: publishedLater, qos: 2})
		resumeMQTT(t, n, mqttOptions{id: name + "-reader"}).expect(map[string][]string{name: {"repeated", "released", publishedLater}})
	}
	return mqttCase{name, false, store, check}
}

func delayedWill(topic string, seconds uint32) *message {
	return &message{topic: topic, payload: "offline", qos: 1, retain: true,
		properties: []string{willDelay + uint32Bytes(seconds), contentType + mqttString("text/plain")}}
}

// storeDueWill connects a client that never returns.
func storeDueWill(t *testing.T, n *node, name string) {
	dialMQTT(t, n, mqttOptions{id: name, v5: true, will: delayedWill(name, 2)})
}

func checkDueWill(t *testing.T, n *node, name string) {
	c := dialMQTT(t, n, mqttOptions{v5: true, clean: true})
	c.subscribe(name, 1)
	m := c.expect(map[string][]string{name: {"offline"}})[name][0]
	if !slices.Equal(m.properties, []string{contentType + mqttString("text/plain")}) {
		t.Errorf("the will has the properties %q", m.properties)
	}
}

// storeDelayedWills loses two clients whose wills wait for an hour.
func storeDelayedWills(t *testing.T, n *node, name string) {
	for _, id := range []string{name + "/resumes", name + "/starts-clean"} {
		dialMQTT(t, n, mqttOptions{id: id, v5: true, will: delayedWill(id, 60*60)}).drop()
		awaitOffline(t, n, id)
	}
}

// checkDelayedWills checks that a client cancels its will by resuming, and triggers it by ending the session.
func checkDelayedWills(t *testing.T, n *node, name string) {
	c := dialMQTT(t, n, mqttOptions{clean: true})
	c.subscribe(name+"/#", 1)
	resumeMQTT(t, n, mqttOptions{id: name + "/resumes", v5: true}).publish(message{topic: name + "/resumes", payload: "online", qos: 1})
	c.expect(map[string][]string{name + "/resumes": {"online"}})
	dialMQTT(t, n, mqttOptions{id: name + "/starts-clean", v5: true, clean: true})
	c.expect(map[string][]string{name + "/starts-clean": {"offline"}})
}
