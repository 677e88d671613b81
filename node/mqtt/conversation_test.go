package mqtt_test

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/websocket"

	"edged/client"
	"edged/node/config"
	serving "edged/node/mqtt"
	"edged/node/wiring"
	"edged/record"
	"edged/test/kit/leak"
	"edged/test/kit/steady"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
)

func TestMain(m *testing.M) { leak.Main(m) }

// TestConversations plays the conversations of testdata against a cluster of three nodes. Lines that begin with > are
// what clients do, the lines below are the packets that clients get after it, for each client in this order. Packets that
// are joined by & come in any order.
//
//	> a@2 connect …    client a connects with the third node
//	> a subscribe plant/# qos=1
func TestConversations(t *testing.T) {
	nodes := startNodes(t, 3)
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no conversations", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			play(t, nodes, file, string(text))
		})
	}
}

// A WebSocket takes the same packets. Pages of other sites stay out, and so do clients without the password.
func TestWebSocketAndPasswords(t *testing.T) {
	file := filepath.Join(t.TempDir(), "passwords")
	line := "old:$6$9tYZtR5q/ro09F/m$L3HsWHZbyZpZjEEAOH7Zulgc5v/mqN7dR4NMTPEtU+OBsayQC4M0MtuQgM/TBY53KLAaAeGrwEdXY8wdgF6K2Q==\n"
	if err := os.WriteFile(file, []byte(line), 0o600); err != nil {
		t.Fatal(err)
	}
	addr := startNodes(t, 1, func(c *config.Config) { c.MQTTUsers, c.HTTPOrigins = file, []string{"https://panel.example"} })[0].Addrs().MQTT
	for _, c := range []struct {
		origin, protocol string
		want             bool
	}{{"http://127.0.0.1", "mqtt", true}, {"https://panel.example", "mqtt", true}, {"https://evil.example", "mqtt", false}, {"http://127.0.0.1", "chat", false}} {
		ws, err := websocket.Dial("ws://"+addr+"/mqtt", c.protocol, c.origin)
		if (err == nil) != c.want {
			t.Errorf("a page of %s with protocol %s: %v", c.origin, c.protocol, err)
		}
		if err != nil {
			continue
		}
		ws.PayloadType = websocket.BinaryFrame
		connect := "\x10\x17" + str("MQTT") + "\x04\xc2\x00\x00" + str("") + str("old") + str("alt")
		connect = connect[:1] + string(rune(len(connect)-2)) + connect[2:]
		answer := make([]byte, 4)
		if _, err := ws.Write([]byte(connect)); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(ws, answer); err != nil || string(answer) != "\x20\x02\x00\x00" {
			t.Errorf("CONNACK is % x, error %v", answer, err)
		}
		_ = ws.Close()
	}
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	d := &device{nc: nc, r: bufio.NewReader(nc)}
	defer nc.Close()
	if _, err := nc.Write(d.packet("x", "connect", nil)); err != nil {
		t.Fatal(err)
	}
	if got := d.next(); got != "connack session=0 code=5" {
		t.Errorf("without a password: %s", got)
	}
}

// connected returns a client that stays connected until the end of the test.
func connected(t *testing.T, n *wiring.Node, name string, words ...string) *device {
	t.Helper()
	nc, err := net.Dial("tcp", n.Addrs().MQTT)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	d := &device{nc: nc, r: bufio.NewReader(nc)}
	d.says(t, name, "connect", words...)
	if got := d.next(); got != "connack session=0 code=0" {
		t.Fatal(got)
	}
	return d
}

// A client that connects to another node before its old connection is known to be lost gets its old will out of the way
// first: what it publishes then is the last word.
func TestOldWillComesFirst(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	dial := func(at int, name string, words ...string) *device { return connected(t, nodes[at], name, words...) }
	watch := dial(2, "watch")
	watch.says(t, "watch", "subscribe", "state")
	watch.next()
	for i := range 9 {
		plug := dial(i%3, "plug", "will=state", "says=off", "retain=1")
		plug.says(t, "plug", "publish", "state", "on")
		if i > 0 {
			if got := watch.next(); got != "publish state off qos=0" {
				t.Fatalf("connection %d: %s", i, got)
			}
		}
		if got := watch.next(); got != "publish state on qos=0" {
			t.Fatalf("connection %d: %s", i, got)
		}
	}
}

// slowLink delays what a node reads from another one.
type slowLink struct{ net.Conn }

func (l slowLink) Read(b []byte) (int, error) {
	defer time.Sleep(10 * time.Millisecond)
	return l.Conn.Read(b)
}

