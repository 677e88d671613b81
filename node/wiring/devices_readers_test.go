package wiring

import (
	"strings"
	"testing"
	"time"

	"edged/node/devices"
)

// startFreezer returns a node with a freezer that the owner watches. A tenant reads its readings alone.
func startFreezer(t *testing.T) (n ruled, report func()) {
	n = startRuled(t, func(*Config, *Options) {})
	s := n.connectAs("ann", "gateway")
	report = func() { n.must(s.publish("tele/freezer/SENSOR", `{"temperature":-18}`, 1, false)) }
	n.must(s.publish("tele/freezer/LWT", "Online", 1, false))
	report()
	owner := basicAuth("ann", "secret")
	awaitBody(t, n.testNode, "/devices", "tele/freezer/SENSOR", owner...)
	expectAnswer(t, n.testNode, "PATCH /devices?id=freezer", `{"name":"Ice","expect_ms":10000}`, 200, "Ice", owner...)
	n.user("tenant", "allow read mqtt tele/freezer/SENSOR", "allow read history *")
	return n, report
}

func TestDevices_aRuleForAReaderMovesNoAlarm(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, report := startFreezer(t)
		for range 300 {
			report()
			time.Sleep(time.Second)
		}
		if got := deviceEvents(n.testNode); got != 0 {
			t.Errorf("a freezer that sends has %d events", got)
		}
		time.Sleep(time.Minute)
		for _, user := range []string{"ann", "tenant"} {
			for _, req := range []devices.Request{{}, {Reported: true}} {
				l, err := devices.List.Call(within(t), n.native(user).Admin(), req)
				if err != nil || len(l.Devices) != 1 {
					t.Fatalf("%s gets %+v, %v", user, l, err)
				}
				d := l.Devices[0]
				seesWill := strings.Contains(strings.Join(d.Keys, " "), "LWT")
				if d.ID != "freezer" || d.Name != "Ice" || !d.Dead || seesWill != (user == "ann") {
					t.Errorf("%s gets %+v", user, d)
				}
			}
		}
	})
}

func TestDevices_thePageShowsAReaderItsPart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, _ := startFreezer(t)
		_, _, body := n.get("tenant:secret", "/devices")
		if !strings.Contains(body, `"id":"freezer","name":"Ice"`) || strings.Contains(body, "LWT") {
			t.Errorf("the tenant gets %s", body)
		}
	})
}
