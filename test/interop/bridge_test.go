//go:build linux

package interop

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestBridge has a node bridge to mosquitto and to another edged.
func TestBridge(t *testing.T) {
	if !chosen("mosquitto") {
		t.Skip("not chosen")
	}
	j := &testedClient{name: "mosquitto, as remote broker"}
	row := newRow(t, j)
	withMosquitto(t, j)
	bin := t.TempDir()
	if err := goBuild("../..", "-o", bin, "./cmd/edgectl"); err != nil {
		t.Fatal(err)
	}
	edgectl := filepath.Join(bin, "edgectl")
	for _, protocol := range []string{"3.1.1", "5"} {
		row.run("bridge by "+protocol, func(t *testing.T) string {
			remote := startRemote(t, edgectl)
			return playBridge(t, remote.plain, remote.secure, "protocol="+protocol+" "+remote.options)
		})
		row.run("refusals by "+protocol, func(t *testing.T) string { return playRefusals(t, protocol) })
	}
	row.run("bridge to edged", func(t *testing.T) string {
		remote := startNodes(t, 1, withMQTT(t)).nodes[0]
		return playBridge(t, remote.mqtt, remote.mqtt, "")
	})
	row.run("holder dies", func(t *testing.T) string { return playHolderDies(t, startRemote(t, edgectl)) })
	row.run("imported bridge", func(t *testing.T) string { return playImportedBridge(t, edgectl) })
}

// remoteMosquitto has a plain listener for the test, and one for bridges that needs a certificate and a password.
type remoteMosquitto struct {
	plain, secure, dir string
	options            string // of a bridge
}

const bridgePassword = "sesame #1"

func startRemote(t *testing.T, edgectl string) remoteMosquitto {
	r := remoteMosquitto{plain: freePort(t, "127.0.0.1"), secure: freePort(t, "127.0.0.1"), dir: t.TempDir()}
	must(t, edgectl, "cert", "--dir", r.dir, "remote", "127.0.0.1")
	must(t, edgectl, "cert", "--dir", r.dir, "site", "127.0.0.1")
	must(t, "mosquitto_passwd", "-c", "-b", filepath.Join(r.dir, "passwd"), "site", bridgePassword)
	writeIn(t, r.dir, "password", bridgePassword+"\n")
	conf := writeIn(t, r.dir, "mosquitto.conf", "user root\nper_listener_settings true\nmax_queued_messages 0\n"+
		listenerLine(r.plain)+"allow_anonymous true\n"+listenerLine(r.secure)+
		"password_file DIR/passwd\ncafile DIR/ca.crt\ncertfile DIR/remote.crt\nkeyfile DIR/remote.key\nrequire_certificate true\n")
	listening(t, r.secure, "/usr/sbin/mosquitto", "-c", conf)
	r.options = strings.ReplaceAll("user=site password-file=DIR/password ca=DIR/ca.crt cert=DIR/site.crt key=DIR/site.key", "DIR", r.dir)
	return r
}

func listenerLine(addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	return "listener " + port + " " + host + "\n"
}

// writeIn writes a file, in whose text DIR is its directory, and returns its path.
func writeIn(t *testing.T, dir, name, text string) string {
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// watcher is a client that publishes, and keeps the payloads of all topics.
type watcher struct {
	t      *testing.T
	client paho.Client
	mu     sync.Mutex
	got    map[string][]string
}

// newWatcher connects. With the same id it resumes its session.
func newWatcher(t *testing.T, addr, id string) *watcher {
	w := &watcher{t: t, got: map[string][]string{}}
	w.client = paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + addr).SetClientID(id).SetCleanSession(false).
		SetAutoReconnect(false).SetDefaultPublishHandler(func(_ paho.Client, m paho.Message) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.got[m.Topic()] = append(w.got[m.Topic()], string(m.Payload()))
	}))
	w.done(w.client.Connect())
	t.Cleanup(func() { w.client.Disconnect(0) })
	w.done(w.client.Subscribe("#", 1, nil))
	return w
}

