package mqtt_test

import (
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/internal/login"
	"edged/node/config"
	"edged/node/wiring"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// guarded is a node with the admin ann. All passwords are "secret".
type guarded struct {
	*wiring.Node
	t    *testing.T
	addr string
}

func startGuarded(t *testing.T, change ...func(*config.Config)) guarded {
	n := startNodes(t, 1, change...)[0]
	g := guarded{n, t, n.Addrs().MQTT}
	joined(t, g.addr, "first").leave(t) // the node is ready
	g.addUser("ann")
	return g
}

// addUser adds a user with rules such as "read cmd/#".
func (g guarded) addUser(name string, rules ...string) {
	g.t.Helper()
	must(g.t, g.Broker().PutUser(g.t.Context(), wire.PutUserRequest{Name: name, New: true, Keys: keysOf(g.t, "secret")}))
	if len(rules) > 0 {
		must(g.t, g.Broker().ChangeRules(g.t.Context(), wire.ChangeRulesRequest{Add: rulesOf(name, rules...)}))
	}
}

func keysOf(t *testing.T, password string) (out []wire.UserKey) {
	keys, err := login.NewKeys(password)
	must(t, err)
	for _, k := range keys {
		out = append(out, wire.UserKey{Mechanism: int16(k.Mechanism), Iterations: k.Iterations, Salt: k.Salt, Stored: k.Stored, Server: k.Server})
	}
	return out
}

func rulesOf(user string, texts ...string) (out []wire.Rule) {
	for _, text := range texts {
		op, name, _ := strings.Cut(text, " ")
		out = append(out, wire.Rule{User: user, Access: wire.Allow, Operation: op, Kind: "mqtt", Name: name})
	}
	return out
}

func (g guarded) revoke(user string, rules ...string) {
	g.t.Helper()
	must(g.t, g.Broker().ChangeRules(g.t.Context(), wire.ChangeRulesRequest{Remove: rulesOf(user, rules...)}))
}

// as returns the words of a CONNECT.
func as(user string, more ...string) []string { return append(more, "user="+user, "password=secret") }

// waitsFor waits until the node's problems have a text.
func (g guarded) waitsFor(parts ...string) {
	g.t.Helper()
	eventually(g.t, fmt.Sprintf("a problem with %q", parts), func() bool {
		d, err := g.Broker().DescribeNode(g.t.Context(), record.NoNode)
		return err == nil && slices.ContainsFunc(d.Problems, func(p string) bool {
			return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(p, part) })
		})
	})
}

func TestLostRight_dropsOnlyWhatItCovered(t *testing.T) {
	g := startGuarded(t)
	g.addUser("valve", "read cmd/#", "read news/#")
	admin, clients := joined(t, g.addr, "admin", as("ann")...), map[string]*device{}
	for _, id := range []string{"away", "online"} {
		clients[id] = joined(t, g.addr, id, as("valve", "clean=no")...)
		clients[id].says(t, "", "subscribe", "cmd/1", "news/#", "$share/"+id+"/news/#", "qos=1")
		clients[id].expect(t, "suback id=1 codes=[1 1 1]")
	}
	clients["away"].leave(t)
	g.revoke("valve", "read news/#")
	eventually(t, "the connected client loses its subscriptions", func() bool {
		events, err := g.Broker().Events(t.Context(), wire.EventsRequest{Node: record.NoNode})
		return err == nil && slices.ContainsFunc(events, func(e wire.NodeEvent) bool { return strings.Contains(e.Text, "may no longer read") })
	})
	admin.send(t, "news/1", "forbidden")
	admin.send(t, "cmd/1", "open")
	for _, d := range []*device{clients["online"], resumed(t, g.addr, "away", as("valve")...)} {
		d.receives(t, "open")
		d.says(t, "", "ping")
		d.expect(t, "pong")
	}
}

