package embed

import (
	"errors"
	"io"
	"net"
	"testing"

	"edged/client"
	"edged/node"
	"edged/record"
	"edged/transport/wire"
)

// The steps are those of docs/reference/embed.md.
func TestEmbed_aGatewayReadsBeforeTheFirstSensor(t *testing.T) {
	e := start(t, node.EmbedOptions{})
	read := func() ([]client.Message, error) {
		from := []client.Start{client.From("mqtt", 0, wire.AtStart)}
		co, err := e.Client.NewConsumer(client.ConsumerConfig{Partitions: from})
		must(t, err)
		defer func() { _ = co.Close() }()
		return co.Poll(t.Context())
	}
	_, err := read()
	if !errors.Is(err, record.ErrUnknownTopic) {
		t.Fatalf("before the first sensor, Poll returns %v", err)
	}

	sensor, err := net.Dial("tcp", e.MQTT)
	must(t, err)
	defer func() { _ = sensor.Close() }()
	const connect, publish = "\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01s", "\x30\x0a\x00\x04dooropen"
	_, err = io.WriteString(sensor, connect+publish)
	must(t, err)
	got, err := read()
	for errors.Is(err, record.ErrUnknownTopic) {
		got, err = read()
	}
	if err != nil || len(got) != 1 || string(got[0].Key) != "door" {
		t.Errorf("read %v, %v", got, err)
	}
}
