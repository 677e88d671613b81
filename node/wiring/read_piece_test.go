package wiring

import (
	"context"

	"edged/node/router/logs"
	"edged/record"
)

// readPiece reads up to a MiB of a partition through a node's router.
func readPiece(ctx context.Context, n *testNode, tp record.TopicPartition, from record.Offset) (logs.Piece, error) {
	request := logs.Request{TopicPartition: tp, Offset: from, MaxBytes: 1 << 20, TrueTime: true}
	resp, err := logs.Read(ctx, logs.Via(n.ports.router.Client), request)
	if err != nil && !logs.IsNotOnDisk(err) {
		return logs.Piece{Next: from}, err
	}
	limits := logs.Limits{Bytes: record.MaxDecompressed, Record: record.MaxDecompressed}
	return logs.Decode(tp, resp.Batches, from, limits)
}
