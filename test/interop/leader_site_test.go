//go:build linux

package interop

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"edged/client"
	"edged/record"
	"edged/test/kit/nodeproc"
	"edged/transport/wire"
)

const (
	sharedIP     = "10.77.0.20"
	sharedKafka  = sharedIP + ":9092"
	readingTopic = "readings"
	mqttLog      = "mqtt"
	// readingEvery is the time between two records of a writer.
	readingEvery = 100 * time.Millisecond
)

// sharingSite is three nodes with their default ports and a shared address, and the clients that write to them.
type sharingSite struct {
	t          *testing.T
	c          *cluster
	holders    map[*node]*nodeproc.Process
	installed  map[string]testedClient
	reader     *column
	subscriber *column // It is nil until startClientsOf.
	writers    []*writer
	newcomers  []*writer // They have started during the failure.
}

func startSite(t *testing.T, hasTwoNetworks bool) *sharingSite {
	c := startNodes(t, 3, func(i int, n *node) {
		plugIn(t, i, n)
		n.listensEverywhere = true
		if hasTwoNetworks {
			plugInBack(t, i, n)
		}
	})
	s := &sharingSite{t: t, c: c, holders: map[*node]*nodeproc.Process{}, installed: installWriters(t)}
	for _, n := range c.nodes {
		s.startHolder(n)
		t.Cleanup(func() {
			if err := s.holders[n].Stop(waitTimeout); err != nil || t.Failed() {
				t.Logf("the holder of %s: %v\n%s", n.name, err, tail(nodeproc.ReadLog(holderLog(n))))
			}
		})
	}
	c.createTopic(readingTopic, 1)
	return s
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

func holderLog(n *node) string { return filepath.Join(n.dir, "holder.log") }

// startHolder runs beside a node what its unit edged-address@ runs.
func (s *sharingSite) startHolder(n *node) {
	edgectl := filepath.Join(filepath.Dir(edged(s.t)), "edgectl")
	socket := filepath.Join(n.dir, "data", wire.LocalSocket)
	line := slices.Concat(n.prefix, []string{edgectl, "--node", socket, "address", "hold", sharedIP})
	proc, err := nodeproc.Start(nodeproc.Command{Line: line, Log: holderLog(n), Home: n.dir})
	if err != nil {
		s.t.Fatal(err)
	}
	s.holders[n] = proc
}

// stop ends a node's holder and then the node, as their units do. The writers go on meanwhile.
func (s *sharingSite) stop(n *node) {
	for _, proc := range []*nodeproc.Process{s.holders[n], n.proc} {
		if err := proc.Signal(syscall.SIGTERM); err != nil {
			s.t.Fatal(err)
		}
		for began := time.Now(); proc.Running(); s.load(readingEvery) {
			if time.Since(began) > waitTimeout {
				s.t.Fatalf("%s does not stop", n.name)
			}
		}
	}
}

// start starts a node and its holder after stop.
func (s *sharingSite) start(n *node) {
	n.launch(s.t)
	s.startHolder(n)
}

// restartEach restarts each node once, as an upgrade does. The node with the address goes first, so that the clients of
// the address meet as many restarts as they can.
func (s *sharingSite) restartEach() {
	var restarted []*node
	for range s.c.nodes {
		n := s.holder()
		if slices.Contains(restarted, n) {
			n = s.otherThan(restarted...)
		}
		s.stop(n)
		s.start(n)
		s.loadUntil(n.name+" is ready", func() error { return n.ready(s.t) })
		s.loadUntil("all clients keep up after the restart of "+n.name, s.allKeepUp)
		restarted = append(restarted, n)
	}
}

// stopOnSlowDisks stops a node while each sync of each node takes as long as on a bad SD card. So the node always has
// requests in hand.
func (s *sharingSite) stopOnSlowDisks(victim *node) {
	const syncTakes, queuesFill = 400 * time.Millisecond, 4 * time.Second
	delay := fmt.Sprintf("inject=fsync,fdatasync:delay_exit=%d", syncTakes.Microseconds())
	var tracers []*nodeproc.Process
	for _, n := range s.c.nodes {
		line := []string{"strace", "-f", "-e", "trace=fsync,fdatasync", "-e", delay, "-p", strconv.Itoa(n.proc.PID())}
		tracer, err := nodeproc.Start(nodeproc.Command{Line: line, Log: syncLog(n), Home: n.dir})
		if err != nil {
			s.t.Fatal(err)
		}
		s.t.Cleanup(tracer.Kill)
		tracers = append(tracers, tracer)
	}
	s.load(queuesFill)
	for _, n := range s.c.nodes {
		if log := nodeproc.ReadLog(syncLog(n)); !strings.Contains(log, "(DELAYED)") {
			s.t.Fatalf("no sync of %s was slow:\n%s", n.name, tail(log))
		}
	}
	if holder := s.holder(); holder != victim {
		s.t.Fatalf("the slow disks have moved the address from %s to %s", victim.name, holder.name)
	}
	s.stop(victim)
	s.load(sentAwayWithin)
	for _, tracer := range tracers {
		tracer.Kill()
	}
}

func syncLog(n *node) string { return filepath.Join(n.dir, "syncs.log") }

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
	log := nodeproc.ReadLog(holderLog(n))
	last := log[max(0, strings.LastIndex(log, change)):]
	if !strings.HasPrefix(last, change+lowered) {
		s.t.Errorf("%s has the priority of a ready node although it still fails:\n%s", n.name, last)
	}
}

