//go:build linux

package interop

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/internal/nodeproc"
	"edged/record"
	"edged/test/interop/driver"
	"edged/transport/wire"
)

const (
	sharedIP     = "10.77.0.20"
	readingTopic = "readings"
	mqttLog      = "mqtt"
	// readingEvery is the time between two records of a writer.
	readingEvery = 100 * time.Millisecond
)

// sharingSite is three nodes with their default ports and a shared address, and the clients that write to them.
type sharingSite struct {
	t         *testing.T
	c         *cluster
	writers   []*writer
	newcomers []*writer // They have started during the failure.
}

func startSite(t *testing.T, hasTwoNetworks bool) *sharingSite {
	c := startNodes(t, 3, func(i int, n *node) {
		plugIn(t, i, n)
		n.listensEverywhere = true
		if hasTwoNetworks {
			plugInBack(t, i, n)
		}
	})
	for _, n := range c.nodes {
		startHolder(t, n)
	}
	c.createTopic(readingTopic, 1)
	return &sharingSite{t: t, c: c}
}

// plugInBack gives a node a second cable, to the network on which the nodes find each other.
func plugInBack(t *testing.T, i int, n *node) {
	if i == 0 {
		must(t, "ip", "link", "add", "br1", "type", "bridge")
		must(t, "ip", "link", "set", "br1", "up")
	}
	ip := fmt.Sprintf("10.78.0.%d", 11+i)
	n.gossip = ip + ":7946"
	must(t, "ip", "link", "add", "b-"+n.name, "type", "veth", "peer", "name", "eth1", "netns", n.name)
	must(t, "ip", "link", "set", "b-"+n.name, "master", "br1", "up")
	must(t, "ip", "-n", n.name, "addr", "add", ip+"/24", "dev", "eth1")
	must(t, "ip", "-n", n.name, "link", "set", "eth1", "up")
}

// startHolder runs beside a node what its unit edged-address@ runs.
func startHolder(t *testing.T, n *node) {
	edgectl := filepath.Join(filepath.Dir(edged(t)), "edgectl")
	socket := filepath.Join(n.dir, "data", wire.LocalSocket)
	log := filepath.Join(n.dir, "holder.log")
	line := slices.Concat(n.prefix, []string{edgectl, "--node", socket, "address", "hold", sharedIP})
	proc, err := nodeproc.Start(nodeproc.Command{Line: line, Log: log, Home: n.dir})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := proc.Stop(waitTimeout); err != nil || t.Failed() {
			t.Logf("the holder of %s: %v\n%s", n.name, err, tail(nodeproc.ReadLog(log)))
		}
	})
}

// holder waits until exactly one node has the shared address, and returns it.
func (s *sharingSite) holder() (holder *node) {
	eventually(s.t, "one node has the shared address", func() error {
		holders := slices.DeleteFunc(slices.Clone(s.c.nodes), func(n *node) bool {
			out, err := exec.Command("ip", "-n", n.name, "addr", "show", "eth0").Output()
			return err != nil || !strings.Contains(string(out), sharedIP+"/")
		})
		if len(holders) != 1 {
			return fmt.Errorf("%d have it", len(holders))
		}
		holder = holders[0]
		return nil
	})
	return holder
}

// checkStaysAside checks that a failing node is not ready, and does not compete with the others for the shared address.
func (s *sharingSite) checkStaysAside(n *node) {
	if n.ready(s.t) == nil {
		s.t.Errorf("%s is ready although it still fails", n.name)
	}
	const change, lowered = "Changing effective priority", " from 150 to 100"
	log := nodeproc.ReadLog(filepath.Join(n.dir, "holder.log"))
	last := log[max(0, strings.LastIndex(log, change)):]
	if !strings.HasPrefix(last, change+lowered) {
		s.t.Errorf("%s has the priority of a ready node although it still fails:\n%s", n.name, last)
	}
}

func (s *sharingSite) otherThan(nodes ...*node) *node {
	return s.c.nodes[slices.IndexFunc(s.c.nodes, func(n *node) bool { return !slices.Contains(nodes, n) })]
}

