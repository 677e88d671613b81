package wiring

import (
	"errors"
	"strings"
	"testing"
	"time"

	"edged/internal/rights"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/mqtt"
)

func (d *device) publishRetained(topic, payload string, qos byte) {
	d.t.Helper()
	p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, Payload: []byte(payload), QoS: qos, ID: uint16(qos),
		Retain: true}
	d.write(p.Append(nil, mqtt.V5))
	if qos > 0 && d.ack() >= byte(mqtt.NotAuthorized) {
		d.t.Fatalf("%s is refused", topic)
	}
}

// After the restart the node has only the retained copies of the messages, because retention has deleted their records.
func TestDiscovery_keepsTheRightsOfItsSender(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		n := nodes[0]
		r := ruled{t: t, testNode: n}
		r.user("freezer", "allow write mqtt flat1/#")
		r.user("plug", "allow write mqtt flat2/#")
		r.user("viewer", "allow read topic mqtt")
		freezer := connectDevice(t, n, "freezer", "freezer", "secret")
		plug := connectDevice(t, n, "plug", "plug", "secret")
		const foreign = `{"stat_t":"flat1/cold","dev":{"ids":["a"],"name":"Foreign"}}`
		plug.publishRetained("flat2/sensor/live/config", foreign, 0)
		plug.publishRetained("flat2/sensor/stored/config", foreign, 1)
		plug.publishRetained("flat2/sensor/own/config", `{"stat_t":"flat2/power","dev":{"ids":["b"],"name":"Own"}}`, 1)
		check := func() {
			t.Helper()
			freezer.publishRetained("flat1/cold", "-18", 1)
			plug.publishRetained("flat2/power", "5", 1)
			time.Sleep(time.Minute)
			_, _, body := ask(t, n, "GET", "/devices", "", basicAuth("viewer", "secret")...)
			if !strings.Contains(body, `"Own"`) || !strings.Contains(body, "flat1/cold") ||
				strings.Contains(body, "Foreign") {
				t.Errorf("the devices are %s", body)
			}
		}
		check()

		await(t, "deleted messages", func() bool {
			return errorOf(n.serve.Kafka().DeleteRecords(within(t), "mqtt", 0, -1)) == nil
		})
		n.stop()
		noErrors(t, n.dataDir().FS.Remove(n.dataDir().FS.PathJoin(n.cfg.DataDir, "devices.json")))
		n = restartAlone(t, n.cfg.DataDir)[0]
		freezer = connectDevice(t, n, "freezer", "freezer", "secret")
		plug = connectDevice(t, n, "plug", "plug", "secret")
		check()
	})
}

func TestPropose_failsForAUserWhoWasRemovedMeanwhile(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		noErrors(t, addUser(t, n, "ann", "secret"))
		ruled{t: t, testNode: n}.user("bob", "allow alter cluster kafka-cluster")
		policy := n.view.Picture().Policy()
		bob := rights.Who{Name: "bob", By: rights.Password, Key: policy.User("bob").Keys[0].Mark()}
		waiting := rights.WithRequester(within(t), bob, policy)

		noErrors(t, errorOf(n.proposer.Propose(within(t), &metadata.RemoveUser{Name: "bob"})))
		eve := rights.User{Name: "eve", Admin: true, Keys: policy.User("bob").Keys}
		if _, err := n.proposer.Propose(waiting, &metadata.PutUser{User: eve}); !errors.Is(err, record.ErrForbidden) {
			t.Errorf("the request of a removed user gives %v", err)
		}
	})
}
