package wiring

import (
	"slices"
	"strings"
	"testing"

	"edged/internal/refusals"
	"edged/transport/mqtt"

	"github.com/twmb/franz-go/pkg/kgo"
)

func (d *device) subscribeWith(filter string, qos byte) *device {
	d.t.Helper()
	body := append([]byte{0, 1, 0, 0, byte(len(filter))}, filter...)
	d.write(append(append([]byte{0x82, byte(len(body) + 1)}, body...), qos))
	if b := d.next(mqtt.SUBACK); b[len(b)-1] != qos {
		d.t.Fatalf("SUBACK % x", b)
	}
	return d
}

// expectAt reads the next message, which has to have QoS 0, this topic and text, and no property.
func (d *device) expectAt(topic, text string) {
	d.t.Helper()
	if got := string(d.next(mqtt.PUBLISH)[2:]); got != topic+"\x00"+text {
		d.t.Fatalf("got %q, want %q on %q", got, text, topic)
	}
}

func TestMQTT_anOddTopicIsRefusedWithItsReason(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		display := connectDevice(t, n, "display").subscribeWith("#", 0)
		odd := connectDevice(t, n, "odd")
		odd.write((&mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "home/hall\r", Retain: true}).Append(nil, mqtt.V5))
		odd.next(mqtt.DISCONNECT)
		await(t, "the refusal", func() bool {
			return slices.ContainsFunc(n.ports.auth.Refusals(), func(l refusals.Line) bool {
				return l.Client == "odd" && strings.Contains(l.Reason, `"home/hall\r" has a control character`)
			})
		})
		connectDevice(t, n, "switch").send(1, "on")
		display.expect("on")
	})
}

func TestMQTT_oddKeysAndPropertiesAreStoredAndSilenceNobody(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		display := connectDevice(t, n, "display").subscribeWith("#", 0)
		direct := connectDevice(t, n, "direct").subscribeWith("$kafka/mqtt/#", 0)
		retain := []kgo.RecordHeader{{Key: "mqtt", Value: []byte("qos=1 retain")}}
		note := []kgo.RecordHeader{{Key: "note", Value: []byte("a\u0085")}}
		noErrors(t, kafkaClient(t, []*testNode{n}).ProduceSync(within(t),
			&kgo.Record{Topic: "mqtt", Key: []byte("hall\r"), Value: []byte("1"), Headers: retain},
			&kgo.Record{Topic: "mqtt", Key: []byte("door"), Value: []byte("2"), Headers: note},
		).FirstErr())
		direct.expectAt("$kafka/mqtt/hall%0D", "1")
		display.expectAt("door", "2")

		p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "gate", Payload: []byte("3"), QoS: 1, ID: 1, Retain: true}
		p.Properties = mqtt.Properties{{ID: mqtt.UserProperty, Name: "note", Text: "two\nlines"}}
		connectDevice(t, n, "gate").write(p.Append(nil, mqtt.V5))
		display.expectAt("gate", "3")
		connectDevice(t, n, "later").subscribeWith("#", 0).expectAt("gate", "3")
		if headers := readAll(t, n, "mqtt")[2].Headers; string(headers[len(headers)-1].Value) != "two\nlines" {
			t.Errorf("the record has the headers %q", headers)
		}
	})
}
