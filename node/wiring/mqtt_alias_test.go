package wiring

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"testing"

	"edged/transport/mqtt"
)

const (
	connectOfMeter = "\x10\x12\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x05meter"
	// repeatedByPaho is a PUBLISH with QoS 1, the alias 1 and no topic.
	repeatedByPaho = "\x3a\x09\x00\x00\x00\x01\x03\x23\x00\x01x"
	// restoredByPaho is that PUBLISH after Paho has read it from its files, without the alias.
	restoredByPaho = "\x3a\x06\x00\x00\x00\x01\x00x"
)

// connectMeter connects by MQTT 5, and checks that CONNACK states a number of topic aliases.
func connectMeter(t *testing.T, n *testNode, aliases byte) net.Conn {
	t.Helper()
	nc := mustDial(t, n.mqttAddr())
	noErrors(t, errorOf(io.WriteString(nc, connectOfMeter)))
	in := bufio.NewReader(nc)
	first, length, err := mqtt.ReadHeader(in, 1<<10)
	body := make([]byte, length)
	noErrors(t, err, errorOf(io.ReadFull(in, body)))
	lastProperty := []byte{byte(mqtt.TopicAliasMax), 0, aliases}
	if first != byte(mqtt.CONNACK)<<4 || !bytes.HasSuffix(body, lastProperty) {
		t.Errorf("the answer is %x %x, want a CONNACK with %d aliases", first, body, aliases)
	}
	return nc
}

func TestTopicAliases_aTrappedClientLeadsToTheSetting(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startListeners(t, func(*Config) {}, "tls=off")
		for _, publish := range []string{repeatedByPaho, restoredByPaho} {
			sendUntilClosed(t, connectMeter(t, n, 16), publish)
			wantAdvice(t, n, "Set mqtt-max-topic-alias = 0 on every node, and restart the nodes. "+
				"Then restart the client")
		}
	})
}

func TestTopicAliases_aLimitOfZeroIsStatedAndKept(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startListeners(t, func(c *Config) { c.MQTTMaxTopicAlias = 0 }, "tls=off")
		sendUntilClosed(t, connectMeter(t, n, 0), repeatedByPaho)
		wantRefusals(t, n, "MQTT malformed /meter 1: topic alias 1 is above the limit of 0")
		wantAdvice(t, n, "If the program sets aliases itself, raise mqtt-max-topic-alias. Otherwise restart the client")
		sendUntilClosed(t, connectMeter(t, n, 0), restoredByPaho)
		wantAdvice(t, n, "Give each message a topic. If the client is Paho for Java, stop it, delete the files")
	})
}
