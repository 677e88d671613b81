package wiring

import (
	"strconv"
	"testing"

	"edged/node/bridge"
	wiremqtt "edged/transport/mqtt"
	"edged/transport/wire"
)

func TestBridge_sendsItsImportedQueueFirst(t *testing.T) {
	virtual(t, func(t *testing.T) {
		const queued = 1500 // more than a bridge reads ahead
		b := startBridged(t, 1, 1)
		near := b.near[0]
		b.change("pause")
		await(t, "a paused bridge", func() bool { return !b.state(near).Connected })
		var packets []byte
		for i := range queued {
			p := wiremqtt.Packet{Kind: wiremqtt.PUBLISH, Topic: "plant/a", Payload: []byte(strconv.Itoa(i)), QoS: 1, ID: 1}
			packets = p.Append(packets, wiremqtt.V5)
		}
		if _, err := near.ports.router.Admin().ImportMQTT(within(t), nil, []wire.ImportedSession{
			{Client: bridge.ImportPrefix + "other", Queued: packets}, {Client: bridge.ImportPrefix + "cloud", Queued: packets},
		}); err != nil {
			t.Fatal(err)
		}
		publishNumbers(t, near, "plant/a", false, queued, queued+5)
		b.cut(true)
		b.change("resume")
		await(t, "a backlog with the queue", func() bool { return b.state(near).Behind == queued+5 })
		b.cut(false)
		if got := awaitNumbers(t, b.far, "plant/a", queued+5); len(got) != queued+5 {
			t.Errorf("%d messages have arrived", len(got))
		}
		if got := numbersOf(t, near, "plant/a"); len(got) != 5 {
			t.Errorf("the log of the local subscribers has %d messages", len(got))
		}
	})
}
