package wiring

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"edged/node/history/keys"
	"edged/node/mqtt/route"
)

const (
	freezerReading = "tele/freezer/SENSOR"
	freezerWill    = "tele/freezer/LWT"
	coldRule       = "tele/+/SENSOR=cold"
)

// restartWithMap restarts a node with other rules of mqtt-map.
func restartWithMap(t *testing.T, n *testNode, rules ...string) *testNode {
	t.Helper()
	n.stop()
	n = startNodeWith(t, n.cfg.DataDir, func(c *Config, _ *Options) { c.MQTTMap = rules }, 0)
	await(t, "a node that serves", n.serves)
	return n
}

// sendFor lets the freezer send every 5 seconds.
func sendFor(t *testing.T, n *testNode, span time.Duration) {
	t.Helper()
	s := &sensor{id: "freezer", qos: 1}
	await(t, "a connection", func() bool { return s.connect(n.mqtt.listeners[0].ln.Addr().String()) == nil })
	defer func() { _ = s.nc.Close() }()
	for end := time.Now().Add(span); time.Now().Before(end); time.Sleep(5 * time.Second) {
		noErrors(t, s.publish(freezerReading, `{"temperature":-18}`, 1, false))
	}
}

func watchFreezer(t *testing.T, n *testNode) {
	t.Helper()
	sendFor(t, n, time.Second)
	awaitBody(t, n, "/devices", freezerReading)
	expectAnswer(t, n, "PATCH /devices?id=freezer", `{"name":"Ice","expect_ms":10000}`, 200, "Ice")
}

func expectOneFreezer(t *testing.T, n *testNode, want string) {
	t.Helper()
	_, _, body := ask(t, n, "GET", "/devices", "")
	if strings.Count(body, `"id":`) != 1 || !strings.Contains(body, `"name":"Ice",`+want) {
		t.Fatalf("want one device with %s; got %s", want, body)
	}
}

func TestDevices_aChangeOfTheMapKeepsADeviceWhole(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		watchFreezer(t, n)
		for _, log := range []string{"cold", "colder", "mqtt", "cold"} {
			n = restartWithMap(t, n, "tele/#="+log)
			sendFor(t, n, 4*time.Minute)
			expectOneFreezer(t, n, `"topic":"`+log+`","dead":false`)
		}
		if got := deviceEvents(n); got != 0 {
			t.Errorf("a freezer that sends has %d events", got)
		}
		n = restartWithMap(t, n)
		time.Sleep(4 * time.Minute)
		expectOneFreezer(t, n, `"topic":"cold","dead":true`)
		n = restartWithMap(t, n)
		time.Sleep(4 * time.Minute)
		before := deviceEvents(n)
		sendFor(t, n, time.Minute)
		expectOneFreezer(t, n, `"topic":"mqtt","dead":false`)
		awaitBody(t, n, "/metrics", "edged_devices_dead 0")
		if got := deviceEvents(n) - before; before > 1 || got != 1 {
			t.Errorf("%d events for the death, and %d for the return", before, got)
		}
	})
}

func TestDevices_aNodeWithoutTheRuleFollowsTheDevice(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		watchFreezer(t, nodes[0])
		await(t, "the leader first", func() bool {
			nodes = append(nodes[1:], nodes[0])
			return nodes[0].leadsFirst("mqtt")
		})
		nodes[2] = restartWithMap(t, nodes[2], coldRule)
		sendFor(t, nodes[2], 4*time.Minute)
		for _, n := range nodes {
			expectOneFreezer(t, n, `"topic":"cold","dead":false`)
		}
		time.Sleep(time.Minute)
		for _, n := range nodes {
			awaitBody(t, n, "/metrics", "edged_devices_dead 1")
		}
		if got := deviceEvents(nodes...); got != 1 {
			t.Errorf("%d events", got)
		}
	})
}

func TestMQTTMap_onlyAChangeOfTheMapCostsASearch(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := restartWithMap(t, startCluster(t, 1)[0], "camera/#=cameras")
		camera := &sensor{id: "camera", qos: 1}
		noErrors(t, camera.connect(n.mqtt.listeners[0].ln.Addr().String()))
		noErrors(t, camera.publish("camera/motion", "1", 1, false), camera.nc.Close())
		sendFor(t, n, time.Minute)
		expectOthers := func(topic, filter, want string) {
			t.Helper()
			searched := n.ports.devices.OtherLogs(n.mqttLogTopics(), []string{topic}, keys.Filter(filter))
			_, header, _ := ask(t, n, "GET", "/topics/"+topic+"/keys?key="+url.QueryEscape(filter), "")
			if strings.Join(searched, ", ") != want || header.Get("Other-Topics") != want {
				t.Errorf("%s in %s: searches %v, and has the headers %v", filter, topic, searched, header)
			}
		}
		expectOthers("mqtt", "#", "")
		expectOthers("cameras", "#", "")
		for range 2 { // The second start knows of the move from its checkpoint.
			n = restartWithMap(t, n, "camera/#=cameras", coldRule)
			sendFor(t, n, time.Minute)
			expectOthers("cold", freezerReading, "mqtt")
			expectOthers("mqtt", "#", "cold")
			expectOthers("cameras", "#", "")
		}
	})
}

func TestMQTTMap_aReaderLearnsOnlyOfLogsThatItMayRead(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, _ := startFreezer(t)
		n.user("new", "allow describe cluster kafka-cluster", "allow read topic cold")
		n.user("old", "allow describe cluster kafka-cluster", "allow read topic mqtt")
		n.user("other", "allow read mqtt door", "allow read history *")
		n.testNode = restartWithMap(t, n.testNode, coldRule)
		n.must(n.connectAs("ann", "gateway").publish(freezerReading, `{"temperature":-19}`, 1, false))
		awaitBody(t, n.testNode, "/devices", `"key_topics":{"`+freezerWill+`":"mqtt"}`, basicAuth("ann", "secret")...)
		for user, secrets := range map[string][]string{"new": {"LWT", "mqtt"}, "old": {"SENSOR", "cold", "-19"}} {
			_, _, body := n.get(user+":secret", "/devices")
			for _, secret := range secrets {
				if strings.Contains(body, secret) || strings.Count(body, `"id":`) != 1 {
					t.Errorf("%s gets %s", user, body)
				}
			}
		}
		for user, want := range map[string]string{"ann": "mqtt", "tenant": "mqtt", "new": "", "other": ""} {
			search := route.Search{Filter: freezerReading, Except: []string{"cold"}}
			found, err := route.Elsewhere.Call(within(t), n.native(user).Admin(), search)
			if err != nil || (fmt.Sprint(found) == "[{mqtt false}]") != (want != "") || (want == "" && len(found) > 0) {
				t.Errorf("%s learns of %v, %v", user, found, err)
			}
			for _, path := range []string{"/records?format=csv&", "/records?", "/keys?", "/series?"} {
				_, header, body := n.get(user+":secret", "/topics/cold"+path+"key="+freezerReading)
				if got := header.Get("Other-Topics"); got != want || strings.Contains(body, "-18") {
					t.Errorf("%s gets %q and %s for %s", user, got, body, path)
				}
			}
		}
		owner := basicAuth("ann", "secret")
		if status, _, body := ask(t, n.testNode, "DELETE", "/devices?id=freezer", "", owner...); status != 200 {
			t.Fatalf("forgetting: %d %s", status, body)
		}
		awaitBody(t, n.testNode, "/devices", `"devices":[]`, owner...)
	})
}
