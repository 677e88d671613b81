package bridge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"edged/transport/mqtt"
)

func TestPhases_aValueThatTheRemoteBrokerChangedInAnOutageWins(t *testing.T) {
	for _, writtenHere := range []bool{false, true} {
		w := newWorld(t, 1, both)
		w.setRemote("site/mode", "eco")
		w.boot()
		if writtenHere {
			w.set("plant/setpoint", "21")
		} else {
			w.setRemote("site/setpoint", "21")
		}
		w.run(time.Minute)
		before := len(w.cameIn())
		w.outage(func() { w.setRemote("site/setpoint", "8") })
		w.wantValue("setpoint", "8")
		w.want("came in", w.cameIn()[before:], "8")
	}
}

func TestPhases_aLocalValueBehindALongBacklogWins(t *testing.T) {
	w := newWorld(t, 1, both)
	w.boot()
	w.set("plant/setpoint", "21")
	w.run(time.Minute)
	w.outage(func() {
		w.set("plant/setpoint", "22")
		w.publish("plant/a", numbers(0, 3000)...)
		w.set("plant/setpoint", "23")
	})
	w.wantValue("setpoint", "23")
	w.want("came in", w.cameIn())
}

func TestPhases_subscribesAlthoughTheRemoteBrokerClaimsASession(t *testing.T) {
	w := newWorld(t, 1, both)
	w.boot()
	w.run(time.Minute)
	w.outage(func() { w.filters = false })
	w.deliver(mqtt.Packet{Topic: "site/valve", Payload: []byte("open")})
	w.run(time.Second)
	w.want("came in", w.cameIn(), "open")
}

func TestPhases_aRefusedValueDoesNotKeepTheBridgeFromSubscribing(t *testing.T) {
	for _, byCode := range []bool{false, true} {
		w := newWorld(t, 1, func(s *Spec) { s.In = Rules{{"valve", "plant/", "site/"}} })
		w.byCode = byCode
		for _, n := range numbers(0, 1000) {
			w.set("plant/"+n, "poison")
		}
		w.start = 1000
		w.setRemote("site/valve", "open")
		w.boot()
		w.run(5 * time.Second)
		w.want("came in", w.cameIn(), "open")
	}
}

func TestPhases_aReplayBeyondTheRemoteQueueIsFetchedWithQoS0(t *testing.T) {
	w := newWorld(t, 1, both)
	w.spec.Protocol = mqtt.V3
	w.queueLimit = 1020
	for _, n := range numbers(0, 1500) {
		w.setRemote("site/"+n, n)
	}
	w.boot()
	w.run(time.Minute)
	w.want("came in", w.cameIn(), numbers(0, 1500)...)
}

func TestValues_aFlappingLinkRepeatsNoMoreThanTheAllowance(t *testing.T) {
	w := newWorld(t, 1, nil)
	for i := range 100 {
		w.set(fmt.Sprint("plant/", i), fmt.Sprintf("%1000d", i))
	}
	w.boot()
	w.run(time.Minute)
	w.arrived = nil
	const hours = 6
	for range hours * 60 {
		w.reset(w.wire)
		w.run(time.Minute)
	}
	bytes := 0
	for _, p := range w.arrived {
		bytes += publishSize(p)
	}
	t.Logf("%d connections have repeated %d bytes", w.connects, bytes)
	const onePass = 102_000
	if bytes > repeatBurst+hours*repeatPerHour+onePass {
		t.Errorf("%d bytes were repeated", bytes)
	}
	w.outage(func() { w.values = nil })
	w.run(time.Hour)
	if len(w.values) != 100 {
		t.Errorf("the remote broker has %d values in the end", len(w.values))
	}
}

func TestInbox_qos0CostsAWriteASecond(t *testing.T) {
	w := newWorld(t, 1, both)
	w.boot()
	w.run(time.Minute)
	for _, n := range numbers(0, 300) {
		w.answer(w.wire, &mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "site/a", Payload: []byte(n)})
		w.run(50 * time.Millisecond)
	}
	w.run(2 * time.Second)
	w.want("came in", w.cameIn(), numbers(0, 300)...)
	if w.writes > 16 {
		t.Errorf("%d writes in 15 seconds", w.writes)
	}
}

func TestMachine_saysSoonThatItHasNeverConnected(t *testing.T) {
	w := newWorld(t, 1, nil)
	w.delay = time.Minute
	w.boot()
	w.run(unreachedAfter + time.Second)
	if err := w.m.blocked(); err == nil || !strings.Contains(err.Error(), "has not answered") || !w.m.isUnreached() {
		t.Errorf("the stall is %v", err)
	}
}

func TestPhases_aPowerCutRepeatsNoTwoWayValueOverANewerRemoteValue(t *testing.T) {
	w := newWorld(t, 1, both)
	w.boot()
	w.run(time.Minute)
	w.set("plant/setpoint", "21")
	w.run(time.Second)
	w.boot()
	w.setRemote("site/setpoint", "8")
	w.run(time.Minute)
	w.wantValue("setpoint", "8")
}

func TestMachine_lostConnacksDoNotCostTheFlagForBridges(t *testing.T) {
	w := newWorld(t, 1, func(s *Spec) {
		s.Protocol = mqtt.V3
		s.TryPrivate = true
	})
	w.down = true
	w.failure = errNoConnack
	w.boot()
	for w.m.unanswered < 2 {
		w.run(10 * time.Millisecond)
	}
	w.down = false
	w.run(time.Minute)
	if w.m.link == nil || !w.m.link.private {
		t.Errorf("the connection is %+v, want the flag for bridges", w.m.link)
	}
}

func TestInbox_subscribersEndWithTheValueThatWins(t *testing.T) {
	for _, backlog := range []int{0, 3000} {
		w := newWorld(t, 1, both)
		w.boot()
		w.run(time.Minute)
		w.outage(func() {
			w.publish("plant/a", numbers(0, backlog)...)
			w.set("plant/setpoint", "21")
			w.setRemote("site/setpoint", "8")
			w.deliver(mqtt.Packet{Topic: "site/setpoint", Payload: []byte("8"), Retain: true})
		})
		w.wantValue("setpoint", "21")
		w.want("came in", w.cameIn(), "8", "21")
	}
}

func TestInbox_aWriteRepeatsTheValueThatWinsOnce(t *testing.T) {
	for _, c := range []struct {
		local *Message
		want  string
	}{
		{&Message{Payload: []byte("21")}, "8,9,21"},
		{&Message{Payload: []byte("9")}, "8,9"},
		{nil, "8,9,"}, // The site has deleted the value.
	} {
		var write []Message
		for _, payload := range []string{"8", "9"} {
			in := incoming{Message: Message{Topic: "a", Payload: []byte(payload), Retain: true}, outdated: true}
			write = in.resolve(write, c.local)
		}
		var payloads []string
		for _, msg := range write {
			payloads = append(payloads, string(msg.Payload))
		}
		if got := strings.Join(payloads, ","); got != c.want || lastValue(write, "a") != nil {
			t.Errorf("the write is %+v, want %s without the retain flag", write, c.want)
		}
	}
}
