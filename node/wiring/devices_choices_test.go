package wiring

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func expectAnswer(t *testing.T, n *testNode, request, body string, status int, want string, header ...string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	if got, _, text := ask(t, n, method, path, body, header...); got != status || !strings.Contains(text, want) {
		t.Errorf("%s %s: %d %s, want %d with %s", request, body, got, text, status, want)
	}
}

func TestDeviceChoices_holdOnEveryNodeAndAfterAFailover(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		sayOffline(t, nodes, "pump")
		for _, n := range nodes {
			name := "Well of " + n.cfg.NodeName
			expectAnswer(t, n, "PATCH /devices?id=pump", `{"name":" `+name+` "}`, 200, `"name":"`+name+`"`)
			expectAnswer(t, n, "GET /api/cluster", "", 200, "1 device is dead: "+name+".")
		}
		expectAnswer(t, nodes[0], "PATCH /devices?id=pump", `{"name":"Well","room":"Yard"}`, 200, "Yard")
		await(t, "the leader first", func() bool {
			nodes = append(nodes[1:], nodes[0])
			return nodes[0].leadsFirst("mqtt")
		})
		nodes[0].stop()
		for _, n := range nodes[1:] {
			awaitBody(t, n, "/api/cluster", "1 device is dead: Well.")
			awaitBody(t, n, "/devices", `"complete":true`)
		}
		expectAnswer(t, nodes[1], "PATCH /devices?id=pump", `{"never_alarm":true}`, 200, `"room":"Yard"`)
		expectAnswer(t, nodes[1], "GET /metrics", "", 200, "edged_devices_dead 0")
		expectAnswer(t, nodes[2], "DELETE /devices?id=pump", "", 200, "forgotten")
		awaitBody(t, nodes[1], "/devices", `"devices":[]`)
	})
}

func TestDeviceChoices_needTheRightAndAreAudited(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const patch = "PATCH /devices?id=pump"
		n := startCluster(t, 1)[0]
		sayOffline(t, []*testNode{n}, "pump")
		expectAnswer(t, n, "PATCH /devices?id=pmup", `{"pinned":true}`, 400, "no device has the id")
		expectAnswer(t, n, patch, `{"main":[{"key":"pump/status","field":"rpm"}]}`, 400, "has no value")
		expectAnswer(t, n, patch, strings.Repeat(" ", 17<<10), 413, "may take")
		expectAnswer(t, n, patch, `{"pinned":true}`, 403, "http-origin", "Origin", "https://other.example")
		if stored := n.chosenDevices(); len(stored) > 0 {
			t.Errorf("refused requests have stored choices for %v", stored)
		}
		expectAnswer(t, n, patch, `{"room":"Yard"}`, 200, "Yard")
		n.stop()
		n = restartAlone(t, n.cfg.DataDir)[0]
		awaitBody(t, n, "/devices", `"room":"Yard"`)

		r := ruled{t: t, testNode: n}
		r.user("ann", "allow alter cluster kafka-cluster", "allow read topic mqtt")
		r.user("bob", "allow describe cluster kafka-cluster", "allow read topic mqtt")
		awaitBody(t, n, "/devices", `"may_change":true`, basicAuth("ann", "secret")...)
		awaitBody(t, n, "/devices", `"may_change":false`, basicAuth("bob", "secret")...)
		expectAnswer(t, n, patch, `{"pinned":true}`, 403, "", basicAuth("bob", "secret")...)
		expectAnswer(t, n, patch, `{"pinned":true}`, 200, `"pinned":true`, basicAuth("ann", "secret")...)
		await(t, "an audit line that names the user", func() bool {
			events, _ := n.board.Events.After(0)
			var texts []string
			for _, e := range events {
				texts = append(texts, e.Text)
			}
			return slices.ContainsFunc(texts, func(text string) bool {
				return strings.HasPrefix(text, `user "ann"`) && strings.HasSuffix(text, `device "pump": pinned true`)
			})
		})
	})
}

func TestDeviceChoices_ofAFormerIDCountAndCanBeUndone(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		s := &sensor{id: "inverter", qos: 1}
		await(t, "a stored message", func() bool {
			return s.connect(n.mqtt.listeners[0].ln.Addr().String()) == nil && s.publish("east", "1", 1, false) == nil
		})
		noErrors(t, s.publish("west", "2", 1, false))
		awaitBody(t, n, "/devices", `"id":"west"`)
		expectAnswer(t, n, "PATCH /devices?id=west", `{"name":"Roof","pinned":true}`, 200, "Roof")
		for _, side := range []string{"east", "west"} {
			config := `{"stat_t":"` + side + `","dev":{"ids":"i","name":"Inverter"}}`
			noErrors(t, s.publish("homeassistant/sensor/"+side+"/config", config, 1, false))
		}
		awaitBody(t, n, "/devices", `"id":"east","name":"Roof"`)
		if _, _, body := ask(t, n, "GET", "/devices", ""); strings.Contains(body, `"id":"west"`) {
			t.Errorf("the former id is listed: %s", body)
		}
		expectAnswer(t, n, "PATCH /devices?id=east", `{"name":""}`, 200, `"pinned":true`)
		expectAnswer(t, n, "GET /devices", "", 200, `"id":"east","name":"Inverter"`)
		expectAnswer(t, n, "DELETE /devices?id=east", "", 200, "forgotten")
		if left := n.chosenDevices(); len(left) > 0 {
			t.Errorf("choices are left for %v", left)
		}
	})
}

func TestDeviceChoices_missAMessageWithoutALogTopic(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		sayOffline(t, []*testNode{n}, "pump")
		expectAnswer(t, n, "PATCH /devices?id=pump", `{"expect_ms":1000}`, 200, "")
		noErrors(t, n.ports.router.Admin().DeleteTopic(within(t), "mqtt"))
		awaitBody(t, n, "/devices", `"not_heard":true`)
		time.Sleep(3 * time.Minute) // Devices get this time to connect.
		awaitBody(t, n, "/api/cluster", "1 device is dead: pump")
		if n.view.Picture().Topic("mqtt") != nil {
			t.Error("the log topic exists again")
		}
		expectAnswer(t, n, "DELETE /devices?id=pump", "", 200, "forgotten")
		awaitBody(t, n, "/metrics", "edged_devices_dead 0")
	})
}
