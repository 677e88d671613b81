package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"edged/internal/base/sharedaddr"
	"edged/internal/cluster/verdict"
	"edged/internal/rpc"
	"edged/record"
)

// callSuccessor asks a node whether it is ready to take the shared address. Release 0.6 does not know the call.
const callSuccessor = rpc.Call[rpc.Nothing, bool](rpc.Successor)

const (
	// successorTimeout bounds the wait for the answers to callSuccessor.
	successorTimeout = 500 * time.Millisecond
	// nearlyStalled is the age of a commit from which a node is no successor. Disks that are equally slow reach
	// verdict.StalledAfter one shortly after the other.
	nearlyStalled = verdict.StalledAfter - time.Second
)

// leaseReport returns the next report for the holder.
func (n *Node) leaseReport() sharedaddr.Report {
	report := sharedaddr.Report{State: sharedaddr.Running}
	switch {
	case n.cfg.IsWitness():
		report.State = sharedaddr.Unfit
	case n.isLosingMajority(): // The state stays.
	case n.unready() == nil, n.outlastsSlowDisk():
		report.State = sharedaddr.Ready
	}
	for _, node := range n.view.Picture().NodesSorted() {
		if node.ID != n.view.Self() && n.view.DeadFor(node.ID) > 0 {
			report.Missing++
		}
	}
	return report
}

// isLosingMajority does not wait as the verdict does, because keepalived waits about as long before it moves the
// address.
func (n *Node) isLosingMajority() bool {
	return !verdict.IsSettled(n.linksTo(n.view.Voters(record.MetadataGroup)))
}

// outlastsSlowDisk reports whether a node goes on reporting that it is ready, although its disk is slow. Without a
// successor its clients would come back to this node, and repeat the writes whose answers they have lost.
func (n *Node) outlastsSlowDisk() bool {
	if !n.lease.isReady.Load() || n.failure() != nil {
		return false
	}
	// The disk may have answered since the caller has found the node not ready.
	isOnlySlow := n.verdict().Cause == verdict.DiskStalled || n.unready() == nil
	return isOnlySlow && !n.mayHaveSuccessor()
}

// mayHaveSuccessor reports whether another node may be ready to take the shared address. A live node that does not
// answer may be.
func (n *Node) mayHaveSuccessor() bool {
	ctx, cancel := context.WithTimeout(n.ctx, successorTimeout)
	defer cancel()
	var found atomic.Bool
	var calls sync.WaitGroup
	for _, node := range n.view.Picture().NodesSorted() {
		if node.ID == n.view.Self() || node.Witness || n.view.DeadFor(node.ID) > 0 {
			continue
		}
		calls.Go(func() {
			if isSuccessor, err := callSuccessor.Send(ctx, n.peers, node.ID, rpc.Nothing{}); isSuccessor || err != nil {
				found.Store(true)
				cancel()
			}
		})
	}
	calls.Wait()
	return found.Load()
}

// isSuccessor answers callSuccessor.
func (n *Node) isSuccessor(rpc.Nothing) bool {
	return n.lease.isReady.Load() && n.unready() == nil && n.servingFacts().CommitPending < nearlyStalled
}
