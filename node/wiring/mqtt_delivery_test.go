package wiring

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

func TestMQTT_qos0FollowsWhatAnotherPortHasAcknowledged(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"mqtt", "plant"} {
		virtual(t, func(t *testing.T) {
			n := startClusterWith(t, 1, func(c *Config, _ *Options) { c.MQTTMap = []string{"plant/#=" + topic} })[0]
			await(t, "QoS 0 is live", func() bool { return n.view.Picture().Enabled(record.LiveMessages) })
			sub, button := subscribeTo(t, n, "sub", "+/#"), connectDevice(t, n, "button")
			for range 5 {
				b := record.NewBuilder(record.None, 1<<20)
				for range 5000 { // they keep the tail busy
					b.Append(time.Now().UnixMilli(), nil, nil, nil)
				}
				b.Append(time.Now().UnixMilli(), []byte("plant/a"), []byte("first"), nil)
				noErrors(t, errorOf(n.ports.router.Write(within(t), record.TopicPartition{Topic: topic}, b.Build(), time.Minute)))
				button.send(0, "second")
				expectText(t, topic, nextPayloads(t, sub, 2), "first second")
			}
		})
	}
}

func TestMQTT_aFilterDeliversWheneverItsUserHasTheRight(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, func(c *Config, _ *Options) { c.MQTTAddr = "127.0.0.1:0" })
		n.user("app")
		sub, err := n.askMQTT("", mqttPacket(0x82, "\x00\x01\x00"+mqttText(lampTopic)+"\x00"), mqtt.SUBACK, 3)
		n.must(err)
		button := connectDevice(t, n.testNode, "button", "ann", "secret")
		right := []wire.Rule{{User: "app", Access: wire.Allow, Operation: "read", Kind: "mqtt", Name: lampTopic}}
		for range 2 {
			button.send(0, "forbidden")
			synctest.Wait()
			n.must(n.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Add: right}))
			synctest.Wait()
			button.send(0, "allowed")
			expectText(t, "without properties", nextPayloads(t, sub, 1), "\x00allowed")
			n.must(n.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Remove: right}))
			synctest.Wait()
		}
		await(t, "an event names the filter", func() bool {
			events, err := n.Broker().Events(within(t), wire.EventsRequest{Node: record.NoNode})
			return err == nil && strings.Contains(fmt.Sprint(events), "gets nothing from that subscription")
		})
	})
}

func TestMQTT_sharedMembersTakeTurnsInTheOrderOfJoining(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		a, b := subscribeTo(t, n, "a", "$share/g/t"), subscribeTo(t, n, "b", "$share/g/t")
		synctest.Wait()
		for i := range 4 {
			writePlain(t, n, "mqtt", fmt.Sprint("t=", i))
		}
		expectText(t, "turns", nextPayloads(t, a, 2)+", "+nextPayloads(t, b, 2), "0 2, 1 3")
	})
}
