package wiring

import (
	"context"

	"edged/node/metadata"
	"edged/node/repair/recovery"
	"edged/node/repair/split"
	"edged/transport/wire"
)

// openRecovery makes the part that goes on without a lost majority. The store must be open.
func (n *Node) openRecovery() (err error) {
	n.recovery, err = recovery.Open(recovery.Config{
		NodeName: n.cfg.NodeName, Identity: n.ident, Boot: n.boot, Features: n.opts.Features, Dir: n.dataDir(), View: n.view,
		Store: n.store, Resync: n.resync, Peers: peerHandler{n}, Progress: n.progress, Events: n.eventLog(), Log: n.log,
		Propose: n.proposer.Propose, Failure: n.failure,
		Reconcile: n.wake,
		RecordSplit: func(s split.Split) error {
			n.keyIndex.Drop()
			return n.split.Record(s) // n.split opens later.
		},
		Answers: func(ctx context.Context, node *metadata.Node) bool {
			who, _, err := n.askInfo(ctx, n.newestAddr(node))
			return err == nil && who.Node == node.ID
		},
	})
	return err
}

func (b nativeBroker) Recover(ctx context.Context, req wire.RecoverRequest) (wire.RecoverPlan, error) {
	return b.n.recovery.Recover(ctx, req)
}