func TestRemovedUser_leavesNoWillAndHoldsNoClientID(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	g := startGuarded(t)
	g.addUser("gone", "write state/#", "read cmd/#")
	g.addUser("stays", "write state/#", "read cmd/#")
	g.addUser("changed", "write state/#", "read cmd/#")
	watch := joined(t, g.addr, "watch", as("ann")...)
	watch.says(t, "", "subscribe", "state/#", "qos=1")
	watch.expect(t, "suback id=1 codes=[1]")
	devices, otherKeys := map[string]*device{}, keysOf(t, "other")
	for i, user := range []string{"gone", "changed", "stays"} {
		d := joined(t, g.addr, user, as(user, "version=5", "expiry=60", "will=state/x", "says="+user, fmt.Sprint("delay=", 2+i/2*2))...)
		d.says(t, "", "subscribe", "cmd/#")
		d.expect(t, "suback id=1 codes=[0 0]")
		devices[user] = d
	}
	devices["gone"].vanish(t, "gone") // the delay of a will runs from here, so no setup may follow
	must(t, g.Broker().RemoveUser(t.Context(), wire.RemoveUserRequest{Name: "gone"}))
	devices["changed"].vanish(t, "changed")
	must(t, g.Broker().PutUser(t.Context(), wire.PutUserRequest{Name: "changed", Keys: otherKeys}))
	devices["stays"].vanish(t, "stays")
	watch.receives(t, "stays")
	joined(t, g.addr, "gone", as("stays", "clean=no")...) // without the other's session
}

func TestPasswordFile_reloadEndsTheConnectionsOfWhoIsGone(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "passwords")
	write := func(users ...string) {
		var text string
		for _, user := range users {
			name, password, _ := strings.Cut(user, ":")
			sum := sha512.Sum512([]byte(password + "saltsaltsalt"))
			text += fmt.Sprintf("%s:$6$%s$%s\n", name, base64.StdEncoding.EncodeToString([]byte("saltsaltsalt")), base64.StdEncoding.EncodeToString(sum[:]))
		}
		must(t, os.WriteFile(file, []byte(text), 0o600))
	}
	write("stays:secret", "removed:secret", "changed:secret")
	n := startNodes(t, 1, func(c *config.Config) { c.MQTTUsers = file })[0]
	addr := n.Addrs().MQTT
	stays := joined(t, addr, "stays", as("stays")...)
	stays.says(t, "", "subscribe", "#", "qos=1")
	stays.expect(t, "suback id=1 codes=[1]")
	others := []*device{joined(t, addr, "a", as("removed", "will=w", "says=off")...), joined(t, addr, "b", as("changed")...)}
	thief := dialled(t, addr)
	thief.says(t, "stays", "connect", as("removed")...)
	thief.expect(t, "connack session=0 code=5")
	write("stays:secret", "changed:other")
	must(t, n.Reload(n.Config(), nil))
	for _, d := range others {
		d.expect(t, "closed")
	}
	joined(t, addr, "a", as("stays")...).send(t, "w", "next") // it follows the will, if there is one
	stays.receives(t, "next")
}

func TestQuota_countsAllBytesOfAPublish(t *testing.T) {
	t.Parallel()
	g := startGuarded(t)
	g.addUser("plc", "write #")
	must(t, g.Broker().PutQuota(t.Context(), wire.PutQuotaRequest{Quota: wire.Quota{User: "plc", Write: 50_000}}))
	d, began := joined(t, g.addr, "plc", as("plc", "version=5")...), time.Now()
	p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "t", QoS: 1, ID: 1, Properties: mqtt.Properties{{ID: mqtt.UserProperty, Name: "k", Text: strings.Repeat("x", 25_000)}}}
	for range 4 { // a second's worth is free
		_, err := d.nc.Write(p.Append(nil, mqtt.V5))
		must(t, err)
		d.expect(t, "puback id=1")
	}
	if took := time.Since(began); took < 900*time.Millisecond {
		t.Errorf("100 kB took %v", took)
	}
}

