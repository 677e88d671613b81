package node

import (
	"context"
	"edged/internal/progress"
	"edged/partition"
	"fmt"

	"edged/node/serve"
	"edged/record"
)

// Calls of record.Transactions.
const (
	opTransact   byte = 50 // serve.PartitionStep -> nothing
	opCoordinate byte = 51 // serve.CoordinatorCall -> serve.CoordinatorAnswer
)

func (n *Node) callCoordinator(ctx context.Context, to record.NodeID, call serve.CoordinatorCall) (a serve.CoordinatorAnswer, err error) {
	err = n.call(ctx, to, opCoordinate, call, &a)
	return a, err
}

func (n *Node) handleCoordinate(ctx context.Context, body []byte) (serve.CoordinatorAnswer, error) {
	var call serve.CoordinatorCall
	if err := decodeBody(body, &call); err != nil {
		return serve.CoordinatorAnswer{}, err
	}
	return n.serve.CoordinateHere(ctx, call)
}

func (n *Node) sendStep(ctx context.Context, leader record.NodeID, step serve.PartitionStep) error {
	var nothing any
	return n.call(ctx, leader, opTransact, step, &nothing)
}

func (n *Node) handleStep(ctx context.Context, body []byte) error {
	var step serve.PartitionStep
	if err := decodeBody(body, &step); err != nil {
		return err
	}
	return n.serve.TransactHere(ctx, step)
}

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
