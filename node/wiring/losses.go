package wiring

import (
	"context"

	"edged/internal/loss"
	"edged/node/backup/restore"
	"edged/node/board"
	"edged/node/metadata"
	"edged/node/retention/unread"
	"edged/record"
)

const lossesFile = "losses.json"

// openLosses opens the ledger of what readers have lost. The store must be open.
func (n *Node) openLosses() {
	saved, _ := n.dataDir().Read(lossesFile, loss.MaxFileBytes) // without it the ledger begins empty
	n.progress.SetLosses(loss.Open(loss.Config{
		Saved: saved, Clock: n.board.Clock.Time,
		Write: func(content []byte) error { return n.dataDir().Replace(lossesFile, content) },
		Event: unreadDeps{n}.Event,
	}))
	if err := restore.ReportLosses(n.dataDir(), n.progress.Losses()); err != nil {
		n.warnEvent(board.EventLoss, "what readers have lost by the restore is not recorded: "+err.Error())
	}
	n.losses = &unread.Counter{Node: unreadDeps{n}, Peers: peerHandler{n}, View: n.view, Store: n.store, Ledger: n.progress.Losses()}
}

// unreadDeps implements unread.Node.
type unreadDeps struct{ n *Node }

func (d unreadDeps) Groups() unread.Groups { return d.n.serve.KafkaGroups().(unread.Groups) }
func (d unreadDeps) Event(text string)     { d.n.warnEvent(board.EventLoss, text) }

// BeforeDeletion implements serve.Node.
func (s brokerDeps) BeforeDeletion(ctx context.Context, t *metadata.Topic, number int, before record.Offset) {
	s.n.ports.mqttQueues.Load().BeforeDeletion(ctx, t, number, before)
}

// DeleteTopic implements serve.Node.
func (s brokerDeps) DeleteTopic(ctx context.Context, t *metadata.Topic, remove func() error) error {
	removeWithQueues := func() error { return s.n.ports.mqttQueues.Load().DeleteTopic(ctx, t, remove) }
	return s.n.losses.DeleteTopic(ctx, t, removeWithQueues)
}
