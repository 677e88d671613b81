//go:build linux

package interop

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// linksPlan is the size of a run of TestMQTTLinks. The intervals are means.
type linksPlan struct {
	clients      int
	duration     time.Duration
	publishEvery time.Duration // for each client
	dropEvery    time.Duration // for each link
	killEvery    time.Duration // counted from the time when the cluster is whole again
}

const (
	// willDeadline is how long docs/reference/mqtt.md gives the wills of a dead node's clients.
	willDeadline = 10 * time.Second
	// lostBefore is how long before the end of the faults each seventh client loses its link altogether.
	lostBefore = 3 * time.Second
	// maxProblems bounds the problems of one kind in a report.
	maxProblems = 12
)

var linksClient = &testedClient{name: "flaky links", version: "paho, mqtt.js, mosquitto"}

// TestMQTTLinks drops the links of real clients at random while nodes are killed. After a calm each acknowledged
// message has reached each subscribed session, in its publisher's order, with QoS 2 once, and each node has the true
// retained messages. Then the clients that were lost return, and all of that holds again.
//
// FOR is the duration of the full form, with 200 clients. EDGED_TEST_KEEP keeps a trace of each client's packets.
func TestMQTTLinks(t *testing.T) {
	if !chosen("paho") || !chosen("mqttjs") || !chosen("mosquitto") {
		t.Skip("not chosen")
	}
	plan := linksPlan{36, 10 * time.Second, 400 * time.Millisecond, 3 * time.Second, 2 * time.Second}
	if text := os.Getenv("FOR"); text != "" {
		duration, err := time.ParseDuration(text)
		if err != nil {
			t.Fatalf("FOR: %v", err)
		}
		plan = linksPlan{200, duration, time.Second, 15 * time.Second, 8 * time.Second}
	}
	newRow(t, linksClient).run("drops and kills", func(t *testing.T) string {
		c := startNodes(t, 3, withMQTT(t))
		var addrs []string
		for _, n := range c.nodes {
			addrs = append(addrs, n.mqtt)
		}
		f := newFleet(t, plan.clients, addrs)
		f.connect()
		eventually(t, "all clients have subscribed", f.subscribed)
		var lost []*member
		for i := 4; i < len(f.members); i += 7 {
			lost = append(lost, f.members[i])
		}
		kills, lastKill := f.disturb(c, plan, lost)
		<-time.After(time.Until(lastKill.Add(willDeadline))) // a wrong will has had its time
		// On a busy machine clients fall behind, the more the longer the run is.
		timeout := max(waitTimeout, plan.duration/2)
		f.settle("after the calm", timeout, addrs, lost)
		for _, m := range lost {
			m.link.setDown(false)
		}
		f.settle("after the lost clients have returned", timeout, addrs, nil)
		return f.summary(plan, kills, len(lost))
	})
}

func (f *fleet) subscribed() error {
	for _, m := range f.members {
		m.link.mu.Lock()
		ready := m.link.ledger.subscribed || (m.kind == mosquittoPub && m.link.ledger.connects > 0)
		m.link.mu.Unlock()
		if !ready {
			return fmt.Errorf("%v has not", m)
		}
	}
	return nil
}

// pause waits for a random time with the given mean. It reports false if ctx ends first.
func pause(ctx context.Context, mean time.Duration) bool {
	select {
	case <-time.After(rand.N(2 * mean)):
		return true
	case <-ctx.Done():
		return false
	}
}

// disturb publishes, drops links and kills nodes for the plan's duration. It returns with all nodes running.
func (f *fleet) disturb(c *cluster, plan linksPlan, lost []*member) (kills int, lastKill time.Time) {
	ctx, cancel := context.WithTimeout(f.t.Context(), plan.duration)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for _, m := range f.members {
		running.Go(func() {
			for pause(ctx, plan.dropEvery) {
				m.link.schedule(randomDrop(40))
			}
			m.link.schedule(nil)
		})
	}
	for _, m := range f.publishers {
		running.Go(func() {
			for pause(ctx, plan.publishEvery) {
				f.publish(m)
			}
		})
	}
	running.Go(func() {
		select {
		case <-time.After(plan.duration - lostBefore):
			for _, m := range lost {
				m.link.setDown(true)
			}
		case <-ctx.Done():
		}
	})
	for ; pause(ctx, plan.killEvery); kills++ {
		victim := c.nodes[rand.IntN(len(c.nodes))]
		if kills%3 < 2 {
			victim = c.leader([]string{"__mqtt", "mqtt"}[kills%3], 0)
		}
		victim.kill()
		lastKill = time.Now()
		f.t.Logf("%s: killed %s", lastKill.UTC().Format("15:04:05.000"), victim.name)
		pause(ctx, plan.killEvery/2)
		victim.launch(f.t)
		victim.awaitReady(f.t)
		eventually(f.t, "the cluster is whole", c.whole)
	}
	return kills, lastKill
}

