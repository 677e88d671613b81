//go:build linux

package interop

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/test/interop/driver"
)

// TestConsumerProtocol runs the clients that know the consumer protocol of KIP-848. A short run has only the quickest.
func TestConsumerProtocol(t *testing.T) {
	t.Parallel()
	for _, known := range kafkaClients {
		if !slices.Contains([]string{"java", "confluent", "kgo"}, known.name) || !chosen(known.name) ||
			(short && known.name != "kgo") {
			continue
		}
		t.Run(known.name, func(t *testing.T) {
			t.Parallel()
			j := &testedClient{name: known.name + ", KIP-848", client: known.name}
			row := newRow(t, j)
			installed := testedClient{name: known.name}
			known.install(t, &installed)
			j.argv, j.dir = installed.argv, installed.dir
			j.version = j.ask(t)
			c := startNodes(t, 3, func(_ int, n *node) { n.openDoor(freePort(t, n.ip)) })
			scenario := func(name string, run func(*team) string) {
				row.run(name, func(t *testing.T) string { return run(newTeam(t, j, c, name)) })
			}
			scenario("kill", (*team).outlivesItsCoordinator)
			if short {
				return
			}
			scenario("proxy", func(g *team) string { g.useProxy(); return g.outlivesItsCoordinator() })
			scenario("static", (*team).keepsStaticRangesOfAPattern)
			scenario("migration", (*team).changesProtocol)
			scenario("proxy-migration", func(g *team) string { g.useProxy(); return g.changesProtocol() })
		})
	}
}

// team is a consumer group of one client's drivers, and the topic of the same name.
type team struct {
	t               *testing.T
	j               *testedClient
	c               *cluster
	name, bootstrap string
	all             []*program // also those that have ended
	sent            []string
}

func newTeam(t *testing.T, j *testedClient, c *cluster, name string) *team {
	c.t = t
	c.createTopic(name, groupPartitions)
	return &team{t: t, j: j, c: c, name: name, bootstrap: c.bootstrap(nil)}
}

// useProxy sends the members to a node that does not coordinate the group.
func (g *team) useProxy() {
	coordinator := g.c.coordinator(g.name)
	g.bootstrap = g.c.nodes[(slices.Index(g.c.nodes, coordinator)+1)%len(g.c.nodes)].door
}

// join starts a member. settings are variables of the driver.
func (g *team) join(topic, protocol string, settings ...string) *program {
	j := *g.j
	j.login = append(settings, "GROUP_PROTOCOL="+protocol)
	g.all = append(g.all, j.run(g.t, "consume", g.bootstrap, topic, g.name))
	return g.all[len(g.all)-1]
}

// write produces to a topic for a while, and waits until the members have read it all.
func (g *team) write(topic string, d time.Duration) {
	g.t.Helper()
	writer := &testedClient{name: "kgo"}
	inGo(g.t, writer)
	p := writer.produce(g.t, g.c.bootstrap(nil), topic, driver.Default, "default", fmt.Sprintf("r%d_", len(g.sent)))
	p.send(keys)
	load([]*producer{p}, d)
	p.allAcked()
	g.sent = append(g.sent, p.sent...)
	if err := awaitConsumed(g.sent, g.all...); err != nil {
		g.t.Fatal(err)
	}
}

// handover is a partition that a member gets or gives up.
type handover struct {
	member    *program
	gets      bool
	partition string // TOPIC/NUMBER
	at        int64
}

// handovers returns what members have reported so far, in order of time.
func handovers(members ...*program) (all []handover) {
	for _, m := range members {
		m.mu.Lock()
		for _, line := range m.said {
			h, verb := handover{member: m}, ""
			if _, err := fmt.Sscan(line, &verb, &h.partition, &h.at); err == nil && (verb == "gets" || verb == "gives") {
				h.gets = verb == "gets"
				all = append(all, h)
			}
		}
		m.mu.Unlock()
	}
	slices.SortStableFunc(all, func(a, b handover) int { return cmp.Compare(a.at, b.at) })
	return all
}

// owned returns the partitions that a member has now, sorted.
func owned(m *program) []string {
	has := map[string]bool{}
	for _, h := range handovers(m) {
		if has[h.partition] = true; !h.gets {
			delete(has, h.partition)
		}
	}
	return slices.Sorted(maps.Keys(has))
}

