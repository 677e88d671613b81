package wiring

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"edged/internal/loss"
	"edged/node/bridge"
	"edged/test/kit/testrun"
	wiremqtt "edged/transport/mqtt"
	"edged/transport/wire"
)

func TestBridge_sendsQoS0OfEveryNodeAfterItsFlush(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := &bridged{t: t, far: startCluster(t, 1)[0]}
		near := startClusterWith(t, 3, func(c *Config, _ *Options) {
			c.MQTTFlush, c.Bridges = "2s", []string{b.line("out=" + lampTopic)}
		})
		await(t, "a connected bridge", func() bool { return b.state(near[0]).Connected })
		awaitSettled(t, near)
		lamp := connectDevice(t, b.far, "lamp").subscribe()
		for i, id := range []string{"a", "b", "c"} {
			button := connectDevice(t, near[i], id)
			switchLamp(button, lamp, "the first is never gathered")
			began := time.Now()
			switchLamp(button, lamp, "on", "off", "on")
			if took := time.Since(began); took < time.Second || took > 7*time.Second {
				t.Errorf("three messages of node %d took %v", i, took)
			}
		}
	})
}

func TestBridge_skipsAParkedTopicFromAnotherNodeAndReportsTheLoss(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it takes seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 3, 1)
		holder := b.near[0]
		b.near = b.near[1:]
		reloadBridges(t, holder, b.line(`out="plant/# -> $kafka/nowhere/#"`))
		await(t, "a parked topic", func() bool {
			publishNumbers(t, holder, "plant/door", false, 0, 1)
			return strings.Contains(b.state(b.near[0]).Problem, `"plant/door" is parked`)
		})
		b.change(bridge.SkipAction, wire.TopicOffsets{Topic: "plant/door"})
		await(t, "the loss", func() bool { return holder.progress.Losses().Total(loss.Bridge) > 0 })
	})
}

func TestBridge_thatHasNeverConnectedSaysSoSoon(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := &bridged{t: t, far: startCluster(t, 1)[0], down: true}
		n := startClusterWith(t, 1, b.configure)[0]
		began := time.Now()
		await(t, "a finding", func() bool {
			return strings.Contains(fmt.Sprint(n.findings()), "bridge cloud has not connected yet")
		})
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the finding took %v", took)
		}
	})
}

// The state log gets a value with QoS 0 up to half a minute after its record.
func TestBridge_offersAValueWithQoS0ThatItHasJustSent(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const topic = "plant/mode"
		b := startBridged(t, 1, 1)
		awaitSettled(t, b.near)
		button := connectDevice(t, b.near[0], "button")
		for number := range 2 { // The first value after a quiet time is stored at once.
			p := wiremqtt.Packet{Kind: wiremqtt.PUBLISH, Topic: topic, Payload: fmt.Append(nil, number), Retain: true}
			button.write(p.Append(nil, wiremqtt.V5))
			awaitNumbers(t, b.far, topic, number+1)
		}
		await(t, "the acknowledgement", func() bool { return b.state(b.near[0]).Behind == 0 })
		b.cut(true)
		publishNumbers(t, b.far, topic, true, 0, 1) // The remote broker returns to its older value.
		b.cut(false)
		await(t, "the site's value at the remote broker", func() bool {
			return strings.Join(numbersOf(t, b.far, topic), " ") == "0 1 0 1"
		})
	})
}
