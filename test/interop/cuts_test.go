//go:build linux

package interop

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

const (
	cutTopic = "cut"
	// maxPause is how long a partition may give no acknowledgement or record when a node vanishes.
	maxPause = 2 * time.Second
	// cutFor is how long a node is gone.
	cutFor = 2500 * time.Millisecond
)

// cutClients are the clients that use one node for the whole cluster, by their names in JUDGES.
var cutClients = []string{"kgo", "java", "confluent", "sarama", "kafkajs"}

// cut is a way for a node to vanish.
type cut struct {
	name       string
	begin, end func(t *testing.T, n *node)
}

var (
	killed = cut{"killed", func(_ *testing.T, n *node) { n.kill() }, func(t *testing.T, n *node) { n.launch(t) }}
	frozen = cut{"frozen", signal(syscall.SIGSTOP), signal(syscall.SIGCONT)}
	pulled = cut{"unplugged", cable("down"), cable("up")}
)

func signal(s syscall.Signal) func(*testing.T, *node) {
	return func(t *testing.T, n *node) {
		if err := n.proc.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
}

// cable pulls or plugs the cable of a node that plugIn connected.
func cable(state string) func(*testing.T, *node) {
	return func(t *testing.T, n *node) { must(t, "ip", "link", "set", "v-"+n.name, state) }
}

func must(t *testing.T, line ...string) {
	t.Helper()
	if err := run("", line[0], line[1:]...); err != nil {
		t.Fatal(err)
	}
}

// plugIn gives a node a network namespace of its own, and an address that the test reaches over a bridge.
func plugIn(t *testing.T, i int, n *node) {
	if i == 0 {
		must(t, "mount", "-t", "tmpfs", "none", "/run")
		must(t, "mkdir", "/run/netns")
		must(t, "ip", "link", "set", "lo", "up")
		must(t, "ip", "link", "add", "br0", "type", "bridge")
		must(t, "ip", "addr", "add", "10.77.0.1/24", "dev", "br0")
		must(t, "ip", "link", "set", "br0", "up")
	}
	n.ip, n.prefix = fmt.Sprintf("10.77.0.%d", 11+i), []string{"ip", "netns", "exec", n.name}
	n.gossip, n.kafka, n.addr.HTTP = n.ip+":7946", n.ip+":9092", n.ip+":7480"
	must(t, "ip", "netns", "add", n.name)
	must(t, "ip", "link", "add", "v-"+n.name, "type", "veth", "peer", "name", "eth0", "netns", n.name)
	must(t, "ip", "link", "set", "v-"+n.name, "master", "br0", "up")
	must(t, "ip", "-n", n.name, "addr", "add", n.ip+"/24", "dev", "eth0")
	must(t, "ip", "-n", n.name, "link", "set", "eth0", "up")
	must(t, "ip", "-n", n.name, "link", "set", "lo", "up")
}

// openDoor gives a node that is not started yet a listener that serves the whole cluster.
func (n *node) openDoor(at string) {
	n.door = at
	n.args = append(n.args, "--kafka-listener", "door="+at+"/"+at, "--kafka-proxy", "door")
}

// TestCuts has clients use one node for the whole cluster while others vanish, and at last that node itself. No client may
// notice the others, and every acknowledged record must be stored, as often and in the order that the client promises, and
// be read. CUTS is how many nodes vanish.
func TestCuts(t *testing.T) {
	chosen := strings.Fields(os.Getenv("JUDGES"))
	ways := []cut{killed}
	if !short {
		ways = append(ways, frozen)
	}
	own := !short && os.Getuid() == 0
	if own {
		ways = append(ways, pulled)
	}
	times := len(ways)
	if text := os.Getenv("CUTS"); text != "" {
		var err error
		if times, err = strconv.Atoi(text); err != nil {
			t.Fatal(err)
		}
	}
	var clients []*cutClient
	for _, name := range cutClients {
		if len(chosen) == 0 || slices.Contains(chosen, name) {
			j := *kafkaClients[slices.IndexFunc(kafkaClients, func(j *testedClient) bool { return j.name == name })]
			j.install(t, &j)
			clients = append(clients, &cutClient{testedClient: &j})
		}
	}
	if len(clients) == 0 {
		t.Skip("not chosen")
	}
	if own && os.Getenv("INTEROP_ALONE") == "" {
		edged(t)
		alone(t)
		return
	}
	c := startNodes(t, 3, func(i int, n *node) {
		n.args = []string{"--memory-limit", "48MiB"} // as on a machine or in a control group with 64
		if own {
			plugIn(t, i, n)
			n.openDoor(n.ip + ":9093")
		} else {
			n.openDoor(freePort(t, n.ip))
		}
	})
	c.createTopic(cutTopic, groupPartitions)
	s := &cutScene{t: t, c: c, clients: clients, spare: freePort(t, "127.0.0.1")}
	s.start()
	for i := range times {
		s.round(i, ways[i%len(ways)])
	}
	if !short { // kafkajs may pause for most of a minute
		s.doorDies()
	}
	s.check()
}

// cutClient is one client: a producer in each mode and a consumer.
type cutClient struct {
	*testedClient
	row       *row
	group     string
	producers []*producer
	consumer  *program
	worst     map[string]time.Duration // the longest pause by way of vanishing, of producers and consumer
}

// cutScene is the cluster with its clients.
type cutScene struct {
	t       *testing.T
	c       *cluster
	clients []*cutClient
	all     []*producer
	memory  int64 // the largest resident memory of the node that the clients use, in bytes
	// spare is a second address for clients that need one. It has no listener until the node dies that they use.
	spare string
}

// start has all clients write and read through the first node. The second coordinates their groups.
func (s *cutScene) start() {
	for i, cl := range s.clients {
		at := s.c.nodes[0].door
		if cl.name == "kafkajs" || cl.name == "sarama" { // they forget nodes that they cannot reach, until nothing but these is left
			at += "," + s.spare
		}
		cl.row, cl.worst = newRow(s.t, cl.testedClient), map[string]time.Duration{}
		cl.version = cl.ask(s.t)
		for n := 0; cl.group == "" || s.c.coordinator(cl.group) != s.c.nodes[1]; n++ {
			cl.group = fmt.Sprint(cl.name, n)
		}
		for m, mode := range cl.modes {
			if short && m > 0 {
				break
			}
			cl.producers = append(cl.producers, cl.produce(s.t, at, cutTopic, mode.name, "default", string(rune('a'+2*i+m))))
		}
		cl.consumer = cl.run(s.t, "consume", at, cutTopic, cl.group)
		s.all = append(s.all, cl.producers...)
	}
	s.loadUntil("all clients write and read", func() error {
		for _, cl := range s.clients {
			for _, p := range append([]*program{cl.consumer}, programs(cl.producers)...) {
				p.mu.Lock()
				heard := len(p.heard)
				p.mu.Unlock()
				if heard == 0 || p == cl.consumer && heard < groupPartitions {
					return fmt.Errorf("%s has heard of %d partitions", p.what, heard)
				}
			}
		}
		return nil
	})
	s.loadUntil("all clients keep up", func() error { // consumers read what was written before they came
		s.pauses()
		s.load(maxPause)
		for i, p := range s.pauses() {
			if max(p[0], p[1]) > maxPause*3/4 {
				return fmt.Errorf("%s pauses for %v", s.clients[i].name, p)
			}
		}
		return nil
	})
}

func programs(producers []*producer) (out []*program) {
	for _, p := range producers {
		out = append(out, p.program)
	}
	return out
}

// load has all producers write for a while, 100 records a second each.
func (s *cutScene) load(d time.Duration) {
	tick := time.NewTicker(loadEvery)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); <-tick.C {
		for _, p := range s.all {
			p.send(loadRecords / 2)
		}
	}
}