func (w *watcher) done(token paho.Token) {
	w.t.Helper()
	if !token.WaitTimeout(waitTimeout) || token.Error() != nil {
		w.t.Fatalf("no acknowledgement: %v", token.Error())
	}
}

func (w *watcher) publish(topic, payload string, retain bool) {
	w.t.Helper()
	w.done(w.client.Publish(topic, 1, retain, payload))
}

// count publishes the numbers from first to last.
func (w *watcher) count(topic string, first, last int) {
	var tokens []paho.Token
	for i := first; i <= last; i++ {
		tokens = append(tokens, w.client.Publish(topic, 1, false, strconv.Itoa(i)))
	}
	for _, token := range tokens {
		w.done(token)
	}
}

func (w *watcher) payloads(topic string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.got[topic])
}

// await returns the payloads of a topic once they include one.
func (w *watcher) await(topic, payload string) []string {
	w.t.Helper()
	eventually(w.t, payload+" arrives on "+topic, func() error {
		if got := w.payloads(topic); !slices.Contains(got, payload) {
			return fmt.Errorf("%d messages, the last are %q", len(got), got[max(0, len(got)-3):])
		}
		return nil
	})
	return w.payloads(topic)
}

// awaitCount checks that the numbers up to last arrive, each for the first time in order. It returns the repetitions.
func (w *watcher) awaitCount(topic string, last int) (repeated int) {
	w.t.Helper()
	next := 1
	for _, payload := range w.await(topic, strconv.Itoa(last)) {
		switch n, _ := strconv.Atoi(payload); {
		case n == next:
			next++
		case n < next:
			repeated++
		default:
			w.t.Fatalf("%s: %d arrives before %d", topic, n, next)
		}
	}
	return repeated
}

// awaitBridge waits until messages pass in both directions.
func awaitBridge(t *testing.T, local, remote *watcher) {
	t.Helper()
	eventually(t, "the bridge carries messages", func() error {
		local.publish("plant/hello", "x", false)
		remote.publish("site7/cmd/hello", "x", false)
		if out, in := len(remote.payloads("site7/plant/hello")), len(local.payloads("cmd/hello")); out == 0 || in == 0 {
			return fmt.Errorf("%d went out, %d came in", out, in)
		}
		return nil
	})
}

// playBridge bridges a node to bridgeAddr of a broker, which the test itself reaches at remoteAddr.
func playBridge(t *testing.T, remoteAddr, bridgeAddr, options string) string {
	link, remote := newRelay(t, bridgeAddr), newWatcher(t, remoteAddr, "remote")
	remote.publish("site7/cmd/mode", "eco", true)
	c := startNodes(t, 1, func(_ int, n *node) {
		n.mqtt = freePort(t, n.ip)
		n.args = []string{"--bridge", "cloud address=" + freePort(t, "127.0.0.1") + " address=" + link.addr + " " + options +
			` out="plant/# -> site7/plant/#" in="site7/cmd/# -> cmd/#" out=both/# in=both/# state-topic=site7/online`}
	})
	n := c.nodes[0]
	local := newWatcher(t, n.mqtt, "local")
	awaitBridge(t, local, remote)
	remote.await("site7/online", "1")

	local.publish("private/x", "stays", false)
	local.publish("plant/mode", "run", true)
	remote.await("site7/plant/mode", "run")
	local.await("cmd/mode", "eco")
	for addr, want := range map[string]string{remoteAddr: "site7/plant/mode run", n.mqtt: "cmd/mode eco"} {
		if got := tool(t, "mosquitto_sub", addr, "-t", strings.Fields(want)[0], "-C", "1", "-v"); got != want+"\n" {
			t.Errorf("the retained message is %q, want %q", got, want)
		}
	}
	for _, payload := range []string{"1", "2", "3"} { // an echo of one round would arrive before the end of the next
		local.publish("both/up", payload, false)
		remote.await("both/up", payload)
		remote.publish("both/down", payload, false)
		local.await("both/down", payload)
	}
	for _, w := range []*watcher{local, remote} {
		if w.awaitCount("both/up", 3)+w.awaitCount("both/down", 3) > 0 {
			t.Errorf("messages come back: %q, %q", w.payloads("both/up"), w.payloads("both/down"))
		}
	}
	if got := remote.payloads("private/x"); len(got) > 0 {
		t.Errorf("a topic without a rule has left: %q", got)
	}

	local.count("plant/n", 1, 300)
	link.cut(true)
	remote.await("site7/online", "0")
	local.count("plant/n", 301, 600)
	remote.count("site7/cmd/n", 1, 200)
	n.kill()
	n.launch(t)
	n.awaitReady(t)
	local = newWatcher(t, n.mqtt, "local")
	local.count("plant/n", 601, 900)
	link.cut(false)
	remote.await("site7/plant/n", "400")
	n.kill() // while the backlog leaves and the commands arrive
	n.launch(t)
	n.awaitReady(t)
	local = local.resume(n.mqtt, "local")
	local.awaitCount("cmd/n", 200)
	local.publish("plant/end", "x", false) // behind all repetitions
	remote.publish("site7/cmd/end", "x", false)
	remote.await("site7/plant/end", "x")
	local.await("cmd/end", "x")
	out, in := remote.awaitCount("site7/plant/n", 900), stored(t, n, "cmd/n", "cmd/end")-200
	if in > 100 {
		t.Errorf("%d incoming messages were stored again", in)
	}
	return fmt.Sprintf("%d of 900 repeated out, %d of 200 in", out, in)
}

