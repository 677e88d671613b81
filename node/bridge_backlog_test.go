package node

import (
	"fmt"
	"testing"
	"time"

	"edged/metadata"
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

func TestBridge_relaysWhatAnotherBringsInAlsoFromItsQueue(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b, hall := startBridged(t, 1, 1), startCluster(t, 1)[0]
		n := b.near[0]
		publishNumbers(t, n, "plant/first", false, 0, 1)
		awaitNumbers(t, b.far, "plant/first", 1)
		publishNumbers(t, hall, "plant/temp", true, 0, 1)
		b.cut(true)
		reloadBridges(t, n, b.line("relay=true out=plant/#"), "hall relay=true in=plant/# out=plant/# address="+hall.mqttAddr())
		awaitNumbers(t, n, "plant/temp", 1)
		publishNumbers(t, hall, "plant/temp", false, 1, 3)
		awaitNumbers(t, n, "plant/temp", 3)
		publishNumbers(t, n, "plant/last", false, 0, 1) // behind any echo
		awaitNumbers(t, hall, "plant/last", 1)
		expectText(t, "hall", fmt.Sprint(numbersOf(t, hall, "plant/temp")), "[0 1 2]")
		alterTopic(t, n, "mqtt", map[string]string{metadata.RetentionMs: "1", metadata.RetentionBytes: "1"})
		awaitRetention(t, b.near, func() bool { return logStart(t, n, "mqtt") >= 5 })
		b.change("pause") // it forgets what it has read ahead
		pause(t, 5*time.Second)
		b.change("resume")
		b.cut(false)
		awaitNumbers(t, b.far, "plant/temp", 3)
	})
}