// awaitShares waits until the members own equal shares of so many partitions.
func (g *team) awaitShares(partitions int, members ...*program) {
	g.t.Helper()
	eventually(g.t, fmt.Sprintf("%d members share %d partitions", len(members), partitions), func() error {
		for i, m := range members {
			m.alive()
			if has := owned(m); len(has) != partitions/len(members) {
				return fmt.Errorf("member %d owns %q", i, has)
			}
		}
		return nil
	})
}

// awaitStable waits until the coordinator describes a stable group of the consumer protocol.
func (g *team) awaitStable(members int, assignor string) {
	g.t.Helper()
	eventually(g.t, "the group is stable", func() error {
		ctx, cancel := context.WithTimeout(g.t.Context(), 10*time.Second)
		defer cancel()
		all, err := g.c.adm.DescribeConsumerGroups(ctx, g.name)
		if d := all[g.name]; err != nil || d.Err != nil || d.State != "Stable" || len(d.Members) != members || d.AssignorName != assignor {
			return fmt.Errorf("%+v, %v", d, err)
		}
		return nil
	})
}

// end stops the members that are left. No partition may have had two owners, and the offsets must be the ends.
func (g *team) end(members ...*program) (twice int) {
	g.t.Helper()
	for _, m := range members {
		m.alive()
		m.finish()
	}
	owners := map[string]*program{}
	for _, h := range handovers(g.all...) {
		if other := owners[h.partition]; h.gets && other != nil && other != h.member {
			g.t.Errorf("member %d gets %s while member %d owns it", slices.Index(g.all, h.member), h.partition, slices.Index(g.all, other))
		}
		if owners[h.partition] = nil; h.gets {
			owners[h.partition] = h.member
		}
	}
	for _, m := range g.all {
		g.j.checkErrors(g.t, m)
	}
	ends := g.c.ends(g.name)
	eventually(g.t, "committed offsets", func() error {
		ctx, cancel := context.WithTimeout(g.t.Context(), 10*time.Second)
		defer cancel()
		got, err := g.c.adm.FetchOffsets(ctx, g.name)
		for p, end := range ends {
			if o, _ := got.Lookup(g.name, p); end > 0 && o.At != end {
				return fmt.Errorf("partition %d: committed is %d, the end is %d (%v)", p, o.At, end, err)
			}
		}
		return nil
	})
	for _, times := range consumed(g.all...) {
		twice += times - 1
	}
	return twice
}

// outlivesItsCoordinator checks that the coordinator's death moves no partition, and a new member only its own share.
func (g *team) outlivesItsCoordinator() string {
	a, b := g.join(g.name, "consumer"), g.join(g.name, "consumer")
	g.awaitShares(groupPartitions, a, b)
	g.awaitStable(2, "uniform")
	g.write(g.name, 0)
	before := len(handovers(a, b))
	victim := g.c.coordinator(g.name)
	victim.kill()
	g.write(g.name, time.Second)
	newcomer := g.join(g.name, "consumer") // gets its share only if the others have found the new coordinator
	g.awaitShares(groupPartitions, a, b, newcomer)
	if moved := handovers(a, b)[before:]; len(moved) != groupPartitions/3 {
		g.t.Errorf("the others should only give up the new member's share: %+v", moved)
	}
	victim.launch(g.t)
	victim.awaitReady(g.t)
	g.write(g.name, time.Second)
	a.finish()
	g.awaitShares(groupPartitions, b, newcomer)
	g.write(g.name, 0)
	return fmt.Sprintf("2, 3, 2 members, %d records, %d read twice", len(g.sent), g.end(b, newcomer))
}

