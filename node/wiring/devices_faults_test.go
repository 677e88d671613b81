package wiring

import (
	"fmt"
	"testing"
	"time"

	"edged/node/devices"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
)

// reporter is a device from which its owner expects a message each minute.
type reporter struct {
	sensor
	count uint16
}

func (r *reporter) moveTo(t *testing.T, n *testNode) {
	t.Helper()
	r.qos = 1
	r.resumeOn(t, n)
}

func startReporter(t *testing.T, n *testNode, id string) *reporter {
	t.Helper()
	r := &reporter{sensor: sensor{id: id}}
	r.moveTo(t, n)
	r.report(t)
	await(t, "the choice", func() bool {
		status, _, _ := ask(t, n, "PATCH", "/devices?id="+id, `{"expect_ms":60000}`)
		return status == 200
	})
	return r
}

func (r *reporter) report(t *testing.T) {
	t.Helper()
	r.count++
	noErrors(t, r.publish(r.id, fmt.Sprint(r.count), r.count, false))
}

// reportFor has some devices report twice a minute.
func reportFor(t *testing.T, span time.Duration, all ...*reporter) {
	t.Helper()
	for end := time.Now().Add(span); time.Now().Before(end); time.Sleep(time.Minute / 2) {
		for _, r := range all {
			r.report(t)
		}
	}
}

// expectOneDeath checks that a device's death is the only event about devices that the cluster has had.
func expectOneDeath(t *testing.T, nodes []*testNode, id string) {
	t.Helper()
	isOther := func(dead []devices.Device) bool { return len(dead) != 1 || dead[0].ID != id }
	for _, n := range nodes {
		if dead := n.ports.devices.Dead(); isOther(dead) {
			t.Errorf("the dead devices are %+v, want only %s", dead, id)
		}
	}
	if got := deviceEvents(nodes...); got != 1 {
		t.Errorf("%d events about devices, want 1", got)
	}
}

func TestDevices_aClockThatStepsAheadAndBackHidesNoDeath(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const year = 365 * 24 * time.Hour
		b := bootBehind(0)
		b.set()
		n := b.start(t, t.TempDir())
		healthy := startReporter(t, n, "healthy")
		dying := startReporter(t, n, "dying")
		b.behind.Store(int64(-year))
		reportFor(t, time.Minute, healthy, dying)
		b.behind.Store(0)
		reportFor(t, 4*time.Minute, healthy)
		expectOneDeath(t, []*testNode{n}, "dying")
	})
}

func TestDevices_aNodeWithAWrongClockKillsNoDevice(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it takes seconds")
	t.Parallel()
	for _, wrongLeads := range []bool{false, true} {
		for _, behind := range []time.Duration{24 * time.Hour, -24 * time.Hour} {
			t.Run(fmt.Sprint(behind, " behind, leads ", wrongLeads), func(t *testing.T) {
				t.Parallel()
				virtual(t, func(t *testing.T) { moveToWrongClock(t, behind, wrongLeads) })
			})
		}
	}
}

func moveToWrongClock(t *testing.T, behind time.Duration, wrongLeads bool) {
	boards := map[string]*clocklessBoard{}
	nodes := startClusterWith(t, 3, func(c *Config, o *Options) {
		b := bootBehind(0)
		b.synced.Store(true)
		b.options(c, o)
		boards[c.DataDir] = b
	})
	healthy := startReporter(t, nodes[0], "healthy")
	dying := startReporter(t, nodes[0], "dying")
	await(t, "the node with the wrong clock last", func() bool {
		nodes = append(nodes[1:], nodes[0])
		return nodes[2].leadsFirst("mqtt") == wrongLeads
	})
	boards[nodes[2].cfg.DataDir].behind.Store(int64(behind))
	for _, n := range []*testNode{nodes[2], nodes[0]} {
		healthy.moveTo(t, n)
		dying.moveTo(t, n)
		reportFor(t, 4*time.Minute, healthy, dying)
	}
	dying.moveTo(t, nodes[2])
	reportFor(t, time.Minute, healthy, dying)
	reportFor(t, 3*time.Minute, healthy)
	expectOneDeath(t, nodes, "dying")
}

func TestDevices_aFullDiskKillsNoDeviceAndAllowsForgetting(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		nodes, cards := startOnCards(t, 1, nil)
		n := nodes[0]
		sayOffline(t, nodes, "pump")
		startReporter(t, n, "healthy")
		setFull(t, n, cards[0], true)
		time.Sleep(4 * time.Minute)
		l, err := devices.List.Call(within(t), nativeAs(t, n, "", ""), devices.Request{})
		if err != nil || !l.Complete || len(l.Devices) != 2 || l.Devices[1].Dead {
			t.Errorf("the list is %+v, %v", l, err)
		}
		if status, _, body := ask(t, n, "DELETE", "/devices?id=pump", ""); status != 200 {
			t.Errorf("forgetting: %d %s", status, body)
		}
		if dead := n.ports.devices.Dead(); len(dead) > 0 {
			t.Errorf("the dead devices are %+v", dead)
		}
	})
}

func TestDevices_aMessageThatWaitsForTheFlushPreventsADeath(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, func(c *Config, _ *Options) { c.MQTTFlush = "1m" })
		var all []*reporter
		for i, n := range nodes {
			r := startReporter(t, n, fmt.Sprint("sensor", i))
			r.report(t)
			if status, _, body := ask(t, n, "PATCH", "/devices?id="+r.id, `{"expect_ms":10000}`); status != 200 {
				t.Fatalf("%d %s", status, body)
			}
			all = append(all, r)
		}
		reportWithQoS0 := func(span time.Duration, all []*reporter) {
			for end := time.Now().Add(span); time.Now().Before(end); time.Sleep(5 * time.Second) {
				for _, r := range all {
					p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: r.id, Payload: []byte("1")}
					_, err := r.nc.Write(p.Append(nil, mqtt.V3))
					noErrors(t, err)
				}
			}
		}
		reportWithQoS0(5*time.Minute, all)
		reportWithQoS0(2*time.Minute, all[1:])
		expectOneDeath(t, nodes, all[0].id)
	})
}
