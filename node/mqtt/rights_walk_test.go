package mqtt_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"edged/client"
	"edged/internal/login"
	"edged/internal/rights"
	"edged/node/config"
	serving "edged/node/mqtt"
	"edged/node/router"
	"edged/node/wiring"
	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// deed is a thing that clients do, and what it needs.
type deed struct {
	kind    mqtt.Kind
	connect string // options of CONNECT
	packet  string // what follows it, if that is not CONNECT itself
	op      rights.Operation
	on      rights.Resource
}

// ownKinds are the packets of a client about what it has, and those of servers, by what it may get for one.
var ownKinds = map[mqtt.Kind][]string{
	mqtt.PUBACK: {"pong"}, mqtt.PUBREC: {"pubrel", "pong"}, mqtt.PUBREL: {"pubcomp"}, mqtt.PUBCOMP: {"pong"},
	mqtt.UNSUBSCRIBE: {"unsuback"}, mqtt.PINGREQ: {"pong"}, mqtt.DISCONNECT: {"closed"},
	mqtt.CONNACK: {"closed", "disconnect"}, mqtt.SUBACK: {"closed", "disconnect"}, mqtt.UNSUBACK: {"closed", "disconnect"},
	mqtt.PINGRESP: {"closed", "disconnect"}, mqtt.AUTH: {"closed", "disconnect"},
}

func deeds() []deed {
	message := func(name string) rights.Resource { return rights.Resource{Kind: rights.Message, Name: name} }
	log := rights.Resource{Kind: rights.Topic, Name: "log"}
	all := []deed{
		{mqtt.CONNECT, "will=home/x says=off", "", rights.Write, message("home/x")},
		{mqtt.CONNECT, "will=home/x says=off retain=1", "", rights.Write, message("home/x")},
		{mqtt.CONNECT, "will=$kafka/log/x says=off", "", rights.Write, log},
		{mqtt.CONNECT, "clean=no expiry=100 of=ann", "", rights.Read, message("home/#")}, // a session that ann has left
		{mqtt.SUBSCRIBE, "", "subscribe home/# qos=1", rights.Read, message("home/#")},
		{mqtt.SUBSCRIBE, "", "subscribe # qos=1", rights.Read, message("#")},
		{mqtt.SUBSCRIBE, "", "subscribe $SYS/# qos=1", rights.Read, message("$SYS/#")},
		{mqtt.SUBSCRIBE, "", "subscribe $share/g/home/# qos=1", rights.Read, message("home/#")},
		{mqtt.SUBSCRIBE, "", "subscribe $kafka/log/# qos=1", rights.Read, log},
		{mqtt.SUBSCRIBE, "", "subscribe $share/g/$kafka/log/# qos=1", rights.Read, log},
	}
	for _, qos := range []string{" qos=0", " qos=1", " qos=2", " qos=2 dup=1"} {
		for topic, on := range map[string]rights.Resource{
			"home/x": message("home/x"), "$SYS/broker/connection/b/state": message("$SYS/broker/connection/b/state"), "$kafka/log/x": log,
		} {
			all = append(all, deed{mqtt.PUBLISH, "", "publish " + topic + " v" + qos, rights.Write, on},
				deed{mqtt.PUBLISH, "clean=no expiry=100", "publish " + topic + " v retain=1" + qos, rights.Write, on})
		}
	}
	return all
}

// Whatever a client sends, and whatever it wants by that, is asked about, and nothing is done for one who may nothing. Each
// deed is tried by an admin as well, or it could fail for another reason.
func TestRights_everyPacketAsks(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	all := deeds()
	for _, version := range []string{"4", "5"} {
		for kind := mqtt.CONNECT; kind <= mqtt.AUTH; kind++ {
			if !slices.ContainsFunc(all, func(d deed) bool { return d.kind == kind }) && ownKinds[kind] == nil {
				t.Errorf("packets of type %d are not in this test", kind)
			}
			if kind != mqtt.CONNECT {
				g.first(kind, version)
			}
			if want := ownKinds[kind]; want != nil {
				g.own(kind, version, want)
			}
		}
		for _, d := range all {
			g.try(d, version)
		}
	}
	g.nothingOf("bob")
}