// publish has a client publish its next number. mosquitto_pub gets one only on a settled connection, because it would
// send a new message ahead of those that it repeats after CONNACK.
func (f *fleet) publish(m *member) {
	connection, age := m.link.connectedFor()
	if m.kind == mosquittoPub && age < 200*time.Millisecond {
		return
	}
	if err := m.publish(connection); err != nil {
		f.t.Errorf("%v: %v", m, err)
	}
}

// settle waits until all laws hold. The lost clients have no link.
func (f *fleet) settle(when string, timeout time.Duration, nodes []string, lost []*member) {
	began := time.Now()
	err := await(timeout, func() error {
		checkBegan := time.Now()
		problems := f.checkConnections(lost)
		all := map[*member]snapshot{}
		for _, m := range f.members {
			all[m] = m.snapshot()
		}
		err := errors.Join(problems, f.checkMessages(all, lost), f.checkRetained(all, nodes, lost))
		if err != nil {
			<-time.After(time.Since(checkBegan)) // a check costs too much for each poll
		}
		return err
	})
	if err != nil {
		f.t.Errorf("%s (the traces are in %s):\n%v", when, f.dir, err)
		f.checkViolations()
		f.t.FailNow()
	}
	f.t.Logf("%s: all laws hold after %.1f s", when, time.Since(began).Seconds())
}

func problemsOf(what string, problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	shown := problems[:min(len(problems), maxProblems)]
	return fmt.Errorf("\n%d problems with %s:\n  %s", len(problems), what, strings.Join(shown, "\n  "))
}

func (f *fleet) checkConnections(lost []*member) error {
	var problems []string
	for _, m := range f.members {
		connection, _ := m.link.connectedFor()
		switch {
		case m.link.halfOpen():
			problems = append(problems, fmt.Sprintf("a node still holds a dropped connection of %v", m))
		case slices.Contains(lost, m):
		case connection == 0:
			problems = append(problems, fmt.Sprintf("%v is not connected", m))
		case m.kind == mosquittoPub && m.publishedOn != connection:
			f.publish(m) // in place of "online"
			problems = append(problems, fmt.Sprintf("%v has not published on its last connection", m))
		}
	}
	return problemsOf("connections", problems)
}

// checkMessages checks each subscriber twice: by the packets at its proxy, and by what its application got.
func (f *fleet) checkMessages(all map[*member]snapshot, lost []*member) error {
	var unacked, wire, app []string
	for _, m := range f.members {
		if slices.Contains(lost, m) {
			continue
		}
		s := all[m]
		if len(s.acked) != s.published {
			unacked = append(unacked, fmt.Sprintf("%v: %d of %d are acknowledged", m, len(s.acked), s.published))
		}
		for _, p := range m.follows {
			if d := m.delivery(p, all[p].outbox, s.wire); d.faults() > 0 {
				wire = append(wire, describeDelivery(m, p, d))
			} else if d := m.delivery(p, all[p].outbox, s.app).without(s.excused, p.name); d.faults() > 0 {
				app = append(app, describeDelivery(m, p, d))
			}
		}
	}
	return errors.Join(problemsOf("acknowledgements", unacked), problemsOf("deliveries at the proxy", wire),
		problemsOf("deliveries to the application", app))
}

// delivery checks what m got from a publisher. QoS 1 may repeat.
func (m *member) delivery(pub *member, sent outbox, got inbox) delivery {
	d := checkDelivery(sent, got[pub.name])
	if min(pub.qos, m.subQoS) < 2 {
		d.repeated = nil
	}
	return d
}

func describeDelivery(sub, pub *member, d delivery) string {
	some := func(numbers []int) string { return fmt.Sprint(len(numbers), numbers[:min(len(numbers), 5)]) }
	return fmt.Sprintf("%v from %s (QoS %d): missing %s, out of order %s, repeated %s",
		sub, pub.name, pub.qos, some(d.missing), some(d.late), some(d.repeated))
}