// startWriters starts the columns of the table. The Kafka clients and the Go client know all nodes. A client of MQTT or
// HTTP knows one address: that of a node that does not fail, or the shared one.
func (s *sharingSite) startWriters(bystander *node) {
	var ips []string
	for _, n := range s.c.nodes {
		ips = append(ips, n.ip)
	}
	all := s.c.bootstrap(nil)
	s.writers = []*writer{
		goWriter(s.t, "Go client", ips),
		kafkaWriter(s.t, "librdkafka", "confluent", all, ""),
		kafkaWriter(s.t, "Java", "java", all, ""),
		kafkaWriter(s.t, "franz-go", "kgo", all, ""),
		mqttWriter(s.t, "MQTT", bystander.ip),
		httpWriter(s.t, "HTTP", bystander.ip),
	}
	atShared := []*writer{
		kafkaWriter(s.t, "shared: librdkafka", "confluent", sharedIP+":9092", ""),
		kafkaWriter(s.t, "shared: Java", "java", sharedIP+":9092", ""),
		mqttWriter(s.t, "shared: MQTT", sharedIP),
		httpWriter(s.t, "shared: HTTP", sharedIP),
	}
	for _, w := range atShared {
		w.isAtShared = true
	}
	s.writers = append(s.writers, atShared...)
	if !short {
		const connect = "socket.connection.setup.timeout.ms=1000 "
		s.writers = append(s.writers,
			kafkaWriter(s.t, "tuned: librdkafka", "confluent", all,
				connect+"socket.timeout.ms=2000 topic.metadata.refresh.interval.ms=1000"),
			kafkaWriter(s.t, "tuned: Java", "java", all, connect+"request.timeout.ms=1500"))
	}
}

// lead lets a node lead all that the writers write to.
func (s *sharingSite) lead(n *node) {
	cl, err := client.New(client.Config{Nodes: []string{n.ip}})
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = cl.Close() }() // It returns nil.
	for _, name := range []string{readingTopic, mqttLog} {
		s.loadUntil(n.name+" leads "+name, func() error {
			ctx, cancel := context.WithTimeout(s.t.Context(), sentAwayWithin)
			defer cancel()
			topic, err := cl.Admin().Topic(ctx, name)
			for _, p := range topic.Partitions {
				req := wire.TransferLeaderRequest{Topic: name, Partition: p.Partition, To: record.NodeID(n.addr.NodeID)}
				if _, err := cl.Admin().TransferLeader(ctx, req); err != nil {
					return err
				}
			}
			return err
		})
	}
}

// load has all writers write for a while.
func (s *sharingSite) load(d time.Duration) {
	tick := time.NewTicker(readingEvery)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); <-tick.C {
		for _, w := range slices.Concat(s.writers, s.newcomers) {
			w.send(1)
		}
	}
}

func (s *sharingSite) loadUntil(what string, ok func() error) {
	s.t.Helper()
	end := time.Now().Add(2 * waitTimeout)
	for err := ok(); err != nil; err = ok() {
		if time.Now().After(end) {
			s.t.Fatalf("%s: %v", what, err)
		}
		s.load(5 * readingEvery)
	}
}

func (s *sharingSite) allHaveAcks() error {
	if i := slices.IndexFunc(s.writers, func(w *writer) bool { return !w.hasAck() }); i >= 0 {
		return fmt.Errorf("%s has no acknowledgement", s.writers[i].column)
	}
	return nil
}

// allKeepUp writes for a moment, and returns an error if a writer pauses. It forgets all earlier pauses.
func (s *sharingSite) allKeepUp() error {
	const watched, usualPause = 2 * time.Second, time.Second
	for _, w := range s.writers {
		w.takePause()
	}
	s.load(watched)
	for _, w := range s.writers {
		if pause := w.takePause(); pause > usualPause {
			return fmt.Errorf("%s pauses for %v", w.column, pause)
		}
	}
	return nil
}

// checkNewcomers starts Kafka clients that know only a node that is cut off. Each has to be served.
func (s *sharingSite) checkNewcomers(cutOff *node) {
	const programStarts = 8 * time.Second // Java needs seconds before its first request, on a busy machine.
	const within = programStarts + sentAwayWithin
	for _, name := range []string{"confluent", "java", "kgo"} {
		began := time.Now()
		w := kafkaWriter(s.t, "a new "+name, name, cutOff.addr.Kafka, "")
		s.newcomers = append(s.newcomers, w)
		for !w.hasAck() && time.Since(began) < within {
			s.load(readingEvery)
		}
		if !w.hasAck() {
			s.t.Errorf("%s that starts at the cut-off node is not served within %v", w.column, within)
		}
		s.t.Logf("%s is served after %v", w.column, time.Since(began).Round(readingEvery))
	}
}

// checkRecords ends the writers, and compares their acknowledgements with what is stored.
func (s *sharingSite) checkRecords() {
	all := slices.Concat(s.writers, s.newcomers)
	for _, w := range all {
		w.finish()
	}
	stored := map[string]storedTopic{readingTopic: s.c.read(readingTopic), mqttLog: s.c.read(mqttLog)}
	for _, w := range all {
		promise := mode{name: driver.Default, ordered: w.isIdempotent, once: w.isIdempotent}
		judge := testedClient{tolerated: w.tolerated}
		s.t.Logf("%s, %s", w.column, judge.checkProducer(s.t, stored[w.topic], w.producer, promise))
	}
}
