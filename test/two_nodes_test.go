//go:build linux

package test

import (
	"fmt"
	"testing"
	"time"
)

// The second of two nodes freezes while it leads half of the partitions, comes back and is killed. A topic is under
// load, and hundreds of partitions sleep.
func TestTwoNodes_writesGoOnWhenTheSecondDies(t *testing.T) {
	notInShort(t)
	t.Parallel()
	c := startCluster(t, 1)
	first := c.nodes[0]
	second := newNode(t, "n2", "--join", first.addr.Gossip)
	second.start()
	c.nodes = append(c.nodes, second)
	c.awaitFormed()
	c.createTopic("t", 4, nil)
	c.createTopic("asleep", int32(pick(300, 2000)), nil)
	c.awaitWhole("t", "asleep")
	l := c.startLoad("t", loadConfig{})
	for _, fault := range []struct {
		name       string
		begin, end func()
	}{
		{"SIGSTOP", func() { freeze(t, second) }, func() { thaw(second) }},
		{"kill -9", second.kill, func() { restart(second) }},
	} {
		l.awaitAcks(200)
		before := c.awaitLed("asleep")
		fault.begin()
		began := time.Now()
		eventually(t, "the first node leads every partition alone", func() error { return ledAfter(first, "asleep", before) })
		t.Logf("%s: the sleeping partitions have a leader after %v", fault.name, time.Since(began).Round(time.Millisecond))
		l.awaitAcks(200)
		fault.end()
		c.awaitWhole("t", "asleep")
	}
	r := l.finish()
	t.Logf("%v; the longest pause: %v", r, r.longestGap().Round(time.Millisecond))
	// The pause is about 4 s. Without marks it lasts until the second node is back.
	if len(r.errs) > 0 || r.longestGap() > 20*time.Second {
		t.Errorf("writes paused for %v; errors: %v", r.longestGap(), r.errs)
	}
}

// ledAfter returns an error unless a node has led every partition of a topic into a later epoch than before.
func ledAfter(n *node, topic string, before []partitionState) error {
	parts, err := partitionsAt(n, topic)
	for i, p := range parts {
		if p.leader != n.addr.NodeID || p.epoch <= before[i].epoch {
			return fmt.Errorf("%s/%d: %+v, before %+v", topic, i, p, before[i])
		}
	}
	return err
}
