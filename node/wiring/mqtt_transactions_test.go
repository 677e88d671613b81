package wiring

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"edged/record"
	"edged/transport/mqtt"
)

func TestMQTT_anOpenTransactionHoldsUpNoOtherMessage(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		subs := []*sensor{subscribeTo(t, n, "plain", "#"), subscribeTo(t, n, "member", "$share/g/#")}
		expect := func(count int, want string) {
			t.Helper()
			for _, s := range subs {
				expectText(t, s.id, nextPayloads(t, s, count), want)
			}
		}
		button, a, b := connectDevice(t, n, "button"), transactByHand(t, n, "mqtt", 9001), transactByHand(t, n, "mqtt", 9002)
		for i := range 3 {
			a.write("t=666")
			b.write(fmt.Sprint("t=", i))
			button.send(1, "on")
			button.ack()
			button.send(0, "off")
			expect(2, "on off")
		}
		subs = append(subs, subscribeTo(t, n, "late", "#"))
		a.abort()
		b.commit()
		expect(3, "0 1 2")
		button.send(1, "nothing came twice")
		expect(1, "nothing came twice")
	})
}

// Stream processors pass the headers of a record on.
func TestMQTT_aCommittedRecordWithCopiedHeadersIsDeliveredAndRetained(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		sub, open := subscribeTo(t, n, "sub", "t"), transactByHand(t, n, "mqtt", 9001).write()
		b := record.NewBuilder(record.None, 1<<10)
		b.SetProducer(open.producer, 0, 0)
		b.Append(time.Now().UnixMilli(), []byte("t"), []byte("293"), []record.Header{
			{Key: mqtt.OriginHeader, Value: []byte("qos=0 retain client=a")}, {Key: "mqtt.live", Value: []byte("1 1 0 1")},
		})
		batch := b.Build()
		batch.SetTransactional(true)
		noErrors(t, errorOf(n.ports.router.Write(within(t), record.TopicPartition{Topic: "mqtt"}, batch, time.Minute)))
		open.commit()
		expectText(t, "delivered", nextPayloads(t, sub, 1), "293")
		synctest.Wait()
		expectText(t, "retained", nextPayloads(t, subscribeTo(t, n, "late", "t"), 1), "293")
	})
}

func TestMQTT_aSharedSubscriptionPassesAnOpenTransactionManyTimes(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const times = 50
		n := startCluster(t, 1)[0]
		member, open := subscribeTo(t, n, "member", "$share/g/#"), transactByHand(t, n, "mqtt", 9001)
		for i := range times {
			open.write(fmt.Sprint("t=", i))
			writePlain(t, n, "mqtt", "t=plain")
			expectText(t, "before the commit", nextPayloads(t, member, 1), "plain")
		}
		open.commit()
		for i := range times {
			expectText(t, "after it", nextPayloads(t, member, 1), fmt.Sprint(i))
		}
	})
}