// Rights that are taken away while a client makes use of them are gone, also where that was looked at a moment before.
func TestRights_takenAwayMeanwhile(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	admins := g.policy.Load()
	for _, d := range []deed{
		{mqtt.CONNECT, "will=home/x says=off", "", rights.Write, rights.Resource{Kind: rights.Message, Name: "home/x"}},
		{mqtt.SUBSCRIBE, "", "subscribe home/#", rights.Read, rights.Resource{Kind: rights.Message, Name: "home/#"}},
		{mqtt.SUBSCRIBE, "", "subscribe $kafka/log/#", rights.Read, rights.Resource{Kind: rights.Topic, Name: "log"}},
	} {
		var once sync.Once
		g.policy.Store(admins)
		g.mu.Lock()
		g.then = func(q question) {
			if q == (question{d.op, d.on, true}) {
				once.Do(func() {
					g.policy.Store(&rights.Policy{
						Users: []rights.User{{Name: "ann", Keys: admins.Users[0].Keys}, {Name: "bob", Admin: true, Keys: admins.Users[0].Keys}},
						Rules: []rights.Rule{{User: "ann", Operation: rights.Read, Kind: rights.Message, Name: "home/open"}},
					})
					g.s.Recheck()
				})
			}
		}
		g.mu.Unlock()
		c, got := g.connect("ann", "user=ann password=secret "+d.connect)
		if d.packet != "" {
			words := strings.Fields(d.packet)
			c.says(t, "ann", words[0], words[1:]...)
			got = c.next()
		}
		if d.on.Name == "home/#" { // it is granted, and each message is checked
			bob := joined(t, g.addr, "bob", as("bob")...)
			bob.send(t, "home/x", "hidden")
			bob.send(t, "home/open", "shown")
			c.expect(t, "publish home/open shown qos=0")
		} else if got != "closed" && got != "connack session=0 code=5" {
			t.Errorf("%s %s: %s", d.connect, d.packet, got)
		}
		_ = c.nc.Close()
	}
}

// gate is a server before an open cluster. It has users of its own, and hears each question.
type gate struct {
	t    *testing.T
	n    *wiring.Node
	addr string
	s    *serving.Server
	stop func()

	policy atomic.Pointer[rights.Policy]

	mu    sync.Mutex
	asked []question
	then  func(question) // called after each
}

type question struct {
	op  rights.Operation
	on  rights.Resource
	may bool
}

func newGate(t *testing.T) *gate {
	t.Helper()
	g := &gate{t: t, n: startNodes(t, 1, func(c *config.Config) { c.MQTTAddr = config.Off })[0]}
	id, boot := g.startWitness()
	keys, err := login.NewKeys("secret")
	if err != nil {
		t.Fatal(err)
	}
	g.policy.Store(&rights.Policy{Users: []rights.User{{Name: "ann", Admin: true, Keys: keys}, {Name: "bob", Keys: keys}}})
	desk := login.New(g.policy.Load)
	desk.Asked = func(_ rights.Who, op rights.Operation, on rights.Resource, may bool) {
		g.mu.Lock()
		g.asked = append(g.asked, question{op, on, may})
		then := g.then
		g.mu.Unlock()
		if then != nil {
			then(question{op, on, may})
		}
	}
	native := g.n.Addrs().Native
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	cluster, err := router.New(router.Config{Self: native, Dial: dial, Append: g.n.Broker().Produce, Fetch: g.n.Broker().Fetch, Serve: func(near net.Conn) {
		far, err := dial(context.Background(), native)
		if err != nil {
			_ = near.Close()
			return
		}
		go func() { _, _ = io.Copy(near, far); _ = near.Close() }()
		_, _ = io.Copy(far, near)
		_ = far.Close()
	}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.Admin().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "log", Partitions: 1}); err != nil {
		t.Fatal(err)
	}
	g.s = serving.New(serving.Config{
		Cluster: cluster, Node: id, Boot: boot, Host: serving.PlainHost{},
		Trim: func(string, record.Offset) {}, Clock: time.Now, Desk: desk,
		Conns: 100, Bytes: 4 << 20, State: 4 << 20,
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for nc, err := ln.Accept(); err == nil; nc, err = ln.Accept() {
			accepting.Go(func() { g.s.Handle(nc) })
		}
	})
	g.stop = sync.OnceFunc(func() { _ = ln.Close(); g.s.Close(); accepting.Wait(); _ = cluster.Close() })
	t.Cleanup(g.stop)
	g.addr = ln.Addr().String()
	return g
}

