package partition

import (
	"testing"
	"time"

	"edged/record"
)

// The second node leads the partition that the returning node prefers, and has nothing to send. So only the returning
// node knows that it still copies from the first node.
func TestCopying_leadershipReturnsAMinuteAfterTheCopy(t *testing.T) {
	c := newCopySite(t, 4)
	preferred := c.addGroup(returning, 1, 0)
	c.transfer(preferred)
	c.await("the second node leads", time.Second, func() bool { return c.leader(preferred) == 1 })
	c.miss(c.groups, 40, 12<<10)
	c.returnOver(20 << 10)
	began := c.now
	stays := func() {
		if c.leader(preferred) != 1 {
			c.fail("the leadership has moved after %v", c.now-began)
		}
	}
	c.awaitWhile("the copy has ended", 3*time.Minute, stays, func() bool { return c.hasCopied(c.groups...) })
	if took := c.now - began; took < c.timing.CalmBeforeReturn+10*time.Second {
		t.Fatalf("the copy has taken only %v", took)
	}
	c.run(c.timing.CalmBeforeReturn - time.Second)
	stays()
	c.await("the preferred node leads", 4*time.Second, func() bool { return c.leader(preferred) == returning })
}

func TestCopying_aRequestAStopAndADrainStillHandOver(t *testing.T) {
	for name, handOver := range map[string]func(*copySite, record.GroupID){
		"request": func(c *copySite, g record.GroupID) {
			c.step(1, &TransferRequest{Group: g, To: c.nodes[returning].id, Done: func(error) {}})
		},
		"stop":  func(c *copySite, _ record.GroupID) { c.step(1, Resign{}) },
		"drain": func(c *copySite, g record.GroupID) { c.reassign(g, c.replicas(g, returning, 0)...) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCopySite(t, 4)
			g := c.addGroup(returning, 1, 0)
			c.transfer(g)
			c.await("the second node leads", time.Second, func() bool { return c.leader(g) == 1 })
			c.miss(c.groups, 40, 12<<10)
			c.returnOver(160 << 10)
			c.run(3 * time.Second)
			handOver(c, g)
			c.await("the returning node leads", 3*time.Second, func() bool { return c.leader(g) == returning })
			if c.hasCopied(c.groups...) {
				t.Error("the copy has ended too soon")
			}
		})
	}
}

func TestCopying_aBacklogOfOneMessageIsACopy(t *testing.T) {
	c := newCopySite(t, 1)
	c.miss(c.groups, 3, 100)
	c.returnOver(1 << 20)
	c.await("the copy has ended", time.Second, func() bool { return c.hasCopied(1) })
	if got, want := c.group(returning, 1).part.CopiesUpTo(), c.group(0, 1).pos.committed; got != want {
		t.Errorf("the backlog ends at entry %d, want %d", got, want)
	}
}

// The node keeps running and keeps its leader, so no start and no election tells it of its backlog.
func TestCopying_aDiskThatWasFullCopiesAfterwards(t *testing.T) {
	c := newCopySite(t, 1)
	c.put(1, 1)
	c.step(returning, DiskRoom{Full: true, Tight: true})
	c.put(1, 3)
	c.run(time.Minute)
	if got := c.group(returning, 1).part.CopiesUpTo(); got != 0 {
		t.Errorf("a replica that takes nothing copies up to entry %d", got)
	}
	c.step(returning, DiskRoom{})
	c.await("the copy has ended", 5*time.Second, func() bool { return c.hasCopied(1) })
	if got, want := c.group(returning, 1).part.CopiesUpTo(), c.group(0, 1).pos.committed; got != want {
		t.Errorf("the backlog ends at entry %d, want %d", got, want)
	}
}

// The follower's window is full most of the time, so it gets entries that are committed already.
func TestCopying_aSlowFollowerThatKeepsUpDoesNotCopy(t *testing.T) {
	c := newCopySite(t, 1)
	c.nodes[returning].slow = 900 * ms
	wasBehind := 0
	for range 3000 {
		c.produce(0, c.newRecord(1, AcksAll))
		c.run(10 * ms)
		if !c.hasCopied(1) {
			wasBehind++
		}
	}
	if wasBehind < 1000 {
		t.Fatalf("the follower was behind only %d times", wasBehind)
	}
	if got := c.group(returning, 1).part.CopiesUpTo(); got != 0 {
		t.Errorf("the follower copies up to entry %d", got)
	}
}
