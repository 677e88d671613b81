//go:build linux

package interop

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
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
)

const (
	// fleetKeepAlive is in seconds. Mosquitto's tools take no less.
	fleetKeepAlive = "5"
	// fleetFollows is how many publishers a subscriber follows. The first subscriber of each kind follows
	// fleetFollowsMany, so that a black hole fills its window.
	fleetFollows     = 3
	fleetFollowsMany = 20
	// driverClients is how many clients share a process. More would wait for each other on a busy machine.
	driverClients = 14

	mosquittoSub = "mosquitto_sub"
	mosquittoPub = "mosquitto_pub"
)

// fleetKinds is the mix of clients.
var fleetKinds = []string{"paho", "mqttjs", mosquittoSub, "paho", "mqttjs", mosquittoPub, "paho", "mqttjs", mosquittoSub}

// member is one client of a fleet, with a persistent session and a retained will.
//
// A client of paho or mqtt.js publishes "online" to fleet/NAME/status on each connection, and its will is "offline".
// It publishes rising numbers: each third one retained to fleet/NAME/state, the others to fleet/NAME/event.
// mosquitto_pub has one topic, so its numbers and its will all go to fleet/NAME/state. mosquitto_sub has only its will.
//
// Clients of one library share a process, which takes these lines:
//
//	connect NAME ADDRESS VERSION QOS KEEPALIVE STATUS-TOPIC FILTER-QOS FILTER...
//	publish NAME TOPIC RETAIN PAYLOAD
//
// It writes "got NAME QOS RETAIN TOPIC PAYLOAD" for each message, and so does mosquitto_sub.
type member struct {
	name, kind  string
	v5          bool
	qos, subQoS int
	follows     []*member
	filters     []string
	link        *flakyLink
	stdin       io.Writer

	mu          sync.Mutex
	app         inbox // what the library gave to the application
	published   int
	publishedOn int // the connection at that time
}

func (m *member) topic(last string) string { return "fleet/" + m.name + "/" + last }

func (m *member) willTopic() string {
	if m.kind == mosquittoPub {
		return m.topic("state")
	}
	return m.topic("status")
}

func (m *member) isState(n int) bool { return m.kind == mosquittoPub || n%3 == 1 }

func (m *member) String() string {
	return fmt.Sprintf("%s (MQTT %s, publishes with QoS %d, subscribes with %d)", m.name, m.version(), m.qos, m.subQoS)
}

func (m *member) version() string { return map[bool]string{false: "311", true: "5"}[m.v5] }

// publish gives the client its next number.
func (m *member) publish(connection int) error {
	m.mu.Lock()
	m.published++
	m.publishedOn = connection
	n := m.published
	m.mu.Unlock()
	line := fmt.Sprintf("publish %s %s 0 %d", m.name, m.topic("event"), n)
	if m.kind == mosquittoPub {
		line = strconv.Itoa(n)
	} else if m.isState(n) {
		line = fmt.Sprintf("publish %s %s 1 %d", m.name, m.topic("state"), n)
	}
	_, err := fmt.Fprintln(m.stdin, line)
	return err
}

// fleet is real MQTT clients, each behind a flakyLink.
type fleet struct {
	t          *testing.T
	dir        string // of the traces
	members    []*member
	publishers []*member
	byName     map[string]*member
}

// newFleet plans the clients and starts their links.
func newFleet(t *testing.T, size int, nodes []string) *fleet {
	f := &fleet{t: t, dir: scratch(t), byName: map[string]*member{}}
	count := map[string]int{}
	for i := range size {
		kind := fleetKinds[i%len(fleetKinds)]
		k := count[kind]
		count[kind]++
		m := &member{name: fmt.Sprintf("%s-%03d", kind, k), kind: kind, app: inbox{}}
		m.v5, m.qos, m.subQoS = k%2 == 0, 2-(k+1)/2%2, 2-k/2%2
		trace, err := os.Create(filepath.Join(f.dir, m.name))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := trace.Close(); err != nil {
				t.Error(err)
			}
		})
		m.link = &flakyLink{nodes: nodes, v5: m.v5, ledger: newLedger(), trace: bufio.NewWriter(trace)}
		m.link.hideDisconnects = kind == mosquittoSub || kind == mosquittoPub
		if kind == mosquittoSub {
			m.link.ledger.mosquitto = newMosquittoFaults()
		}
		m.link.start(t)
		f.members, f.byName[m.name] = append(f.members, m), m
		if kind != mosquittoSub {
			f.publishers = append(f.publishers, m)
		}
	}
	for _, m := range f.members {
		follows := fleetFollows
		if m.kind == mosquittoPub {
			continue
		} else if strings.HasSuffix(m.name, "-000") {
			follows = fleetFollowsMany
		}
		for _, i := range rand.Perm(len(f.publishers))[:follows] {
			m.follows, m.filters = append(m.follows, f.publishers[i]), append(m.filters, f.publishers[i].topic("+"))
		}
	}
	return f
}

