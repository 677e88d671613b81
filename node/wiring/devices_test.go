package wiring

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"edged/node/devices"
	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// sayOffline publishes on a device's availability topic, and waits until all nodes have it as their only dead device.
func sayOffline(t *testing.T, nodes []*testNode, device string) *sensor {
	t.Helper()
	s := &sensor{id: device, qos: 1}
	await(t, "a stored message", func() bool {
		return s.connect(nodes[0].mqtt.listeners[0].ln.Addr().String()) == nil &&
			s.publish(device+"/status", "offline", 1, false) == nil
	})
	noErrors(t, s.goOfflineAgain(device))
	time.Sleep(offlineTimeout)
	for _, n := range nodes {
		awaitBody(t, n, "/api/cluster", "1 device is dead: "+device)
	}
	return s
}

// offlineTimeout is how long a device is offline before it is dead.
const offlineTimeout = 10 * time.Minute

// goOfflineAgain ends a first absence, which is no death, and begins a second absence.
func (s *sensor) goOfflineAgain(device string) error {
	time.Sleep(time.Second)
	return errors.Join(s.publish(device+"/status", "online", 1, false),
		s.publish(device+"/status", "offline", 1, false))
}

func deviceEvents(nodes ...*testNode) (count int) {
	for _, n := range nodes {
		events, _ := n.board.Events.After(0)
		for _, e := range events {
			if e.Kind == eventDevice {
				count++
			}
		}
	}
	return count
}

func TestDevices_aFailoverRepeatsNoEvent(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		sayOffline(t, nodes, "pump")
		await(t, "the leader first", func() bool {
			nodes = append(nodes[1:], nodes[0])
			return nodes[0].leadsFirst("mqtt")
		})
		nodes[0].stop()
		time.Sleep(20 * time.Second)
		if got := deviceEvents(nodes...); got != 1 {
			t.Errorf("%d events", got)
		}
		awaitBody(t, nodes[2], "/metrics", "edged_devices_dead 1")
		for id, want := range map[string]int{"pump": 200, "absent": 400} {
			if status, _, body := ask(t, nodes[1], "DELETE", "/devices?id="+id, ""); status != want {
				t.Errorf("forgetting %s: %d %s", id, status, body)
			}
		}
		awaitBody(t, nodes[2], "/devices", `"devices":[]`)
	})
}

func TestDevices_stayDeadAndKeepTheRules(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		s := sayOffline(t, []*testNode{n}, "pump")
		awaitBody(t, n, "/api/cluster", `"well":true,"sentence":"1 device`)
		const subscribe = "\x82\x1d\x00\x02\x00\x18$SYS/broker/devices/dead\x00"
		if _, err := s.nc.Write([]byte(subscribe)); err != nil {
			t.Fatal(err)
		}
		if got, err := s.answer(mqtt.PUBLISH); !strings.HasSuffix(string(got), alarmFor("pump")) {
			t.Errorf("the MQTT topic has %q, %v", got, err)
		}
		await(t, "a deleted message", func() bool {
			return errorOf(n.serve.Kafka().DeleteRecords(within(t), "mqtt", 0, 3)) == nil
		})
		awaitBody(t, n, "/topics/mqtt/keys", `"keys":[]`)
		n.stop()
		n = restartAlone(t, n.cfg.DataDir)[0]
		before := deviceEvents(n)
		time.Sleep(20 * time.Second)
		if got := deviceEvents(n); got != before {
			t.Errorf("%d events after a restart, %d before", got, before)
		}
		r := ruled{t: t, testNode: n}
		r.user("ann", "allow describe cluster kafka-cluster", "allow read topic mqtt")
		r.user("bob", "allow describe cluster kafka-cluster", "allow read topic mqtt", "deny read mqtt pump/#")
		r.user("eve", "allow describe cluster kafka-cluster")
		for user, want := range map[string]string{"ann": `"dead":true`, "bob": `"devices":[]`, "eve": `"devices":[]`} {
			awaitBody(t, n, "/devices", want, basicAuth(user, "secret")...)
			events, err := r.native(user).Admin().Events(within(t), wire.EventsRequest{Node: record.NoNode})
			_, _, page := ask(t, n, "GET", "/api/cluster", "", basicAuth(user, "secret")...)
			for _, text := range []string{fmt.Sprint(events), page} {
				if err != nil || strings.Contains(text, "pump/status") != (user == "ann") {
					t.Errorf("%s sees %s, %v", user, text, err)
				}
			}
			l, err := devices.List.Call(within(t), r.native(user).Admin(), devices.Request{})
			if err != nil || (len(l.Devices) == 1 && len(l.Devices[0].Values) == 1) != (user == "ann") {
				t.Errorf("%s sees %+v, %v", user, l, err)
			}
		}
		r.user("joe", "allow read mqtt $SYS/#", "allow read mqtt #", "deny read mqtt pump/#")
		nc, err := dialAt(n.mqtt.listeners[0].ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = nc.Close() }()
		s = &sensor{nc: nc, r: bufio.NewReader(nc)}
		if _, err := nc.Write([]byte("\x10\x1a\x00\x04MQTT\x04\xc2\x00\x00\x00\x01j\x00\x03joe\x00\x06secret" + subscribe)); err != nil {
			t.Fatal(err)
		}
		const onlyCount = `{"count":1,"names":[],"devices":[]}`
		if got, err := s.answer(mqtt.PUBLISH); !strings.HasSuffix(string(got), onlyCount) {
			t.Errorf("joe gets %q, %v", got, err)
		}
	})
}

func TestDevices_areSavedDuringAShortRun(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		n := startClusterWith(t, 1, func(_ *Config, o *Options) { o.FS = vfs.Default })[0]
		publishNumbers(t, n, "plant/temp", false, 0, 3)
		time.Sleep(5 * time.Minute)
		saved, err := os.ReadFile(filepath.Join(n.cfg.DataDir, "devices.json"))
		if !strings.Contains(string(saved), "plant/temp") {
			t.Errorf("after a power cut, the next start would read the whole log again: %v", err)
		}
	})
}
