package node

import (
	"context"

	"edged/node/serve"
	"edged/record"
)

const opTransact byte = 50 // serve.PartitionStep -> nothing; of record.Transactions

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