// stored counts the records of an MQTT topic in the log, up to one of the topic end. A subscriber would also count what its
// own session repeats.
func stored(t *testing.T, n *node, topic, end string) (count int) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.addr.Kafka), kgo.ConsumeTopics("mqtt"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for ctx.Err() == nil {
		for _, r := range cl.PollFetches(ctx).Records() {
			switch string(r.Key) {
			case topic:
				count++
			case end:
				return count
			}
		}
	}
	t.Fatalf("the log has no %s", end)
	return 0
}

// playRefusals has mosquitto refuse messages, by its ACL and by their size. The others pass in order.
func playRefusals(t *testing.T, protocol string) string {
	addr, dir := freePort(t, "127.0.0.1"), t.TempDir()
	writeIn(t, dir, "acl", "topic readwrite #\ntopic deny site7/plant/secret\n")
	listening(t, addr, "/usr/sbin/mosquitto", "-c", writeIn(t, dir, "mosquitto.conf",
		"user root\nmax_packet_size 2000\nacl_file DIR/acl\n"+listenerLine(addr)+"allow_anonymous true\n"))
	n := startNodes(t, 1, withBridge(t, "address="+addr+" protocol="+protocol)).nodes[0]
	local, remote := newWatcher(t, n.mqtt, "local"), newWatcher(t, addr, "remote")
	awaitBridge(t, local, remote)
	local.count("plant/n", 1, 20)
	local.publish("plant/secret", "x", false)
	local.count("plant/n", 21, 40)
	local.publish("plant/large", strings.Repeat("x", 3000), false)
	local.count("plant/n", 41, 60)
	return fmt.Sprintf("the others pass, %d repeated", remote.awaitCount("site7/plant/n", 60))
}

func withBridge(t *testing.T, options string) func(int, *node) {
	return func(_ int, n *node) {
		n.mqtt = freePort(t, n.ip)
		n.args = []string{"--bridge", "cloud " + options + ` out="plant/# -> site7/plant/#" in="site7/cmd/# -> cmd/#"`}
	}
}