func (s *sharingSite) otherThan(nodes ...*node) *node {
	return s.c.nodes[slices.IndexFunc(s.c.nodes, func(n *node) bool { return !slices.Contains(nodes, n) })]
}

// startClients starts the clients that know all nodes, and those that know only the shared address.
func (s *sharingSite) startClients() {
	var ips []string
	for _, n := range s.c.nodes {
		ips = append(ips, n.ip)
	}
	all := s.c.bootstrap(nil)
	s.writers = []*writer{
		goWriter(s.t, ips),
		s.kafkaWriter("librdkafka", "confluent", all),
		s.kafkaWriter("Java", "java", all),
		s.kafkaWriter("franz-go", "kgo", all),
		s.kafkaWriter("librdkafka", "confluent", sharedKafka),
		s.kafkaWriter("idempotent librdkafka", "confluent", sharedKafka, idempotence),
		s.kafkaWriter("Java", "java", sharedKafka),
		mqttWriter(s.t, sharedIP),
		httpWriter(s.t, sharedIP),
	}
	s.reader = kcatReader(s.t)
	if short {
		return
	}
	const connect = "socket.connection.setup.timeout.ms=1000"
	tuned := []*writer{
		s.kafkaWriter("tuned librdkafka", "confluent", all,
			connect, "socket.timeout.ms=2000", "topic.metadata.refresh.interval.ms=1000", idempotence),
		s.kafkaWriter("tuned Java", "java", all, connect, "request.timeout.ms=1500"),
	}
	for _, w := range tuned {
		w.isTuned = true
	}
	s.writers = append(s.writers, tuned...)
}

// startClientsOf starts the clients that know only one node, which must not fail from now on. It also starts the
// subscriber at the shared address, whose messages come from that node. So the subscriber's first ping, which would end
// its pause, is due long after the failure begins.
func (s *sharingSite) startClientsOf(bystander *node) {
	publisher := mqttWriter(s.t, bystander.ip)
	s.writers = append(s.writers, publisher, httpWriter(s.t, bystander.ip))
	s.subscriber = idleSubscriber(s.t, publisher)
}

func (s *sharingSite) columns() (all []*column) {
	for _, w := range s.writers {
		all = append(all, w.column)
	}
	all = append(all, s.reader)
	if s.subscriber != nil {
		all = append(all, s.subscriber)
	}
	return all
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

func (s *sharingSite) allAreServed() error {
	for _, c := range s.columns() {
		if !c.isServed() {
			return fmt.Errorf("%s is not served", c)
		}
	}
	return nil
}

// allKeepUp writes for a moment, and returns an error if a client pauses. It forgets all earlier pauses.
func (s *sharingSite) allKeepUp() error {
	const watched, usualPause = 2 * time.Second, time.Second
	for _, c := range s.columns() {
		c.client.takePause()
	}
	s.load(watched)
	for _, c := range s.columns() {
		if pause := c.client.takePause(); pause > usualPause {
			return fmt.Errorf("%s pauses for %v", c, pause)
		}
	}
	return nil
}

// checkNewcomers starts Kafka clients that know only a node that is cut off. Each has to be served.
func (s *sharingSite) checkNewcomers(cutOff *node) {
	const programStarts = 8 * time.Second // Java needs seconds before its first request, on a busy machine.
	const within = programStarts + sentAwayWithin
	for _, name := range []string{"confluent", "java", "kgo"} {
		// Beside other tests, a JVM without this priority can take all of the time for its own start.
		hurried := s.installed[name]
		hurried.argv = append([]string{"nice", "-n", "-15"}, hurried.argv...)
		s.installed[name] = hurried
		began := time.Now()
		w := s.kafkaWriter("a new "+name, name, cutOff.addr.Kafka)
		s.newcomers = append(s.newcomers, w)
		for !w.isServed() && time.Since(began) < within {
			s.load(readingEvery)
		}
		if !w.isServed() {
			s.t.Errorf("%s that starts at the cut-off node is not served within %v", w.column, within)
		}
		s.t.Logf("%s is served after %v", w.column, time.Since(began).Round(readingEvery))
	}
}

// checkRecords ends the writers, and compares their acknowledgements with what is stored. If all stops were graceful,
// even a writer without idempotence has each record there once.
func (s *sharingSite) checkRecords(wasGraceful bool) {
	all := slices.Concat(s.writers, s.newcomers)
	for _, w := range all {
		w.finish()
	}
	stored := map[string]storedTopic{readingTopic: s.c.read(readingTopic), mqttLog: s.c.read(mqttLog)}
	for _, w := range all {
		promise := mode{name: w.column.String(), ordered: w.isIdempotent, once: w.isIdempotent || wasGraceful}
		judge := testedClient{tolerated: w.tolerated}
		fmt.Println(countLine + judge.checkProducer(s.t, stored[w.topic], w.producer, promise))
	}
	eventually(s.t, "kcat has read each record as often as it is stored", func() error {
		read := consumed(s.reader.client)
		for name, positions := range stored[readingTopic].positions {
			if read[name] != len(positions) {
				return fmt.Errorf("%s is stored %d times, and read %d times", name, len(positions), read[name])
			}
		}
		return nil
	})
}
