package node

import (
	"context"
	"errors"

	"edged/internal/data/restore"
	"edged/internal/data/unread"
	"edged/internal/loss"
	"edged/internal/rpc"
	"edged/metadata"
	"edged/partition"
	"edged/record"
)

const (
	lossesFile = "losses.json"
	eventLoss  = "loss" // the kind of event
)

// openLosses opens the ledger of what readers have lost. The store must be open.
func (n *Node) openLosses() {
	saved, _ := n.dataDir().Read(lossesFile, loss.MaxFileBytes) // without it the ledger begins empty
	n.progress.SetLosses(loss.Open(loss.Config{
		Saved: saved, Clock: n.board.Clock.Time,
		Write: func(content []byte) error { return n.dataDir().Replace(lossesFile, content) },
		Event: unreadDeps{n}.Event,
	}))
	if err := restore.ReportLosses(n.dataDir(), n.progress.Losses()); err != nil {
		n.warnEvent(eventLoss, "what readers have lost by the restore is not recorded: "+err.Error())
	}
	n.losses = &unread.Counter{Node: unreadDeps{n}, Peers: peerHandler{n}, View: n.view, Store: n.store, Ledger: n.progress.Losses()}
}

// unreadDeps implements unread.Node.
type unreadDeps struct{ n *Node }

func (d unreadDeps) Groups() unread.Groups { return d.n.serve.KafkaGroups().(unread.Groups) }
func (d unreadDeps) Event(text string)     { d.n.warnEvent(eventLoss, text) }

// moveLogStart is serve.Config.MoveLogStart.
func (n *Node) moveLogStart(ctx context.Context, r *partition.LogStartRequest, cause string) {
	n.losses.MoveLogStart(ctx, r, cause)
}

// deleteTopic is serve.Config.DeleteTopic.
func (n *Node) deleteTopic(ctx context.Context, t *metadata.Topic, remove func() error) error {
	return n.losses.DeleteTopic(ctx, t, func() error { return n.ports.mqttQueues.Load().deleteTopic(ctx, t, remove) })
}

// callLosses lists a node's losses, and clears them if the request is true.
const callLosses = rpc.Call[bool, []loss.Entry](rpc.Losses)

func (n *Node) ownLosses(end bool) []loss.Entry {
	if !end {
		return n.progress.Losses().Shown()
	}
	return n.progress.Losses().End()
}

// allLosses returns the handler of loss.List, or with end that of loss.Clear.
func (n *Node) allLosses(end bool) func(context.Context, struct{}) (loss.Listing, error) {
	return func(ctx context.Context, _ struct{}) (loss.Listing, error) {
		all := loss.Listing{Losses: []loss.Entry{}}
		for _, node := range n.view.Picture().NodesSorted() {
			var entries []loss.Entry
			var err error
			call, cancel := context.WithTimeout(ctx, callTimeout)
			if node.ID == n.view.Self() {
				entries = n.ownLosses(end)
			} else if entries, err = callLosses.Send(call, n.peers, node.ID, end); err != nil && !errors.Is(err, record.ErrUnsupported) {
				all.Unanswered = append(all.Unanswered, node.Name)
			}
			cancel()
			all.Losses = append(all.Losses, entries...)
		}
		return all, nil
	}
}