func (f *fleet) checkRetained(all map[*member]snapshot, nodes []string, lost []*member) error {
	want := map[string][]string{}
	for _, m := range f.members {
		isLost := slices.Contains(lost, m)
		if m.kind != mosquittoSub {
			want[m.topic("status")], want[m.topic("state")] = []string{"online"}, m.trueStates(all[m])
		}
		if m.kind == mosquittoPub {
			delete(want, m.topic("status"))
		}
		if isLost {
			want[m.willTopic()] = []string{"offline"}
		}
	}
	retained, errs := make([]map[string]string, len(nodes)), make([]error, len(nodes))
	var reading sync.WaitGroup
	for i, addr := range nodes {
		reading.Go(func() { retained[i], errs[i] = retainedAt(f.t.Context(), addr) })
	}
	reading.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	var problems []string
	for i, got := range retained {
		for topic, values := range want {
			if !slices.Contains(values, got[topic]) {
				problems = append(problems, fmt.Sprintf("%s is %q on n%d, want %q", topic, got[topic], i+1, values))
			}
		}
	}
	slices.Sort(problems)
	return problemsOf("retained messages", problems)
}

// trueStates returns the last acknowledged state. A lost client may also have later, unacknowledged ones.
// A state that the client resent after PUBREL counts if the last state may have been in flight then.
func (m *member) trueStates(s snapshot) (values []string) {
	const window = 20 // of paho/fleet.py
	for n := s.published; n > 0; n-- {
		if !m.isState(n) {
			continue
		}
		if values = append(values, strconv.Itoa(n)); !s.acked[n] {
			continue
		}
		for old := n - window; old < n; old++ {
			if s.resent[old] && m.isState(old) {
				values = append(values, strconv.Itoa(old))
			}
		}
		return values
	}
	return append(values, "")
}

// retainedAt returns the retained messages that a new subscriber gets from a node.
func retainedAt(ctx context.Context, addr string) (map[string]string, error) {
	const timedOut = 27 // the exit code of mosquitto_sub -W
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	args := []string{"-h", host, "-p", port, "-t", "fleet/#", "-v", "--retained-only", "-W", "1"}
	out, err := exec.CommandContext(ctx, mosquittoSub, args...).Output()
	if exit := (*exec.ExitError)(nil); err != nil && (!errors.As(err, &exit) || exit.ExitCode() != timedOut) {
		return nil, fmt.Errorf("reading the retained messages of %s: %w", addr, err)
	}
	retained := map[string]string{}
	for line := range strings.Lines(string(out)) {
		topic, payload, _ := strings.Cut(strings.TrimSpace(line), " ")
		retained[topic] = payload
	}
	return retained, nil
}

func (f *fleet) checkViolations() {
	var problems []string
	for _, m := range f.members {
		m.link.mu.Lock()
		for _, v := range m.link.ledger.violations {
			problems = append(problems, fmt.Sprintf("%v: %s", m, v))
		}
		m.link.mu.Unlock()
	}
	if err := problemsOf("the protocol", problems); err != nil {
		f.t.Error(err)
	}
}

// summary returns the figures of a run, and fails one in which too little happened.
func (f *fleet) summary(plan linksPlan, kills, lost int) string {
	f.checkViolations()
	var drops [dropKinds]int
	var connects, refusals, acked, resent, delivered, repeated, excused int
	all := map[*member]snapshot{}
	for _, m := range f.members {
		all[m] = m.snapshot()
		acked, resent = acked+len(all[m].acked), resent+len(all[m].resent)
		m.link.mu.Lock()
		connects, refusals = connects+m.link.ledger.connects, refusals+m.link.ledger.refusals
		for kind, n := range m.link.drops {
			drops[kind] += n
		}
		m.link.mu.Unlock()
	}
	for _, m := range f.members {
		for _, p := range m.follows {
			delivered += len(all[p].acked)
			repeated += len(checkDelivery(all[p].outbox, all[m].wire[p.name]).repeated)
			excused += m.delivery(p, all[p].outbox, all[m].app).faults()
		}
	}
	if kills == 0 || acked == 0 || slices.Contains(drops[:], 0) {
		f.t.Errorf("too little happened: %d kills, %d messages, drops %v", kills, acked, drops)
	}
	return fmt.Sprintf("%d clients for %v, %d kills, %d resets, %d closes, %d half-open, %d black holes, %d clients lost, "+
		"%d connects, %d refused; %d acknowledged, %d deliveries, none missing, %d with QoS 1 repeated, "+
		"%d with QoS 2 resent by their client after PUBREL, %d lost, late or repeated inside mosquitto_sub",
		plan.clients, plan.duration, kills, drops[dropReset], drops[dropClose], drops[dropHalfOpen], drops[dropBlackHole],
		lost, connects, refusals, acked, delivered, repeated, resent, excused)
}