// startWitness starts a node whose identity the gate's server takes. The cluster ends the connections of a server that is
// not a live node. A witness is one, and its own server stays idle.
func (g *gate) startWitness() (record.NodeID, record.BootID) {
	witness := startNodesWith(g.t, wiring.Options{}, 1, func(c *config.Config) {
		c.Role, c.MQTTAddr, c.BootstrapExpect, c.Join = "witness", config.Off, 0, []string{g.n.Addrs().Gossip}
	})[0]
	self := witness.Picture().Node(witness.Identity().Node)
	return self.ID, self.Boot
}

// connect connects a client, and returns what it gets for CONNECT.
func (g *gate) connect(id, words string) (*device, string) {
	g.t.Helper()
	nc, err := net.Dial("tcp", g.addr)
	if err != nil {
		g.t.Fatal(err)
	}
	d := &device{nc: nc, r: bufio.NewReader(nc)}
	g.mu.Lock()
	g.asked = nil
	g.mu.Unlock()
	d.says(g.t, id, "connect", strings.Fields(words)...)
	return d, d.next()
}

const signedIn = "connack session=0 code=0"

// try lets bob, who may nothing, and ann, who may all, do a thing.
func (g *gate) try(d deed, version string) {
	for _, user := range []string{"bob", "ann"} {
		what := user + " with version " + version + ": " + d.connect + " " + d.packet
		id, connect := user, " user="+user+" password=secret version="+version+" "+d.connect
		if strings.Contains(d.connect, "of=ann") {
			id = "kept"
			was, _ := g.connect(id, "clean=no expiry=100 version="+version+" user=ann password=secret")
			was.says(g.t, id, "subscribe", "home/#")
			was.next()
			_ = was.nc.Close()
		}
		c, got := g.connect(id, connect)
		if d.packet != "" {
			if got != signedIn && got != "connack session=1 code=0" {
				g.t.Errorf("%s: %s", what, got)
			}
			words := strings.Fields(d.packet)
			c.says(g.t, id, words[0], words[1:]...)
			c.says(g.t, id, "ping") // a publish with QoS 0 has no answer
			got = c.next()
		}
		refused := got == "closed" || strings.HasPrefix(got, "disconnect") || got == signedIn && id == "kept" ||
			strings.HasPrefix(got, "connack session=0 code=") && got != signedIn || strings.Contains(got, "code=135") || strings.HasSuffix(got, "135]") || strings.HasSuffix(got, "128]")
		// These have no answer that says no. nothingOf checks that they are dropped.
		dropped := d.kind == mqtt.PUBLISH && (version == "4" || strings.HasSuffix(d.packet, "qos=0")) || strings.Contains(d.connect, "will=")
		// Such a filter is granted. TestRights checks that it brings nothing.
		dropped = dropped || d.kind == mqtt.SUBSCRIBE && d.on.Kind == rights.Message && !strings.Contains(d.packet, "$share/")
		g.mu.Lock()
		asked := slices.Contains(g.asked, question{d.op, d.on, user == "ann"})
		if id == "kept" && user == "bob" { // only an admin takes another user's session
			asked = slices.Contains(g.asked, question{rights.Alter, rights.TheCluster, false})
		}
		g.mu.Unlock()
		if !asked {
			g.t.Errorf("%s: nobody is asked whether this may be: %s", what, got)
		}
		if refused != (user == "bob" && !dropped) {
			g.t.Errorf("%s: %s", what, got)
		}
		_ = c.nc.Close()
	}
}