// connect starts the clients.
func (f *fleet) connect() {
	paho, js := &testedClient{name: "paho"}, &testedClient{name: "mqttjs"}
	inPython(f.t, paho)
	inNode(f.t, js)
	withMosquitto(f.t, &testedClient{})
	drivers, count := map[string]io.Writer{}, map[string]int{}
	for _, m := range f.members {
		switch {
		case m.kind == mosquittoSub || m.kind == mosquittoPub:
			m.stdin = f.spawn(m.name, "", m.kind, m.toolArgs()...)
			continue
		case count[m.kind]%driverClients != 0:
		case m.kind == paho.name:
			drivers[m.kind] = f.spawn(m.name, paho.dir, paho.argv[0], "fleet.py")
		default:
			drivers[m.kind] = f.spawn(m.name, js.dir, js.argv[0], "fleet.mjs")
		}
		m.stdin = drivers[m.kind]
		count[m.kind]++
		_, err := fmt.Fprintln(m.stdin, "connect", m.name, m.link.ln.Addr(), m.version(), m.qos, fleetKeepAlive,
			m.willTopic(), m.subQoS, strings.Join(m.filters, " "))
		if err != nil {
			f.t.Fatal(err)
		}
	}
}

func (m *member) toolArgs() []string {
	addr := m.link.ln.Addr().(*net.TCPAddr)
	args := []string{"-h", addr.IP.String(), "-p", strconv.Itoa(addr.Port), "-V", m.version(), "-i", m.name, "-c",
		"-k", fleetKeepAlive, "--will-topic", m.willTopic(), "--will-payload", "offline", "--will-retain",
		"--will-qos", strconv.Itoa(m.qos)}
	if m.kind == mosquittoPub {
		return append(args, "-q", strconv.Itoa(m.qos), "-t", m.topic("state"), "-r", "-l")
	}
	if m.v5 && m.subQoS == 2 {
		// libmosquitto counts a PUBLISH that is sent again twice against its Receive Maximum of 20, and then exits.
		args = append(args, "-D", "connect", "receive-maximum", "65535")
	}
	for _, filter := range m.filters {
		args = append(args, "-t", filter)
	}
	return append(args, "-q", strconv.Itoa(m.subQoS), "-F", "got "+m.name+" %q %r %t %p")
}

// spawn runs a program until the end of the test, and returns its stdin. A goroutine reads its output.
func (f *fleet) spawn(name, dir, program string, args ...string) io.Writer {
	cmd := exec.CommandContext(f.t.Context(), program, args...)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr, cmd.SysProcAttr = dir, &stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdin, err := cmd.StdinPipe()
	if err != nil {
		f.t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		f.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		f.t.Fatal(err)
	}
	var reading sync.WaitGroup
	f.t.Cleanup(reading.Wait)
	reading.Go(func() {
		for in := bufio.NewScanner(stdout); in.Scan(); {
			if words := strings.Fields(in.Text()); len(words) == 6 && words[0] == "got" {
				m := f.byName[words[1]]
				m.mu.Lock()
				m.app.add(words[4], words[5], words[3] == "1")
				m.mu.Unlock()
			}
		}
		if err := cmd.Wait(); f.t.Context().Err() == nil {
			f.t.Errorf("%s ended early (%v):\n%s", name, err, tail(stderr.String()))
		}
	})
	return stdin
}

// snapshot is a copy of what is known of a member.
type snapshot struct {
	outbox
	published int
	wire, app inbox
	excused   map[messageID]bool // in app
}

func (m *member) snapshot() snapshot {
	clone := func(in inbox) inbox {
		out := inbox{}
		for publisher, numbers := range in {
			out[publisher] = slices.Clone(numbers)
		}
		return out
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.link.mu.Lock()
	defer m.link.mu.Unlock()
	l := m.link.ledger
	s := snapshot{outbox: l.outbox.clone(), published: m.published, wire: clone(l.wire), app: clone(m.app)}
	if l.mosquitto != nil {
		s.excused = l.mosquitto.excused()
	}
	return s
}
