package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"edged/internal/base/finding"
	"edged/internal/cluster/verdict"
	"edged/node/board"
	"edged/record"
)

// verdictPoll separates two looks at a verdict that the passing of time may change.
const verdictPoll = 100 * time.Millisecond

// verdict returns whether this node can serve now. It reads memory, and the kernel's state of some sockets.
func (n *Node) verdict() verdict.Verdict {
	v := verdict.Of(n.servingFacts())
	if v.Cause == verdict.DiskStalled && n.isFull() { // The log writer waits for room.
		v.Err = fmt.Errorf("%w: %w", v.Err, record.ErrDiskFull)
	}
	return v
}

func (n *Node) servingFacts() verdict.Facts {
	facts := verdict.Facts{Failure: n.failure(), CommitPending: n.board.Disk.Stalled()}
	if h := n.view.Host(); h != nil {
		facts.CommitPending = max(facts.CommitPending, h.OldestSave())
		facts.Voters = n.linksTo(n.view.Voters(record.MetadataGroup))
	}
	return facts
}

func (n *Node) linksTo(nodes []record.NodeID) []verdict.Link {
	links := make([]verdict.Link, len(nodes))
	for i, id := range nodes {
		if id != n.view.Self() {
			links[i] = verdict.Link{DeadFor: n.view.DeadFor(id), Undelivered: n.peers.Undelivered(id)}
			links[i].LeadsAll = links[i].Undelivered && n.leadsAll(id)
		}
	}
	return links
}

// leadsAll is verdict.Link.LeadsAll for another node. It looks at each replica of this node.
func (n *Node) leadsAll(other record.NodeID) bool {
	p := n.view.Picture()
	if len(p.DataNodes()) != 2 {
		return false
	}
	sharesAny := false
	for _, held := range p.ReplicasOn(n.view.Self()) {
		if len(held.Partition.Replicas) < 2 {
			continue
		}
		if leader, _ := n.view.Leader(held.Partition.Group); leader != other {
			return false
		}
		sharesAny = true
	}
	return sharesAny
}

// addVerdictFinding reports a verdict that has the network as its cause. The causes on the disk have codes of their own.
func (n *Node) addVerdictFinding(l *findingList) {
	switch v := n.verdict(); v.Cause {
	case verdict.CutOff:
		l.fail(finding.CannotServe, v.Err.Error(), "check that the other nodes are running and reachable")
	case verdict.Undelivered:
		l.fail(finding.CannotServe, v.Err.Error(), "check the node's cable, and the MTU of its network")
	}
}

// inReach is the time during which this node reaches a majority, as a context. Requests that wait for other nodes end
// with that context. runVerdict ends it, and begins the next.
type inReach struct {
	wakeup chan struct{} // It has a token when a fact of the verdict may have changed.

	mu  sync.Mutex
	ctx context.Context
	end context.CancelCauseFunc
}

func (r *inReach) wake() { notify(r.wakeup) }

func (r *inReach) current() context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ctx
}

// set ends the current time with a cause, or begins a new time if cause is nil. It reports whether that is a change.
func (r *inReach) set(cause error) (changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isRunning := r.ctx != nil && r.ctx.Err() == nil
	switch {
	case cause != nil && isRunning:
		r.end(cause)
	case cause == nil && !isRunning:
		r.ctx, r.end = context.WithCancelCause(context.Background())
	default:
		return false
	}
	return true
}

// runVerdict follows the verdict on the network until the node stops. A node that reaches a majority sets no timer.
func (n *Node) runVerdict(ctx context.Context) {
	isReported := false
	for {
		voters := n.linksTo(n.view.Voters(record.MetadataGroup))
		cause := verdict.OfLinks(voters).Err
		changed := n.inReach.set(cause)
		if changed && cause != nil {
			n.mqtt.server().CloseUnacknowledged(cause)
		}
		switch {
		case changed && cause != nil && n.view.CaughtUp(): // A node that starts before the others is no news.
			n.eventLog().Nameless().Warn(board.EventMembership, cause.Error()+"; it sends its clients to other nodes")
			isReported = true
		case changed && isReported:
			n.eventLog().Nameless().Info(board.EventMembership,
				"this node reaches a majority again, and serves its clients")
			isReported = false
		}

		var again <-chan time.Time
		if !verdict.IsSettled(voters) {
			again = time.After(verdictPoll)
		}
		select {
		case <-again:
		case <-n.inReach.wakeup:
		case <-ctx.Done():
			return
		}
	}
}

// whileInReach is anywhere.Config.Until. A partition that has its majority on this side of a cut is served on.
func (n *Node) whileInReach(tp record.TopicPartition) context.Context {
	at, _, err := n.view.Locate(tp.Topic, tp.Partition)
	ctx := n.inReach.current()
	if errors.Is(err, record.ErrUnknownPartition) {
		return context.Background() // The request fails at once, with a better reason.
	}
	if err != nil {
		return ctx
	}
	voters := n.view.Voters(at.Partition.Group)
	needsNoOther := slices.Equal(voters, []record.NodeID{n.view.Self()})
	servedOnThisSide := ctx.Err() != nil && verdict.OfLinks(n.linksTo(voters)).Err == nil
	if needsNoOther || servedOnThisSide {
		return context.Background()
	}
	return ctx
}
