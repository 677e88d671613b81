package wiring

import (
	"context"
	"errors"
	"sync"
	"time"

	"edged/internal/progress"
	"edged/node/membership/placement"
	"edged/node/metadata"
	"edged/node/proposer"
	"edged/record"
)

// reportQueue collects reports for the metadata, one for each group: a newer report replaces the older one.
type reportQueue struct {
	mu     sync.Mutex
	queue  []metadata.Command
	byKey  map[record.GroupID]int // index of a group's ReplicasChanged in queue
	wakeup chan struct{}
}

func (c *reportQueue) add(cmd metadata.Command) {
	c.mu.Lock()
	if c.byKey == nil {
		c.byKey = map[record.GroupID]int{}
	}
	if rc, ok := cmd.(*metadata.ReplicasChanged); ok {
		if i, ok := c.byKey[rc.Group]; ok {
			c.queue[i] = cmd
			c.mu.Unlock()
			return
		}
		c.byKey[rc.Group] = len(c.queue)
	}
	if td, ok := cmd.(*metadata.TombstoneDone); ok && len(c.queue) > 0 {
		if last, ok := c.queue[len(c.queue)-1].(*metadata.TombstoneDone); ok && len(last.Done) < metadata.MaxChanged {
			last.Done = append(last.Done, td.Done...)
			c.mu.Unlock()
			return
		}
	}
	c.queue = append(c.queue, cmd)
	c.mu.Unlock()
	select {
	case c.wakeup <- struct{}{}:
	default:
	}
}

func (c *reportQueue) take() []metadata.Command {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.queue
	c.queue, c.byKey = nil, nil
	return q
}

// onConfigured handles the report of the Core that a group led here has the members that it should have.
func (n *Node) onConfigured(g record.GroupID, voters, learners []record.ReplicaID) {
	if g == record.MetadataGroup {
		n.wake()
		return
	}
	epoch := n.view.Host().Partition(g).View().Epoch
	if report := placement.ReportOf(n.view.Picture(), g, epoch, voters, learners); report != nil {
		n.signals.reports.add(report)
	}
}

// runReports proposes the collected reports.
func (n *Node) runReports(ctx context.Context) {
	loop := n.progress.Loop(progress.Metadata, "the report of changed replicas", "")
	defer loop.Progress()
	for {
		select {
		case <-n.signals.reports.wakeup:
		case <-ctx.Done():
			return
		}
		for _, cmd := range n.signals.reports.take() {
			call, cancel := context.WithTimeout(ctx, 10*time.Second)
			_, err := n.proposer.Propose(call, cmd)
			cancel()
			switch {
			case err == nil || ctx.Err() != nil:
				loop.Progress()
			case errors.Is(err, context.DeadlineExceeded) || proposer.MayRetry(err):
				n.signals.reports.add(cmd) // without the report the partition would stay in its change for ever
				loop.Retry(ctx, err)
			default:
				loop.Progress()
				n.log.Warn("the metadata did not take a report", "report", cmd, "err", err)
			}
		}
	}
}