// playHolderDies kills the node that holds the bridge, while messages wait on both sides.
func playHolderDies(t *testing.T, r remoteMosquitto) string {
	link := newRelay(t, r.secure)
	c := startNodes(t, 3, withBridge(t, "address="+link.addr+" "+r.options))
	local, remote := newWatcher(t, c.nodes[0].mqtt, "local"), newWatcher(t, r.plain, "remote")
	awaitBridge(t, local, remote)
	local.count("plant/n", 1, 100)
	link.cut(true)
	local.count("plant/n", 101, 200)
	remote.count("site7/cmd/n", 1, 100)
	holder := -1
	eventually(t, "a node holds the bridge", func() error {
		if holder = slices.IndexFunc(c.nodes, func(n *node) bool {
			text, _ := n.addr.Get(plainHTTP, "/metrics") // after an error it is empty
			return strings.Contains(text, `edged_bridge_holder{bridge="cloud"} 1`)
		}); holder < 0 {
			return errors.New("none says so")
		}
		return nil
	})
	c.nodes[holder].kill()
	link.cut(false)
	repeated := remote.awaitCount("site7/plant/n", 200)
	local.resume(c.nodes[(holder+1)%3].mqtt, "local").awaitCount("cmd/n", 100)
	return fmt.Sprintf("another node continues, %d of 200 repeated", repeated)
}

// resume connects again, and keeps what has arrived.
func (w *watcher) resume(addr, id string) *watcher {
	w.client.Disconnect(0)
	next := newWatcher(w.t, addr, id)
	w.mu.Lock()
	defer w.mu.Unlock()
	next.mu.Lock()
	defer next.mu.Unlock()
	for topic, payloads := range w.got {
		next.got[topic] = slices.Concat(payloads, next.got[topic])
	}
	return next
}

// playImportedBridge replaces a mosquitto that has a bridge. The imported values are offered again, as mosquitto does
// at each connection, and what the remote broker has queued meanwhile arrives.
func playImportedBridge(t *testing.T, edgectl string) string {
	r, dir, addr := startRemote(t, edgectl), t.TempDir(), freePort(t, "127.0.0.1")
	conf := writeIn(t, dir, "mosquitto.conf", "user root\npersistence true\npersistence_location DIR/\n"+listenerLine(addr)+
		"allow_anonymous true\nconnection cloud\naddress "+r.secure+"\nremote_username site\nremote_password "+bridgePassword+"\n"+
		strings.ReplaceAll("bridge_cafile R/ca.crt\nbridge_certfile R/site.crt\nbridge_keyfile R/site.key\n", "R/", r.dir+"/")+
		"topic plant/# out 1 \"\" site7/\ntopic # in 1 cmd/ site7/cmd/\n")
	old, remote := startProcess(t, "/usr/sbin/mosquitto", "-c", conf), newWatcher(t, r.plain, "remote")
	eventually(t, "mosquitto listens", func() error { return exec.Command("mosquitto_pub", "-L", "mqtt://"+addr+"/x", "-n").Run() })
	local := newWatcher(t, addr, "local")
	awaitBridge(t, local, remote)
	local.publish("plant/mode", "old", true)
	remote.await("site7/plant/mode", "old")
	if err := old.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := old.cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	remote.publish("site7/cmd/meanwhile", "stop", false)

	settings := writeIn(t, dir, "edged.toml", "")
	n := startNodes(t, 1, func(_ int, n *node) { n.mqtt, n.args = freePort(t, n.ip), []string{"--config", settings} }).nodes[0]
	out, err := exec.Command(edgectl, "--node", filepath.Join(n.dir, "data", "edged.sock"),
		"import", "mosquitto", conf, "--config", settings, "--yes").CombinedOutput()
	written, _ := os.ReadFile(settings) // the node below needs it
	if text := string(out) + string(written); err != nil || strings.Contains(text, "sesame") || !strings.Contains(text, "1 session imported") {
		t.Fatalf("%v: %s", err, text)
	}
	n.kill()
	n.launch(t)
	n.awaitReady(t)
	local = newWatcher(t, addr, "local")
	local.await("cmd/meanwhile", "stop")
	eventually(t, "the imported value is offered", func() error {
		if got := remote.payloads("site7/plant/mode"); len(got) < 2 {
			return fmt.Errorf("the remote broker got %q", got)
		}
		return nil
	})
	local.publish("plant/mode", "new", true)
	if got := remote.await("site7/plant/mode", "new"); !slices.Equal(slices.Compact(got), []string{"old", "new"}) {
		t.Errorf("the remote broker got %q", got)
	}
	return "same session, same values"
}