// keepsStaticRangesOfAPattern checks that range keeps equal numbers together, also of a topic that appears later, and that
// a static member finds its partitions again after a restart and a kill of the coordinator.
func (g *team) keepsStaticRangesOfAPattern() string {
	g.c.createTopic(g.name+"-not", 1)
	join := func(instance string) *program {
		return g.join("^"+g.name+"[0-9]*$", "consumer", "GROUP_ASSIGNOR=range", "GROUP_INSTANCE="+instance)
	}
	a, b := join("a"), join("b")
	g.awaitShares(groupPartitions, a, b)
	g.c.createTopic(g.name+"2", groupPartitions)
	g.awaitShares(2*groupPartitions, a, b)
	g.awaitStable(2, "range")
	had, before := owned(a), len(handovers(b))
	for i, p := range had[:groupPartitions/2] {
		if twin := strings.Replace(p, "/", "2/", 1); had[groupPartitions/2+i] != twin {
			g.t.Errorf("the owner of %s lacks %s: %q", p, twin, had)
		}
	}
	g.write(g.name, 0)
	g.write(g.name+"2", 0)
	a.finish()
	victim := g.c.coordinator(g.name)
	victim.kill()
	victim.launch(g.t)
	victim.awaitReady(g.t)
	a = join("a")
	g.awaitShares(2*groupPartitions, a, b)
	g.write(g.name, 0)
	if has, moved := owned(a), handovers(b)[before:]; !slices.Equal(has, had) || len(moved) > 0 {
		g.t.Errorf("the member had %q and has %q; the other one: %+v", had, has, moved)
	}
	return fmt.Sprintf("range, a pattern, %d read twice", g.end(a, b))
}

// changesProtocol restarts the members one by one with the consumer protocol, and then with the classic one.
func (g *team) changesProtocol() string {
	a, b := g.join(g.name, "classic"), g.join(g.name, "classic")
	g.awaitShares(groupPartitions, a, b)
	for _, protocol := range []string{"consumer", "classic"} {
		g.write(g.name, 0)
		a.finish()
		a = g.join(g.name, protocol)
		g.awaitShares(groupPartitions, a, b) // one of each protocol
		g.write(g.name, time.Second)
		b.finish()
		b = g.join(g.name, protocol)
		g.awaitShares(groupPartitions, a, b)
		if protocol == "consumer" {
			g.awaitStable(2, "uniform")
		}
	}
	g.write(g.name, 0)
	if twice := g.end(a, b); twice > 0 {
		g.t.Errorf("%d of %d records were read twice", twice, len(g.sent))
	}
	return fmt.Sprintf("classic, consumer, classic, %d records each once", len(g.sent))
}

// groupKinds checks that Kafka's tools show groups of both protocols, the quorum of the metadata, and settings.
func (s *shell) groupKinds(t *testing.T) string {
	s.t = t
	j := &testedClient{name: "kgo"}
	inGo(t, j)
	modern, classic := newTeam(t, j, s.c, "modern"), newTeam(t, j, s.c, "classic")
	a, b := modern.join("modern", "consumer"), classic.join("classic", "classic")
	modern.awaitShares(groupPartitions, a)
	classic.awaitShares(groupPartitions, b)
	s.must([]string{`^modern\s+Consumer\s+Stable`, `^classic\s+Classic\s+Stable`}, groupTool, "--list", "--type", "--state")
	s.must([]string{`^modern\s.*\smodern:0,1,2,3,4,5\s`, `^classic\s.*\sclassic:0,1,2,3,4,5\s`},
		groupTool, "--describe", "--group", "modern", "--group", "classic", "--members", "--verbose")
	s.must([]string{`^modern\s+modern\s+5\s.*kgo`}, groupTool, "--describe", "--group", "modern")
	s.must([]string{`^modern\s+Consumer\s+consumer`}, tools+"GroupsCommand", "--list")
	a.finish()
	b.finish()
	s.must([]string{`^modern\s+modern\s+5\s+0`},
		groupTool, "--reset-offsets", "--group", "modern", "--topic", "modern", "--to-earliest", "--execute")
	s.must([]string{"successful"}, groupTool, "--delete", "--group", "modern")
	s.must([]string{`\sLeader\s*$`, `\s0\s.*\sFollower\s*$`}, tools+"MetadataQuorumCommand", "describe", "--replication")
	s.must([]string{`^MaxFollowerLag:\s+\d`}, tools+"MetadataQuorumCommand", "describe", "--status")
	s.must([]string{"Completed"}, configTool, "--alter", "--topic", "modern", "--add-config", "retention.ms=0")
	s.must([]string{"retention.ms=0 "}, configTool, "--describe", "--entity-type", "topics")
	s.must(nil, configTool, "--describe", "--entity-type", "groups")
	s.must(nil, tools+"ClientMetricsCommand", "--list")
	s.must([]string{`Partition: 0\s`, `Partition: 5\s`},
		topicTool, "--describe", "--topic", "modern", "--partition-size-limit-per-response", "2")
	return "consumer-groups and groups with both protocols, metadata-quorum, client-metrics --list"
}
