package node

import (
	"fmt"
	"testing"
	"time"

	"edged/record"
	"edged/transport/mqtt"
)

func TestBridge_passesAnOpenTransaction(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		n, far := b.near[0], subscribeTo(t, b.far, "far", "plant/#")
		aborted, open := transactByHand(t, n, "mqtt", 9001).write("plant/a=666"), transactByHand(t, n, "mqtt", 9002).write()
		build := record.NewBuilder(record.None, 1<<10)
		build.SetProducer(open.producer, 0, 0)
		build.Append(time.Now().UnixMilli(), []byte("plant/a"), []byte("older"),
			[]record.Header{{Key: mqtt.OriginHeader, Value: []byte("qos=1 retain client=a")}})
		batch := build.Build()
		batch.SetTransactional(true)
		noErrors(t, errorOf(n.ports.router.Write(within(t), record.TopicPartition{Topic: "mqtt"}, batch, time.Minute)))
		publishNumbers(t, n, "plant/a", true, 0, 2)
		expectText(t, "meanwhile", nextPayloads(t, far, 2), "0 1")
		await(t, "the acknowledgements", func() bool { return metricsDeps{n.Node}.Bridges()[0].Sent == 2 })
		b.change("pause")
		await(t, "the pause", func() bool { return !b.state(n).Connected })
		b.change("resume")
		publishNumbers(t, n, "plant/a", true, 2, 3)
		expectText(t, "from the checkpoint", nextPayloads(t, far, 1), "2")
		aborted.abort()
		open.commit()
		expectText(t, "committed", nextPayloads(t, far, 1), "older")
		expectText(t, "retained", nextPayloads(t, subscribeTo(t, b.far, "late", "plant/#"), 1), "2")
		expectText(t, "all", fmt.Sprint(numbersOf(t, b.far, "plant/a")), "[0 1 2 older]")
	})
}
