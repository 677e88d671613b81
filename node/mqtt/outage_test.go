package mqtt_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"edged/internal/progress"
)

func TestWill_waitsWhileAnotherNodeReachesItsNode(t *testing.T) {
	inLiveWorld(t, 3, func(w *liveWorld) {
		var leader int
		w.change(func() { leader = int(w.leader.node - 1) })
		far, third := (leader+1)%3, (leader+2)%3
		sub := w.subscriber(third, "sub", "plug")
		w.connect(far, "plug", "will=plug", "says=offline")
		w.change(func() { w.logs[leader].apart, w.logs[far].apart = w.logs[far], w.logs[leader] })
		w.expect(sub, "nothing")
		w.kill(w.nodes[far])
		began := time.Now()
		if w.expect(sub, "publish plug offline qos=1 id=1"); time.Since(began) > 2800*time.Millisecond {
			t.Errorf("the will of a dead node took %v", time.Since(began))
		}
	})
}

func TestProvisional_followsTheOlderWillAndStaysOnline(t *testing.T) {
	for _, before := range []string{"lost", "taken over", "left"} {
		t.Run(before, func(t *testing.T) {
			inLiveWorld(t, 3, func(w *liveWorld) {
				will := []string{"will=plug", "says=offline", "retain=1"}
				sub, old := w.subscriber(0, "sub", "plug"), w.connect(0, "plug", will...)
				w.change(func() { w.nodes[0].log.full = true })
				if before == "left" {
					old.says(t, "plug", "disconnect")
				}
				if before != "taken over" {
					_ = old.nc.Close()
				}
				time.Sleep(time.Second)
				plug := w.connect(0, "plug", will...)
				plug.says(t, "plug", "publish", "plug", "online", "retain=1")
				if before != "left" {
					w.expect(sub, "publish plug offline qos=0")
				}
				w.expect(sub, "publish plug online qos=0", "nothing")
				w.change(func() { w.nodes[0].log.full = false })
				w.expect(plug, "closed")
				time.Sleep(time.Second)
				w.connect(len(before)%2, "plug", will...) // to the same node, or to another
				w.expect(sub, "nothing")
				w.expect(w.subscriber(2, "late", "plug"), "publish plug online qos=0 retain")
			})
		})
	}
}

func TestProvisional_anOlderWillThatIsNotRetainedKeepsItsQoS(t *testing.T) {
	inLiveWorld(t, 1, func(w *liveWorld) {
		sub := w.subscriber(0, "sub", "alarm")
		w.connect(0, "plug", "will=alarm", "says=lost")
		w.change(func() { w.nodes[0].log.full = true })
		w.connect(0, "plug")
		w.expect(sub, "nothing")
		w.change(func() { w.nodes[0].log.full = false })
		w.expect(sub, "publish alarm lost qos=1 id=1")
	})
}

// A client connects with a clean session to be rid of its queue. It must not find that queue again afterwards.
func TestProvisional_aCleanSessionThatCannotDiscardTheOlderOneIsRefused(t *testing.T) {
	inLiveWorld(t, 1, func(w *liveWorld) {
		_ = w.connect(0, "relay", "clean=no").nc.Close()
		_ = w.connect(0, "brief", "version=5", "expiry=2").nc.Close()
		time.Sleep(time.Second)
		w.change(func() { w.nodes[0].log.full = true })
		time.Sleep(5 * time.Second)

		relay := w.dial(0)
		relay.says(t, "relay", "connect")
		w.expect(relay, "closed")
		w.connect(0, "brief") // Its session has expired.

		w.change(func() { w.nodes[0].log.full = false })
		time.Sleep(5 * time.Second)
		w.connect(0, "relay")
		w.connect(0, "relay", "clean=no") // The helper expects that no session is present.
	})
}

// The record of the old connection's end hangs, and lands with its will after the outage.
func TestProvisional_anOlderWillIsNotRepeated(t *testing.T) {
	inLiveWorld(t, 1, func(w *liveWorld) {
		sub, old := w.subscriber(0, "sub", "plug"), w.connect(0, "plug", "will=plug", "says=offline", "retain=1")
		time.Sleep(10 * time.Second)
		w.change(func() { w.electing++ })
		_ = old.nc.Close()
		time.Sleep(6 * time.Second)
		w.connect(0, "plug")
		w.expect(sub, "publish plug offline qos=0")
		w.change(func() { w.electing-- })
		w.expect(sub, "nothing")
	})
}

// The first seconds of a start are no outage, although the node does not know its topics yet.
func TestLive_aMessageWaitsUntilItsNodeKnowsTheTopic(t *testing.T) {
	inLiveWorld(t, 1, func(w *liveWorld) {
		w.subscriber(0, "sub", "t") // the topics exist
		w.kill(w.nodes[0])
		w.change(func() { w.catchingUp = true })
		w.start(0)
		w.change(func() { w.nodes[0].log.cut, w.nodes[0].log.cutAt = true, time.Now() })
		time.Sleep(5 * time.Second) // in an outage the client is let in without a stored session
		pub := w.connect(0, "pub")
		pub.says(t, "pub", "publish", "t", "a")
		pub.says(t, "pub", "publish", "t", "b")
		time.Sleep(time.Second)
		w.change(func() { w.nodes[0].log.cut = false })
		time.Sleep(2 * time.Second)
		w.change(func() { w.catchingUp = false })
		time.Sleep(2 * time.Second)
		if _, values := w.logged(logTopic); !slices.Equal(values, []string{"a", "b"}) {
			t.Errorf("the log has %q", values)
		}
	})
}

func TestLive_gatheredMessagesThatCannotBeWrittenAreAStall(t *testing.T) {
	for name, set := range map[string]func(*fakeLog, bool){
		"full": func(l *fakeLog, on bool) { l.full = on },
		"cut":  func(l *fakeLog, on bool) { l.cut, l.cutAt = on, time.Now() },
	} {
		t.Run(name, func(t *testing.T) {
			inLiveWorld(t, 1, func(w *liveWorld) {
				stalled := func() bool {
					return slices.ContainsFunc(w.monitor.Stalls(), func(s progress.Stall) bool {
						return strings.HasPrefix(s.String(), "storing QoS 0 messages in mqtt/0 is stalled: ")
					})
				}
				pub := w.connect(0, "pub")
				w.change(func() { set(w.nodes[0].log, true) })
				time.Sleep(5 * time.Second)
				pub.says(t, "pub", "publish", "t", "waits")
				if time.Sleep(progress.StallAfter + time.Second); !stalled() {
					t.Errorf("in the outage: %v", w.monitor.Stalls())
				}
				w.change(func() { set(w.nodes[0].log, false) })
				if time.Sleep(3 * time.Second); stalled() {
					t.Errorf("afterwards: %v", w.monitor.Stalls())
				}
			})
		})
	}
}
