package wiring

import (
	"context"
	"fmt"
	"sync"
	"time"

	"edged/gossip"
	"edged/internal/progress"
	"edged/internal/text/units"
	"edged/node/metadata"
	"edged/record"
)

// serviceStatus is the last status line for the service manager, and what it was made from.
type serviceStatus struct {
	line    string
	events  int64
	picture *metadata.Picture
	lag     bool
	unready string // why clients should not use the node, or ""
}

// statusReporter orders the reports of the janitor and of reportReady.
type statusReporter struct {
	mu   sync.Mutex
	last serviceStatus
}

// reportStatus reports what this node leads and what is wrong with it, if that has changed. It does nothing unless there
// is an event, a change of the metadata or of readiness, or a lagging replica.
func (n *Node) reportStatus() {
	r := &n.janitor.status
	r.mu.Lock()
	defer r.mu.Unlock()
	now := serviceStatus{r.last.line, n.board.Events.Last(), n.view.Picture(), n.placement.Lagging(), ""}
	if err := n.unready(); err != nil {
		now.unready = inLine(err)
	}
	unchanged := now == r.last && !now.lag
	if unchanged || n.shutdown.stopping.Load() || n.stateName() != gossip.StateMember.String() {
		return
	}
	d := n.describeSelf()
	now.line = fmt.Sprintf("leads %d of %s", d.Leaders, units.Count(d.Replicas, "partition"))
	if under := n.view.UnderReplicatedHere(); under > 0 {
		now.line += fmt.Sprintf(", %d under-replicated", under)
	}
	if d.Device.DiskLow {
		now.line += ", disk low"
	}
	if !d.Device.ClockTrusted {
		now.line += ", clock not trusted"
	}
	if now.unready != "" {
		now.line += "; " + now.unready
	}
	if now.line != r.last.line {
		n.opts.Status(now.line)
	}
	r.last = now
}

// A start is over after startAloneTimeout at the latest. Other nodes and free space may take days. So for a node that
// depends on those, the start is over after startWaitingTimeout. An election takes less.
const (
	startAloneTimeout   = 25 * time.Second
	startWaitingTimeout = 8 * time.Second
	startPoll           = 20 * time.Millisecond
)

// reportReady calls Options.Ready when the start is over.
func (n *Node) reportReady(ctx context.Context) {
	began := time.Now()
	why := n.whyNoPublish()
	for why != nil && !n.diskEndsStart() && time.Since(began) < n.startTimeout() {
		if !progress.Sleep(ctx, startPoll) {
			return
		}
		why = n.whyNoPublish()
	}
	if ctx.Err() != nil || n.shutdown.stopping.Load() {
		return
	}
	if why != nil {
		n.log.Warn("the node runs, but may refuse records for now", "why", inLine(why))
	}
	if n.view.Host() != nil && n.failure() == nil { // Otherwise the joiner or the failure has set the status.
		n.reportStatus()
	}
	n.opts.Ready()
}

// whyNoPublish returns what a first publish could fail for, or nil.
func (n *Node) whyNoPublish() error {
	if err := n.unready(); err != nil {
		return err
	}
	if err := n.stillStarting(); err != nil {
		return err
	}
	for _, held := range n.view.Picture().ReplicasOn(n.view.Self()) {
		if leader, _ := n.view.Leader(held.Partition.Group); leader == record.NoNode {
			return n.view.NoLeader(held.Partition.Group)
		}
	}
	return nil
}

// diskEndsStart reports whether the disk takes no records. A full node first registers, so that it serves reads.
func (n *Node) diskEndsStart() bool {
	if n.failure() != nil {
		return true
	}
	return n.isFull() && n.view.CaughtUp()
}

func (b *base) isFull() bool {
	h := b.view.Host()
	return h != nil && h.DiskFull()
}

func (n *Node) startTimeout() time.Duration {
	hasPeers := n.cfg.ExpectsPeers() || len(n.view.Picture().NodesSorted()) > 1
	if hasPeers || n.isFull() {
		return startWaitingTimeout
	}
	return startAloneTimeout
}