// loadUntil has all producers write until ok returns no error.
func (s *cutScene) loadUntil(what string, ok func() error) {
	s.t.Helper()
	var err error
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); {
		if err = ok(); err == nil {
			return
		}
		s.load(5 * loadEvery)
	}
	s.t.Fatalf("%s: %v", what, err)
}

// whole returns an error while a node or replica is missing.
func (c *cluster) whole() error {
	resp, err := plainHTTP.Get("http://" + c.nodes[0].addr.HTTP + "/api/cluster")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var site struct {
		Well     bool     `json:"well"`
		Sentence string   `json:"sentence"`
		More     []string `json:"more"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&site); err != nil {
		return err
	}
	if site.Well {
		return nil
	}
	for _, finding := range append([]string{site.Sentence}, site.More...) {
		// The third kill of a node is the finding crash_loop for an hour, although nothing is missing.
		if !strings.Contains(finding, "has ended uncleanly") {
			return errors.New(finding)
		}
	}
	return nil
}

// round has a node vanish that is not the one that the clients use, and come back. That one must keep to its memory.
func (s *cutScene) round(i int, way cut) {
	s.t.Helper()
	s.loadUntil("the cluster is whole", s.c.whole)
	victim := s.c.coordinator(s.clients[i%len(s.clients)].group)
	if victim == s.c.nodes[0] {
		victim = s.c.nodes[1+i%2]
	}
	s.load(time.Second / 2)
	s.pauses()
	way.begin(s.t, victim)
	s.load(cutFor)
	gone := s.pauses()
	way.end(s.t, victim)
	if way.name == killed.name {
		s.loadUntil(victim.name+" is ready", func() error { return victim.ready(s.t) })
	}
	s.load(time.Second / 2)
	back := s.pauses()
	s.memory = max(s.memory, s.c.nodes[0].peakMemory(s.t, stressMemory))
	for n, cl := range s.clients {
		for k, what := range []string{"acknowledgement", "record"} {
			longest := max(gone[n][k], back[n][k])
			cl.worst[way.name] = max(cl.worst[way.name], longest)
			if longest > maxPause {
				s.t.Errorf("cut %d, %s %s: %s had no %s for %v, and %v when it was back", i, victim.name, way.name, cl.name, what, gone[n][k], back[n][k])
			}
		}
	}
}

// pauses returns the longest pauses of each client since the last call: without an acknowledgement, and without a record.
func (s *cutScene) pauses() [][2]time.Duration {
	out := make([][2]time.Duration, len(s.clients))
	for i, cl := range s.clients {
		for _, p := range cl.producers {
			out[i][0] = max(out[i][0], p.takePause())
		}
		out[i][1] = cl.consumer.takePause()
	}
	return out
}

// openSpare has the spare address lead to another node.
func (s *cutScene) openSpare() {
	ln, err := net.Listen("tcp", s.spare)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = ln.Close() }) // ends the loop
	go func() {
		for {
			near, err := ln.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", s.c.nodes[1].door)
			if err != nil {
				_ = near.Close()
				continue
			}
			for _, way := range [][2]net.Conn{{near, far}, {far, near}} { // each ends with the client, or with the node
				go func() {
					_, _ = io.Copy(way[0], way[1])
					_ = way[0].Close()
				}()
			}
		}
	}()
}

// doorDies kills the node that the clients use. They know the others from it.
func (s *cutScene) doorDies() {
	s.loadUntil("the cluster is whole", s.c.whole)
	s.c.nodes[0].kill()
	s.openSpare()
	began := time.Now()
	for _, cl := range s.clients {
		s.loadUntil(cl.name+" goes on at another node", func() error {
			for _, p := range append([]*program{cl.consumer}, programs(cl.producers)...) {
				p.mu.Lock()
				late := 0
				for _, last := range p.heard {
					if last.Before(began.Add(time.Second)) {
						late++
					}
				}
				p.mu.Unlock()
				if late > 0 {
					return fmt.Errorf("%s has heard nothing of %d partitions", p.what, late)
				}
			}
			return nil
		})
		cl.worst["own node killed"] = time.Since(began)
	}
	s.c.nodes[0].launch(s.t)
	s.c.nodes[0].awaitReady(s.t)
}

// check ends the clients and compares their acknowledgements with what is stored and was read.
func (s *cutScene) check() {
	s.t.Logf("the node that the clients use took up to %d MiB", s.memory>>20)
	var acked []string
	for _, p := range s.all {
		p.finish()
		for name := range p.acked {
			acked = append(acked, name)
		}
	}
	stored := s.c.read(cutTopic)
	for _, cl := range s.clients {
		cl.row.run("cuts", func(t *testing.T) string {
			var said []string
			for i, p := range cl.producers {
				said = append(said, cl.checkProducer(t, stored, p, cl.modes[i]))
			}
			if err := awaitConsumed(acked, cl.consumer); err != nil {
				t.Error(err)
			}
			cl.consumer.finish()
			for _, way := range []string{"unplugged", "frozen", "killed", "own node killed"} {
				if d, ok := cl.worst[way]; ok {
					said = append(said, fmt.Sprintf("%s: %.1f s", way, d.Seconds()))
				}
			}
			return strings.Join(said, ", ")
		})
	}
}
