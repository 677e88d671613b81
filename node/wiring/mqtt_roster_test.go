package wiring

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"edged/node/cluster/census"
	"edged/node/mqtt"
	"edged/node/mqtt/roster"
	"edged/test/kit/testrun"
	"edged/transport/rpc"
	"edged/transport/wire"
)

func readClients(t *testing.T, n *testNode, query string, header ...string) (l roster.Listing) {
	t.Helper()
	status, _, body := ask(t, n, "GET", "/api/clients"+query, "", header...)
	if status != http.StatusOK {
		t.Fatalf("%d %s", status, body)
	}
	noErrors(t, json.Unmarshal([]byte(body), &l))
	return l
}

// missingNodes returns the sentences about the nodes that a listing lacks.
func missingNodes(l roster.Listing) (text string) {
	for _, node := range l.Nodes {
		text += node.Missing
	}
	return text
}

func TestClients_areListedAcrossTheCluster(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, func(c *Config, _ *Options) { c.MQTTAddr = "127.0.0.1:0" })
		storedSession(t, nodes[1], "sleeper", lampTopic).leave(t)
		began := time.Now().Truncate(time.Millisecond)
		storedSession(t, nodes[2], "Tür", "door/#")
		unnamed := connectDevice(t, nodes[1], "").subscribe()
		for range 3 {
			unnamed.send(1, "on")
			unnamed.expect("on")
		}
		pause(t, time.Minute) // The sessions are stored by then.

		stateEnd := func() string {
			return fmt.Sprint(nodes[0].ports.router.Client.Offsets(within(t), mqtt.StateTopic, 0, wire.AtEnd))
		}
		before := stateEnd()
		l := readClients(t, nodes[0], "")
		if len(l.Clients) != 2 || l.Connected != 2 || len(l.Sessions) != 1 || l.Away != 1 || missingNodes(l) != "" {
			t.Fatalf("%+v", l)
		}
		for i, want := range []string{"false 3.1.1 [door/#] false", "true 5.0 [lamp] false"} {
			c := l.Clients[i]
			expectText(t, c.ID, fmt.Sprint(c.Unnamed, " ", c.Protocol, " ", c.Filters, c.TLS), want)
			if c.Node != nodes[2-i].view.Self() || c.NodeName == "" || c.Address == "" || c.Since.Before(began) {
				t.Errorf("%+v", c)
			}
		}
		if s := l.Sessions[0]; s.ID != "sleeper" || s.Waiting == nil || *s.Waiting != 3 || s.Since.IsZero() {
			t.Errorf("%+v", s)
		}
		if text := l.Nodes[0].Listeners[0]; !strings.Contains(text, "Only its own machine can connect") {
			t.Error(text)
		}
		for query, want := range map[string]string{
			"?search=T%C3%9CR": "1 of 1, 0", "?search=LAMP": "1 of 1, 1", "?search=none": "0 of 0, 0",
			"?limit=1": "1 of 2, 1",
		} {
			l := readClients(t, nodes[0], query)
			expectText(t, query, fmt.Sprintf("%d of %d, %d", len(l.Clients), l.Connected, l.Away), want)
		}
		expectText(t, "the end of the state log", stateEnd(), before)

		nodes[2].stop()
		await(t, "the node is away", func() bool { return len(nodes[0].view.Up()) == 2 })
		asked := time.Now()
		l = readClients(t, nodes[0], "")
		isNamed := strings.Contains(missingNodes(l), "is away")
		if len(l.Clients) != 1 || !isNamed || time.Since(asked) >= census.Timeout {
			t.Errorf("after %v: %+v", time.Since(asked), l)
		}
	})
}

func TestClients_nameTheNodesThatCannotTell(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "changes the calls of running nodes without a lock")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		pause(t, time.Minute) // No call is under way while the tables change.
		delete(nodes[1].calls, rpc.Roster)
		hang := func(ctx context.Context, _ roster.Query) (roster.Report, error) {
			<-ctx.Done()
			return roster.Report{}, ctx.Err()
		}
		nodes[2].calls[rpc.Roster] = rpc.Call[roster.Query, roster.Report](rpc.Roster).Handle(hang)
		asked := time.Now()
		missing := missingNodes(readClients(t, nodes[0], ""))
		namesBoth := strings.Count(missing, "does not answer") == 2
		if !namesBoth || time.Since(asked) > census.Timeout+census.Timeout/10 {
			t.Errorf("after %v: %s", time.Since(asked), missing)
		}
	})
}

func TestClients_needRightsAndAddressesNeedMore(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, func(c *Config, _ *Options) { c.MQTTAddr = "127.0.0.1:0" })
		n.user("etl", "allow all topic *")
		n.user("viewer", "allow read topic "+mqtt.StateTopic)
		n.connectAs("ann", "gateway")
		if status, _, body := n.get("etl:secret", "/api/clients"); status != http.StatusForbidden {
			t.Errorf("%d %s", status, body)
		}
		_, err := roster.List.Call(within(t), n.native("etl").Admin(), roster.Request{})
		refusedWith(t, "the list of clients", err, "read __mqtt")

		client := readClients(t, n.testNode, "", "Authorization", "Bearer ann:secret").Clients[0]
		if client.User != "ann" || client.Address == "" {
			t.Fatalf("%+v", client)
		}
		for user, want := range map[string]int64{"ann": 1, "viewer": 0} {
			l, err := roster.List.Call(within(t), n.native(user).Admin(), roster.Request{Search: client.Address})
			if err != nil || l.Connected != want {
				t.Errorf("%s finds %d clients by address: %v", user, l.Connected, err)
			}
		}
		_, _, body := n.get("viewer:secret", "/api/clients")
		hasAddress := strings.Contains(body, "127.0.0.1") || strings.Contains(body, `"address"`)
		if !strings.Contains(body, "gateway") || hasAddress {
			t.Error(body)
		}
		for _, query := range []string{"limit=-1", "search=" + strings.Repeat("x", roster.MaxSearch+1)} {
			if status, _, body := n.get("ann:secret", "/api/clients?"+query); status != http.StatusBadRequest {
				t.Errorf("%d %s", status, body)
			}
		}
	})
}

func TestClients_sayWhoUsesTLS(t *testing.T) {
	t.Parallel()
	own, _ := fleetKeys(t)
	n := startListeners(t, func(*Config) {}, "cert="+own.Cert+" key="+own.Key)
	noErrors(t, errorOf(visitor{tls: &tls.Config{RootCAs: plainTLS(t, own).RootCAs}}.connect(t, n, 0)))
	l := readClients(t, n, "")
	if len(l.Clients) != 1 || !l.Clients[0].TLS || !strings.Contains(l.Nodes[0].Listeners[0], "demands TLS.") {
		t.Errorf("%+v", l)
	}
}