// first sends a packet before CONNECT.
func (g *gate) first(kind mqtt.Kind, version string) {
	c, got := g.connect("stranger", "version="+version)
	if !strings.HasPrefix(got, "connack session=0 code=") || got == signedIn {
		g.t.Fatalf("a stranger gets %s", got)
	}
	if got := c.next(); got != "closed" {
		g.t.Errorf("a stranger gets %s", got)
	}
	_ = c.nc.Close()
	nc, err := net.Dial("tcp", g.addr)
	if err != nil {
		g.t.Fatal(err)
	}
	defer nc.Close()
	c = &device{nc: nc, r: bufio.NewReader(nc), version: c.version}
	if _, err := nc.Write(packetOf(kind, c.version)); err != nil {
		g.t.Fatal(err)
	}
	if got := c.next(); got != "closed" && (!strings.HasPrefix(got, "connack session=0 code=") || got == signedIn) {
		g.t.Errorf("packet type %d of a stranger: %s", kind, got)
	}
}

// own sends a packet for which nobody has to be asked.
func (g *gate) own(kind mqtt.Kind, version string, want []string) {
	c, got := g.connect("bob", "user=bob password=secret version="+version)
	if got != signedIn {
		g.t.Fatalf("bob: %s", got)
	}
	defer c.nc.Close()
	if _, err := c.nc.Write(append(packetOf(kind, c.version), c.packet("bob", "ping", nil)...)); err != nil {
		g.t.Fatal(err)
	}
	if got, _, _ := strings.Cut(c.next(), " "); !slices.Contains(want, got) {
		g.t.Errorf("packet type %d: %s, want %v", kind, got, want)
	}
}

// packetOf makes a packet of any type, with a topic where it has one.
func packetOf(kind mqtt.Kind, version byte) []byte {
	if kind == mqtt.SUBSCRIBE || kind == mqtt.UNSUBSCRIBE {
		return (&device{version: version}).packet("", map[mqtt.Kind]string{mqtt.SUBSCRIBE: "subscribe", mqtt.UNSUBSCRIBE: "unsubscribe"}[kind], []string{"home/x"})
	}
	p := mqtt.Packet{Kind: kind, ID: 1, Topic: "home/x", Codes: []mqtt.Code{0}}
	return p.Append(nil, version)
}

// nothingOf fails the test for a message of a client in the log.
func (g *gate) nothingOf(name string) {
	g.stop() // which waits for what is under way
	cl, err := client.New(client.Config{Nodes: []string{g.n.Addrs().Native}})
	if err != nil {
		g.t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	for _, topic := range []string{"mqtt", "log"} {
		resp, err := cl.Fetch(g.t.Context(), record.TopicPartition{Topic: topic}, 0, 1<<20, 0)
		if err != nil || !bytes.Contains(resp.Batches, []byte("client=ann")) {
			g.t.Errorf("%s has nothing of ann: %v", topic, err)
		}
		if bytes.Contains(resp.Batches, []byte("client="+name)) {
			g.t.Errorf("%s has something of %s", topic, name)
		}
	}
}

// Those who connect and say nothing do not keep users out: one makes room, long before all of them are ended.
func TestRights_silentClientsMakeRoom(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	first, got := g.connect("first", "user=ann password=secret")
	if got != signedIn {
		t.Fatal(got)
	}
	for tries := 1; !g.makesRoom(); tries++ { // on a slow machine the time of the silent ones may be over first
		if tries == 3 {
			t.Fatal("a user gets in only when the silent clients are ended for their silence")
		}
	}
	first.says(t, "first", "ping")
	if got := first.next(); got != "pong" {
		t.Errorf("who was there before gets %s", got)
	}
}

// makesRoom fills the server with silent connections, and reports whether a user gets in while most of them are still there.
func (g *gate) makesRoom() bool {
	const room, more = 99 + 25, 10 // the limit, and the lobby above it
	var silent []net.Conn
	for range room + more {
		nc, err := net.Dial("tcp", g.addr)
		if err != nil {
			g.t.Fatal(err)
		}
		defer nc.Close()
		silent = append(silent, nc)
	}
	ended := func() (n int) {
		for _, nc := range silent {
			_ = nc.SetReadDeadline(time.Now().Add(time.Millisecond))
			if _, err := nc.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				n++
			}
		}
		return n
	}
	for ended() < more { // there is no room for them
	}
	for got := ""; got != signedIn; {
		var c *device
		c, got = g.connect("second", "user=ann password=secret")
		_ = c.nc.Close()
	}
	return ended() < more+room/2
}
