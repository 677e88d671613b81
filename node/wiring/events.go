package wiring

import (
	"context"
	"fmt"
	"time"

	"edged/internal/finding/subject"
	"edged/node/cluster"
	"edged/node/events"
	"edged/record"
	"edged/transport/wire"
)

// Events returns the events of this node or another; see wire.Broker.
func (b nativeBroker) Events(ctx context.Context, req wire.EventsRequest) ([]wire.NodeEvent, error) {
	n := b.n
	if req.Node == record.NoNode || req.Node == n.ident.Get().Node {
		return n.awaitEvents(ctx, req), nil
	}
	if n.view.Picture().Node(req.Node) == nil {
		return nil, fmt.Errorf("node %d: %w", req.Node, record.ErrUnknownNode)
	}
	return callEvents.Send(ctx, n.peers, req.Node, req)
}

// LeaderHistory returns the leader changes that this node remembers, newest first; see wire.Broker.
func (b nativeBroker) LeaderHistory(_ context.Context, req wire.LeaderHistoryRequest) ([]wire.LeaderChange, error) {
	changes, err := b.LeaderChanges(req)
	if err != nil {
		return nil, err
	}
	view := b.n.view
	b.n.observer().Explain(changes, len(view.Members(view.Picture())))
	if limit := int(req.Limit); limit > 0 {
		changes = changes[:min(limit, len(changes))]
	}
	return changes, nil
}

// maxEventWait bounds the wait for new events: a call between nodes takes a minute at most.
const maxEventWait = 30 * time.Second

func (n *Node) awaitEvents(ctx context.Context, req wire.EventsRequest) []wire.NodeEvent {
	wait := time.NewTimer(min(time.Duration(max(req.WaitMs, 0))*time.Millisecond, maxEventWait))
	defer wait.Stop()
	for over := false; ; {
		found, more := n.board.Events.After(req.After)
		if len(found) > 0 || over {
			found = found[:min(len(found), wire.MaxEvents)]
			out := make([]wire.NodeEvent, len(found))
			for i, e := range found {
				out[i] = wire.NodeEvent{Seq: e.Seq, At: e.Time, Kind: e.Kind, Text: e.Text, Count: e.Count}
				out[i].About = e.About
			}
			return out
		}
		select {
		case <-more:
		case <-wait.C:
			over = true
		case <-ctx.Done():
			over = true
		case <-n.ctx.Done():
			over = true
		}
	}
}

func (b *base) eventLog() events.Log { return events.Log{Events: b.board.Events, Logger: b.log} }

func (b *base) warnEvent(kind, text string, args ...any) { b.eventLog().Warn(kind, text, args...) }
func (b *base) infoEvent(kind, text string)              { b.eventLog().Info(kind, text) }

// plainEvent adds an event that names no topic or device, so every user who may see the cluster may read it.
func (b *base) plainEvent(kind, text string) { b.board.Events.AddAbout(kind, text, subject.None()) }

// memberText names a node in an event about membership. The text keeps the id, because another node may get the name
// later, and a command finds a removed node only by its id. The page and edgectl show the name.
func (n *Node) memberText(id record.NodeID) string {
	return cluster.NamesIn(n.view.Picture()).WithID(id)
}