// A message that one node has acknowledged is old for a subscriber on any node, also on one that has not read it yet.
func TestSubscriberOfANodeThatLags(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	nodes := startNodesWith(t, wiring.Options{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return slowLink{nc}, err
	}}, 3)
	for i := range 9 {
		pub, sub, topic := connected(t, nodes[i/3], ""), connected(t, nodes[i%3], ""), fmt.Sprint("state/", i)
		pub.says(t, "", "publish", topic, "old", "qos=1")
		got := []string{pub.next()}
		sub.says(t, "", "subscribe", topic)
		got = append(got, sub.next())
		pub.says(t, "", "publish", topic, "new")
		got = append(got, sub.next())
		if !slices.Equal(got, []string{"puback id=1", "suback id=1 codes=[0]", "publish " + topic + " new qos=0"}) {
			t.Errorf("from node %d to node %d: %q", i/3, i%3, got)
		}
	}
}

// Clients that come at once, because their node has died, share writes of the table: none waits for those of all others.
func TestClientsThatComeAtOnceShareWrites(t *testing.T) {
	n := startNodes(t, 1)[0]
	connected(t, n, "first")
	var all []*device
	for range 200 {
		all = append(all, dialled(t, n.Addrs().MQTT))
	}
	for i, d := range all {
		d.says(t, fmt.Sprint("come", i), "connect", "clean=no")
	}
	for _, d := range all {
		if got := d.next(); got != "connack session=0 code=0" {
			t.Fatal(got)
		}
	}
	cl, err := client.New(client.Config{Nodes: []string{n.Addrs().Native}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	resp, err := cl.Fetch(t.Context(), record.TopicPartition{Topic: serving.StateTopic}, 0, 1<<20, 0)
	if err != nil {
		t.Fatal(err)
	}
	writes, records := 0, int32(0)
	for batch, err := range record.SplitBatches(resp.Batches) {
		if err != nil {
			t.Fatal(err)
		}
		writes, records = writes+1, records+batch.Count()
	}
	if t.Logf("%d records in %d writes", records, writes); int(records) < len(all) || writes > len(all)/2 {
		t.Errorf("%d clients came with %d records in %d writes", len(all), records, writes)
	}
}

// Look shows who is connected, what waits for those who are not, and what is retained.
func TestLook(t *testing.T) {
	n := startNodes(t, 1)[0]
	cl, err := client.New(client.Config{Nodes: []string{n.Addrs().Native}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	if s, err := lookAt(t, cl); err != nil || len(s.Sessions)+len(s.Retained) > 0 {
		t.Fatalf("before the first client: %+v %v", s, err)
	}
	play(t, []*wiring.Node{n}, "", `> away@0 connect clean=no
away: connack session=0 code=0
> away subscribe plant/# qos=1
away: suback id=1 codes=[1]
> away disconnect
away: closed`)
	device := connected(t, n, "here")
	for _, publish := range [][]string{{"plant/temp", "21.5", "qos=1", "retain=1", "id=1"}, {"plant/temp", "21.6", "qos=1", "id=2"}} {
		device.says(t, "here", "publish", publish...)
		if got := device.next(); got != "puback "+publish[len(publish)-1] {
			t.Fatal(got)
		}
	}
	s, err := lookAt(t, cl)
	if err != nil || len(s.Sessions) != 2 || len(s.Retained) != 1 {
		t.Fatalf("%+v %v", s, err)
	}
	if away := s.Sessions[0]; away.Client != "away" || away.Connected || time.Since(away.Since) > time.Minute || away.Keep != 7*24*time.Hour || !slices.Equal(away.Filters, []string{"plant/#"}) || away.Next[record.TopicPartition{Topic: "mqtt"}] != 0 {
		t.Errorf("%+v", away)
	}
	if here := s.Sessions[1]; here.Client != "here" || here.Keep != 0 {
		t.Errorf("%+v", here)
	}
	if m := s.Retained[0]; m.Topic != "plant/temp" || string(m.Payload) != "21.5" || m.QoS != 1 || m.Client != "here" {
		t.Errorf("%+v", m)
	}
}

// A client without an id leaves nothing behind, although the other nodes know of its will while it is connected.
func TestUnnamedClientLeavesNothing(t *testing.T) {
	n := startNodes(t, 1)[0]
	cl, err := client.New(client.Config{Nodes: []string{n.Addrs().Native}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	for i, ends := range []string{"disconnect", "vanish"} {
		device := connected(t, n, "", "will=state", "says=off")
		if s, err := lookAt(t, cl); err != nil || len(s.Sessions) != 1 {
			t.Fatalf("%d: %+v, %v", i, s, err)
		}
		if ends == "disconnect" {
			device.says(t, "", ends)
		}
		_ = device.nc.Close()
		deadline := time.Now().Add(answerTimeout)
		for s, err := lookAt(t, cl); err != nil || len(s.Sessions) > 0; s, err = lookAt(t, cl) {
			if time.Now().After(deadline) {
				t.Fatalf("after %s: %+v, %v", ends, s, err)
			}
		}
	}
}

func lookAt(t *testing.T, cl *client.Client) (*serving.State, error) {
	ctx, cancel := context.WithTimeout(t.Context(), answerTimeout)
	defer cancel()
	return serving.List(ctx, cl, serving.WithPayloads, time.Minute)
}

func startNodes(t *testing.T, count int, change ...func(*config.Config)) []*wiring.Node {
	return startNodesWith(t, wiring.Options{}, count, change...)
}

func startNodesWith(t *testing.T, opts wiring.Options, count int, change ...func(*config.Config)) (out []*wiring.Node) {
	opts.Logger, opts.Timing = slog.New(slog.NewTextHandler(t.Output(), nil)), steady.Timing()
	join := []string{}
	for range count {
		cfg := config.Default()
		cfg.DataDir, cfg.NodeName, cfg.Advertise, cfg.BootstrapExpect, cfg.Join = t.TempDir(), "test", "127.0.0.1", count, join
		cfg.NativeAddr, cfg.GossipAddr, cfg.KafkaAddr, cfg.HTTPAddr, cfg.MQTTAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
		cfg.MQTTMap = []string{"mapped/#=other"}
		for _, f := range change {
			f(&cfg)
		}
		n, err := wiring.New(cfg, opts)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() { done <- n.Run(ctx) }()
		t.Cleanup(func() { cancel(); <-done })
		out, join = append(out, n), []string{n.Addrs().Gossip}
		if len(out) > 1 {
			join = []string{out[0].Addrs().Gossip}
		}
	}
	for _, n := range out { // a client would otherwise meet a cluster that forms, or that changes its way of delivery
		eventually(t, "a cluster with MQTT's features", func() bool {
			p := n.Picture()
			all := p.Enabled(record.LiveMessages) && p.Enabled(record.SessionUpdates) &&
				p.Enabled(record.LargeLimits) && p.Enabled(record.MQTTQueues)
			return all && len(p.NodesSorted()) >= count && p.Node(n.Identity().Node) != nil
		})
	}
	return out
}

// device is a client that does what it is told and nothing else.
type device struct {
	nc      net.Conn
	r       *bufio.Reader
	version byte
}

const answerTimeout = 20 * time.Second

func play(t *testing.T, nodes []*wiring.Node, file, text string) {
	devices := map[string]*device{}
	defer func() {
		for _, d := range devices {
			_ = d.nc.Close()
		}
	}()
	for i, line := range strings.Split(text, "\n") {
		where := fmt.Sprintf("%s:%d", file, i+1)
		if command, ok := strings.CutPrefix(line, "> "); ok {
			words := strings.Fields(command)
			name, at, _ := strings.Cut(words[0], "@")
			if words[1] == "connect" {
				which, _ := strconv.Atoi(at)
				nc, err := net.Dial("tcp", nodes[which].Addrs().MQTT)
				if err != nil {
					t.Fatal(where, err)
				}
				if old := devices[name]; old != nil {
					_ = old.nc.Close()
				}
				devices[name] = &device{nc: nc, r: bufio.NewReader(nc)}
			}
			d := devices[name]
			if words[1] == "vanish" { // the next line comes when the node has noticed
				d.vanish(t, where+": "+name)
				continue
			}
			if _, err := d.nc.Write(d.packet(name, words[1], words[2:])); err != nil {
				t.Fatal(where, err)
			}
			continue
		}
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, packets, _ := strings.Cut(line, ": ")
		for want := strings.Split(packets, " & "); len(want) > 0; {
			got := devices[name].next()
			at := slices.Index(want, got)
			if at < 0 {
				t.Fatalf("%s: %s gets %q, want %q", where, name, got, want)
			}
			want = slices.Delete(want, at, at+1)
		}
	}
}

// vanish ends the connection without DISCONNECT, and waits until the node has noticed.
func (d *device) vanish(t *testing.T, name string) {
	t.Helper()
	_ = d.nc.(*net.TCPConn).CloseWrite()
	if got := d.next(); got != "closed" {
		t.Fatalf("%s gets %q", name, got)
	}
	_ = d.nc.Close()
}

func str(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }

func (d *device) says(t *testing.T, name, kind string, words ...string) {
	t.Helper()
	if _, err := d.nc.Write(d.packet(name, kind, words)); err != nil {
		t.Fatal(err)
	}
}

// packet makes a packet out of words: arguments, and options as NAME=VALUE.
func (d *device) packet(name, kind string, words []string) []byte {
	option := map[string]string{"id": "1", "qos": "0", "expiry": "0", "options": "0"}
	var args []string
	for _, w := range words {
		if k, v, ok := strings.Cut(w, "="); ok {
			option[k] = v
		} else {
			args = append(args, w)
		}
	}
	number := func(k string) int { n, _ := strconv.Atoi(option[k]); return n }
	id := string(binary.BigEndian.AppendUint16(nil, uint16(number("id"))))
	empty := ""
	if d.version == mqtt.V5 {
		empty = "\x00"
	}
	first, body := 0, ""
	switch kind {
	case "connect":
		flags, version, properties, will := 0, byte(mqtt.V3), "", ""
		if option["clean"] != "no" {
			flags |= 2
		}
		if option["version"] == "5" {
			version = mqtt.V5
			properties = "\x05\x11" + string(binary.BigEndian.AppendUint32(nil, uint32(number("expiry"))))
		}
		if w := option["will"]; w != "" {
			flags |= 4 | 8 | 32*number("retain")
			if version == mqtt.V5 {
				will = "\x05\x18" + string(binary.BigEndian.AppendUint32(nil, uint32(number("delay"))))
			}
			will += str(w) + str(option["says"])
		}
		login := ""
		if option["user"] != "" {
			flags |= 128 | 64
			login = str(option["user"]) + str(option["password"])
		}
		d.version = version
		first, body = 0x10, str("MQTT")+string([]byte{version, byte(flags), 0, 0})+properties+str(name)+will+login
	case "subscribe":
		first, body = 0x82, id+empty
		for _, filter := range args {
			body += str(filter) + string(rune(number("qos")|number("options")))
		}
	case "unsubscribe":
		first, body = 0xA2, id+empty+str(args[0])
	case "ping":
		first = 0xC0
	default:
		kinds := map[string]mqtt.Kind{"publish": mqtt.PUBLISH, "puback": mqtt.PUBACK, "pubrec": mqtt.PUBREC, "pubrel": mqtt.PUBREL, "pubcomp": mqtt.PUBCOMP, "disconnect": mqtt.DISCONNECT}
		p := mqtt.Packet{Kind: kinds[kind], ID: uint16(number("id")), QoS: byte(number("qos")), Retain: option["retain"] == "1", Dup: option["dup"] == "1"}
		if kind == "publish" {
			p.Topic, p.Payload = args[0], []byte(strings.Join(args[1:], " "))
		}
		return p.Append(nil, d.version)
	}
	return append(binary.AppendUvarint([]byte{byte(first)}, uint64(len(body))), body...)
}

// next describes the next packet that the client gets.
func (d *device) next() string {
	_ = d.nc.SetReadDeadline(time.Now().Add(answerTimeout))
	first, n, err := mqtt.ReadHeader(d.r, 1<<20)
	body := make([]byte, n)
	if err == nil {
		_, err = io.ReadFull(d.r, body)
	}
	var late net.Error
	if errors.As(err, &late) && late.Timeout() {
		return "nothing"
	} else if err != nil {
		return "closed"
	}
	switch mqtt.Kind(first >> 4) {
	case mqtt.CONNACK:
		return fmt.Sprintf("connack session=%d code=%d", body[0], body[1])
	case mqtt.SUBACK, mqtt.UNSUBACK:
		return fmt.Sprintf("%s id=%d codes=%v", map[mqtt.Kind]string{mqtt.SUBACK: "suback", mqtt.UNSUBACK: "unsuback"}[mqtt.Kind(first>>4)], binary.BigEndian.Uint16(body), body[2:])
	case mqtt.PINGRESP:
		return "pong"
	}
	p, err := mqtt.Parse(first, body, d.version)
	if err != nil {
		return err.Error()
	}
	switch p.Kind {
	case mqtt.PUBLISH:
		text := fmt.Sprintf("publish %s %s qos=%d", p.Topic, p.Payload, p.QoS)
		if p.ID != 0 {
			text += " id=" + strconv.Itoa(int(p.ID))
		}
		if p.Retain {
			text += " retain"
		}
		if p.Dup {
			text += " dup"
		}
		return text
	case mqtt.DISCONNECT:
		return fmt.Sprintf("disconnect code=%d", p.Code)
	}
	text := fmt.Sprintf("%s id=%d", map[mqtt.Kind]string{mqtt.PUBACK: "puback", mqtt.PUBREC: "pubrec", mqtt.PUBREL: "pubrel", mqtt.PUBCOMP: "pubcomp"}[p.Kind], p.ID)
	if p.Code >= 0x80 {
		text += fmt.Sprintf(" code=%d", p.Code)
	}
	return text
}
