package test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"edged/record"
	"edged/transport/wire"
)

// startFirstAndSecond starts a node, lets a second one join, and makes the topic t on both.
func startFirstAndSecond(t *testing.T) (c *cluster, first, second *node) {
	notInShort(t)
	t.Parallel()
	first = newNode(t, "n1")
	first.start()
	eventually(t, "n1 is ready", first.ready)
	second = newNode(t, "n2", "--join", first.addr.Gossip)
	second.start()
	c = &cluster{t: t, nodes: []*node{first, second}}
	c.awaitFormed()
	c.createTopic("t", 4, nil)
	awaitPairWell(first, first, second)
	return c, first, second
}

// awaitPair waits until a node describes the two nodes as ok wants it.
func awaitPair(n *node, what string, ok func(wire.Pair) bool) {
	n.t.Helper()
	eventually(n.t, n.name+" says: "+what, func() error {
		var st wire.Status
		out, errOut, code := ctl{nodes: []*node{n}}.run(n.t, "--json", "status")
		if code != 0 {
			return errors.New(errOut)
		}
		if err := json.Unmarshal([]byte(out), &st); err != nil || ok(st.Pair) {
			return err
		}
		return fmt.Errorf("%+v", st.Pair)
	})
}

// awaitPairWell waits until the nodes say that both are in sync, and that first has the only vote.
func awaitPairWell(first *node, asked ...*node) {
	first.t.Helper()
	for _, n := range asked {
		awaitPair(n, first.name+" is the first", func(p wire.Pair) bool {
			return p.Well && p.First == record.NodeID(first.addr.NodeID) && p.SecondMayFail && !p.FirstMayFail && p.OneDisk == 0
		})
	}
}

func pairSays(text string) func(wire.Pair) bool {
	return func(p wire.Pair) bool { return strings.Contains(p.Text, text) }
}

// finishWithin ends a load, in which no write may have failed, and no partition may have paused longer than limit.
func finishWithin(t *testing.T, l *load, limit time.Duration) {
	t.Helper()
	r := l.finish()
	t.Logf("%v; longest pause %v", r, r.longestGap())
	if len(r.errs) > 0 || r.longestGap() > limit {
		t.Errorf("%v; longest pause %v: %s", r, r.longestGap(), l.errText())
	}
}

func TestPlannedStop_writesGoOnThroughARestartOfEitherOfTwo(t *testing.T) {
	c, first, second := startFirstAndSecond(t)
	l := c.startLoad("t", loadConfig{})
	for _, n := range []*node{first, second} {
		l.awaitAcks(50)
		t.Logf("%s stopped in %v", n.name, n.stop())
		l.awaitAcks(100)
		other := c.others(n)[0]
		awaitPair(other, "it goes on", pairSays(other.name+" goes on without "+n.name+". New records are on one disk only."))
		if other.metric("edged_one_disk_partitions") < 4 {
			t.Error("the metric does not count the partitions on one disk")
		}
		ctl{nodes: []*node{other}}.must(t, "topic", "create", "without-"+n.name)
		n.start()
		eventually(t, n.name+" is ready", n.ready)
		awaitPairWell(first, other, n)
	}
	l.awaitAcks(50)
	finishWithin(t, l, 5*time.Second)

	first.kill()
	awaitPair(second, "it waits", pairSays("n2 waits for n1. Check that n1 is running and reachable. If it is permanently lost, run on n2: edgectl node recover"))
	if took := second.stop(); took > 10*time.Second {
		t.Errorf("the stop beside a dead node took %v", took)
	}
}

func TestPlannedStop_twoNodesComeBackWholeAfterTheSiteWasShutDown(t *testing.T) {
	c, first, second := startFirstAndSecond(t)
	l := c.startLoad("t", loadConfig{timeout: 2 * waitTimeout})
	together := func() {
		first.signal(syscall.SIGTERM)
		second.stop()
		if err := first.proc.Wait(); err != nil {
			t.Error(err)
		}
	}
	for _, round := range []struct {
		stop  func()
		start []*node
	}{
		{func() { first.stop(); second.stop() }, []*node{first, second}},
		{func() { second.stop(); first.stop() }, []*node{second, first}},
		{together, []*node{second, first}},
	} {
		l.awaitAcks(50)
		began := time.Now()
		round.stop()
		t.Logf("both stopped in %v", time.Since(began))
		for _, n := range round.start {
			n.start()
		}
		c.awaitFormed()
		awaitPairWell(first, first, second)
	}
	l.awaitAcks(50)
	if r := l.finish(); len(r.errs) > 0 {
		t.Errorf("%v: %s", r, l.errText())
	}
}

func TestWitness_letsEitherNodeGoOnAfterTheOthersDeath(t *testing.T) {
	c, first, second := startFirstAndSecond(t)
	w := newNode(t, "w", "--role", "witness", "--join", first.addr.Gossip)
	w.start()
	either := func(asked ...*node) {
		for _, n := range asked {
			awaitPair(n, "either may fail", func(p wire.Pair) bool { return p.Well && p.FirstMayFail && p.SecondMayFail })
		}
	}
	either(w, first, second)
	if err := w.ready(); err == nil || !strings.Contains(err.Error(), "witness") || w.addr.MQTT != "" {
		t.Errorf("/readyz: %v; MQTT at %q", err, w.addr.MQTT)
	}
	l := c.startLoad("t", loadConfig{})
	for _, n := range []*node{first, second} {
		l.awaitAcks(50)
		n.kill()
		l.awaitAcks(200)
		other := c.others(n)[0]
		eventually(t, other.name+" leads the metadata", func() error {
			var st wire.Status
			if (ctl{nodes: []*node{other}}).json(t, &st, "status"); st.MetadataLeader != record.NodeID(other.addr.NodeID) {
				return fmt.Errorf("node %d does", st.MetadataLeader)
			}
			return nil
		})
		n.start()
		eventually(t, n.name+" is ready", n.ready)
		either(n, other)
	}
	l.awaitAcks(50)
	finishWithin(t, l, 5*time.Second)

	ctl{nodes: []*node{w}, stdin: "by the witness\n"}.must(t, "produce", "t")
	if list := (ctl{nodes: []*node{w}}).must(t, "node", "list"); !strings.Contains(list, "alive, witness") {
		t.Errorf("node list:\n%s", list)
	}
	t.Logf("the witness takes %d MiB", w.rss()>>20)
}

func TestWitness_isRefusedWhereRecordsNeedTheNode(t *testing.T) {
	_, first, second := startFirstAndSecond(t)
	alone := newNode(t, "w", "--role", "witness")
	if code, out := runEdged(t, alone.command()[1:]...); code != 78 || !strings.Contains(out, "a witness founds no cluster") {
		t.Errorf("a witness alone: exit code %d: %s", code, out)
	}
	second.stop()
	if code, out := runEdged(t, append(second.command()[1:], "--role", "witness")...); code != 78 || !strings.Contains(out, "n2 holds") {
		t.Errorf("a node with records as a witness: exit code %d: %s", code, out)
	}
	second.start()
	eventually(t, "n2 is ready", second.ready)
	awaitPairWell(first, first, second)
}
