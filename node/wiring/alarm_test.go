package wiring

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/transport/mqtt"
)

const alarmTopic = "$SYS/broker/devices/dead"

// alarmFor returns the topic and the payload of the alarm for one dead device.
func alarmFor(name string) string {
	return alarmTopic + fmt.Sprintf(`{"count":1,"names":[%[1]q],"devices":[{"id":%[1]q,"name":%[1]q}]}`, name)
}

func (s *sensor) subscribeTo(t *testing.T, filter string) {
	t.Helper()
	body := "\x00\x02" + mqttText(filter) + "\x00"
	if _, err := s.nc.Write(append([]byte{0x82, byte(len(body))}, body...)); err != nil {
		t.Fatal(err)
	}
}

// untilSilence returns the topic and payload of each message of QoS 0 that arrives before a long pause.
func (s *sensor) untilSilence() (all []string) {
	const lengthBytes = 2
	for {
		body, err := s.answer(mqtt.PUBLISH)
		if err != nil {
			return all
		}
		all = append(all, string(body[lengthBytes:]))
	}
}

func TestAlarm_reachesAUserWhoMayReadEverything(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		pump := n.connectAs("ann", "pump")
		n.must(pump.publish("pump/status", "offline", 1, false))
		n.must(pump.goOfflineAgain("pump"))
		time.Sleep(offlineTimeout)
		awaitBody(t, n.testNode, "/api/cluster", "1 device is dead", basicAuth("ann", "secret")...)
		const readAll = "allow read mqtt #"
		for i, c := range []struct {
			rules  []string
			filter string
			want   []string
		}{
			{[]string{readAll}, alarmTopic, []string{alarmFor("pump")}},
			{[]string{readAll}, "$SYS/#", []string{alarmFor("pump")}},
			{[]string{readAll}, "#", nil},
			{[]string{readAll}, "$SYS/broker/uptime", nil},
			{[]string{readAll, "deny read mqtt " + alarmTopic}, alarmTopic, nil},
			{[]string{readAll, "deny read mqtt $SYS/#"}, "$SYS/#", nil},
			{[]string{readAll, "deny read mqtt pump/#"}, alarmTopic, nil},
			{[]string{"allow read mqtt pump/#", "allow write mqtt #"}, alarmTopic, nil},
		} {
			user := fmt.Sprint("user", i)
			n.user(user, c.rules...)
			s := n.connectAs(user, user)
			s.subscribeTo(t, c.filter)
			if got := s.untilSilence(); !slices.Equal(got, c.want) {
				t.Errorf("with %q, the filter %s brings %q, want %q", c.rules, c.filter, got, c.want)
			}
		}
	})
}

// resumeOn connects a persistent session to a node, as soon as the node accepts it.
func (s *sensor) resumeOn(t *testing.T, n *testNode) {
	t.Helper()
	await(t, "a connection", func() bool { return s.connect(n.mqtt.listeners[0].ln.Addr().String()) == nil })
	nc := s.nc
	t.Cleanup(func() { _ = nc.Close() })
}

func TestAlarm_isTheSameOnEveryNodeThroughFailoverAndRestart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		panel := &sensor{id: "panel"}
		expect := func(when, want string) {
			t.Helper()
			if got := panel.untilSilence(); !slices.Equal(got, []string{want}) {
				t.Fatalf("%s the subscriber gets %q, want %q", when, got, want)
			}
		}
		stopLeader := func() (stopped *testNode) {
			await(t, "the leader last", func() bool {
				nodes = append(nodes[1:], nodes[0])
				return nodes[2].leadsFirst("mqtt")
			})
			nodes[2].stop()
			return nodes[2]
		}
		restart := func(stopped *testNode) {
			nodes[2] = startNodeWith(t, stopped.cfg.DataDir, func(*Config, *Options) {}, 3, nodes[0].Addrs().Gossip)
		}
		panel.resumeOn(t, nodes[0])
		panel.subscribeTo(t, alarmTopic)
		expect("at first", alarmTopic+`{"count":0,"names":[],"devices":[]}`)

		// The stopped node misses the death, so its own file is out of date at its start.
		stopped := stopLeader()
		time.Sleep(3 * time.Minute) // Devices get this long to reconnect after the loss of a node.
		sayOffline(t, nodes[:2], "pump")
		restart(stopped)
		for _, n := range slices.Backward(nodes) {
			panel.resumeOn(t, n)
			expect("after a reconnect", alarmFor("pump"))
		}

		stopped = stopLeader()
		panel.resumeOn(t, nodes[0])
		expect("after a failover", alarmFor("pump"))
		restart(stopped)
		panel.resumeOn(t, nodes[2])
		expect("after a restart", alarmFor("pump"))
	})
}

func TestAlarm_staysThroughTheRestartOfASingleNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		s := sayOffline(t, []*testNode{n}, "pump")
		s.subscribeTo(t, alarmTopic)
		before := strings.Join(s.untilSilence(), " ")
		n.stop()
		s.resumeOn(t, restartAlone(t, n.cfg.DataDir)[0])
		if after := strings.Join(s.untilSilence(), " "); before != alarmFor("pump") || after != before {
			t.Errorf("the alarm is %q before the restart, and %q after it", before, after)
		}
	})
}
