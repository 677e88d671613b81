package wiring

import (
	"edged/internal/progress"
	"edged/partition"
	"fmt"

	"edged/record"
)

// checkTransactions reports the open transactions that hold up readers, and has forgotten ones ended.
func (n *Node) checkTransactions(open []partition.OpenTransaction) {
	n.progress.Set(progress.Reader, n.heldReaders(open))
	n.serve.SweepTransactions(open)
}

// heldReaders lists the partitions led here whose committed readers wait for an open transaction. The task names the
// offset, so a series of short transactions is no stall.
func (n *Node) heldReaders(open []partition.OpenTransaction) (blocked []progress.Blocked) {
	var oldest []partition.OpenTransaction // of each group
	for _, t := range open {
		switch last := len(oldest) - 1; {
		case t.First == record.NoRecords:
		case last < 0 || oldest[last].Group != t.Group:
			oldest = append(oldest, t)
		case t.First < oldest[last].First:
			oldest[last] = t
		}
	}
	for _, t := range oldest {
		blocked = append(blocked, progress.Blocked{
			Task:   fmt.Sprintf("reading %s beyond offset %d", n.view.GroupText(t.Group), t.First),
			Err:    fmt.Errorf("producer %d has a transaction open in epoch %d", t.ID, t.Epoch),
			Advice: "it ends with its commit or its timeout; to find and abort it, run: edgectl transaction list",
		})
	}
	return blocked
}