// One user takes all it can of something that clients share. Another still gets its part, and the node says who has the rest.
func TestShares_leaveRoomForOthers(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	quota := fmt.Sprint(mqtt.Quota)
	connect := func(t *testing.T, addr, id string, words ...string) (*device, bool) {
		d := dialled(t, addr)
		d.says(t, id, "connect", append(words, "version=5")...)
		return d, d.next() == "connack session=0 code=0"
	}
	for _, c := range []struct {
		limit string
		take  func(t *testing.T, addr, user string, d *device, i int) bool
	}{
		{"MQTT sessions", func(t *testing.T, addr, user string, _ *device, i int) bool {
			d, ok := connect(t, addr, fmt.Sprint(user, i, strings.Repeat("x", 200)), as(user, "expiry=600")...)
			if ok {
				subscribeToMuch(t, d)
			}
			must(t, d.nc.Close())
			return ok
		}},
		{"MQTT sessions", func(t *testing.T, addr, user string, _ *device, i int) bool {
			_, ok := connect(t, addr, fmt.Sprint(user, i), as(user, "will=w", "says="+strings.Repeat("x", 60_000))...)
			return ok
		}},
		{"retained MQTT messages", func(t *testing.T, _, user string, d *device, i int) bool {
			topic := fmt.Sprint(user, "/", i)
			d.says(t, "", "publish", topic, strings.Repeat("x", 10_000), "retain=1", "qos=1")
			d.expect(t, "puback id=1")
			d.says(t, "", "subscribe", topic)
			d.next() // SUBACK
			return strings.HasSuffix(d.next(), " retain")
		}},
		{"MQTT subscriptions", func(t *testing.T, _, user string, d *device, i int) bool {
			d.says(t, "", "subscribe", fmt.Sprint(user, "/", i, "/+", strings.Repeat("/", 59)))
			return !strings.Contains(d.next(), quota)
		}},
	} {
		t.Run(c.limit, func(t *testing.T) {
			g := startGuarded(t, small, func(c *config.Config) { c.MQTTMaxRetainedBytes = "200KiB" })
			g.addUser("greedy", "write #", "read #")
			greedy, other := joined(t, g.addr, "g", as("greedy", "version=5")...), joined(t, g.addr, "o", as("ann", "version=5")...)
			for i := 0; c.take(t, g.addr, "greedy", greedy, i); i++ {
				if i > 2000 {
					t.Fatal("there is no limit")
				}
			}
			if !c.take(t, g.addr, "ann", other, 0) {
				t.Error("another user gets nothing")
			}
			g.waitsFor(c.limit, `"greedy"`)
		})
	}
}

// Subscribers that read nothing hold a bounded part of the output, and another user gets its large messages meanwhile.
func TestStalledSubscribers_doNotStopLargeMessagesOfOthers(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	g := startGuarded(t, small)
	g.addUser("stalled", "read #")
	for i := range 12 {
		d := joined(t, g.addr, fmt.Sprint("stalled", i), as("stalled")...)
		d.says(t, "", "subscribe", "big")
		d.expect(t, "suback id=1 codes=[0]")
	}
	pub, sub := joined(t, g.addr, "pub", as("ann")...), joined(t, g.addr, "sub", as("ann")...)
	sub.says(t, "", "subscribe", "big", "qos=1")
	sub.expect(t, "suback id=1 codes=[1]")
	for i := range 30 { // more than the sockets hold
		pub.send(t, "big", fmt.Sprint(i, strings.Repeat("x", 400_000)))
		if got := sub.receive(t); !strings.HasPrefix(got, fmt.Sprint(i, "x")) {
			t.Fatalf("message %d is %.20s", i, got)
		}
	}
	g.waitsFor("unsent MQTT messages", `"stalled"`)
}

func TestOwnLimit_isAProblemOfTheNode(t *testing.T) {
	g := startGuarded(t)
	d := joined(t, g.addr, "camera", as("ann")...)
	_, err := d.nc.Write([]byte("\x30\xff\xff\xff\x7f"))
	must(t, err)
	d.expect(t, "closed")
	g.waitsFor(`"camera"`, "a packet of")
}
