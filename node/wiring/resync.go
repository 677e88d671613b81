package wiring

import (
	"context"
	"errors"
	"sync"
	"time"

	"edged/internal/lineage"
	"edged/node/board"
	"edged/node/membership/join"
	"edged/node/metadata"
	"edged/node/repair/discard"
	"edged/node/repair/resync"
	"edged/node/repair/split"
	"edged/record"
	"edged/storage"
	"edged/transport/peer"
)

// greetTimeout bounds how long a starting node waits for the others' histories. A peer may first ping this node's
// previous process for 0.5 s.
const greetTimeout = time.Second

func (n *Node) newResync() *resync.Tracker {
	return resync.New(resync.Config{Node: resyncDeps{n}, NodeName: n.cfg.NodeName, Dir: n.dataDir(), Identity: n.ident,
		Boot: n.boot, View: n.view, Progress: n.progress, Features: n.opts.Features})
}

func (n *Node) newGate() *discard.Gate {
	return discard.New(discard.Config{
		NodeName: n.cfg.NodeName, Dir: n.dataDir(), Store: n.store, View: n.view, Network: n.peers,
		Progress: n.progress, Cuts: n.split.Cuts, Warn: resyncDeps{n}.Event, Cleared: n.wake,
	})
}

// planToGiveUpHistory words `edgectl node give-up` for a node that has another history than a node of its own cluster.
func (n *Node) planToGiveUpHistory(dispute string) split.GiveUpPlan {
	name := n.cfg.NodeName
	plan := split.GiveUpPlan{
		Lines:    []string{dispute + ".", "The topics, users and groups that only " + name + " has are dropped."},
		Question: "Give up the history of " + name + "?",
		Outcome:  name + " has given up, and catches up; `edgectl status` then shows any records to put back",
	}
	if stored, err := split.StoredMetadata(n.store); err == nil {
		if charts := split.AllChartsOnly(n.store, stored); charts.Records > 0 {
			plan.Lines = append(plan.Lines, split.ChartsWarning(charts))
		}
	}
	return plan
}

// greet has a handshake with each node that gossip hears. So an old disk or a clone is found before it votes.
func (n *Node) greet() {
	ctx, cancel := context.WithTimeout(n.ctx, greetTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, addr := range (resyncDeps{n}).Heard() {
		wg.Go(func() { _, _, _ = callInfo.SendAddr(ctx, resyncDeps{n}, addr, nil) }) // it acts on refusals
	}
	wg.Wait()
}

// settleDisk returns nil when this node may open its Raft groups.
func (n *Node) settleDisk() error {
	if id := n.ident.Get(); !id.Cluster.IsZero() {
		n.greet()
	} else if n.resync.Waiting() != "" { // an image from before the node joined
		return join.TwinError(metadata.ErrNodeStale, id.Node, n.cfg.DataDir)
	}
	if n.resync.Waiting() != "" {
		n.keyIndex.Drop()
	}
	err := n.resync.Settle(n.ctx)
	if err == nil && n.shutdown.stopping.Load() {
		return n.failure()
	}
	return err
}

// onTwin acts on a peer's refusal of this process, for its identity or its boot counter.
func (n *Node) onTwin(by record.NodeID, err error) {
	switch {
	case errors.Is(err, peer.ErrClone):
		n.split.Refused(join.TwinError(err, n.view.Self(), n.cfg.DataDir).Error())
	case join.IsTwin(err):
		n.resync.Convict(by, lineage.Lineage{})
	}
}

// floorOf is partition.Config.Floor.
func (n *Node) floorOf(g record.GroupID, r record.ReplicaID) (term, index uint64) {
	floor := n.resync.Floor(g, r)
	return floor.Term, floor.Index
}

// coreStore is the store as the Core sees it.
type coreStore struct {
	*storage.Store
	gate      *discard.Gate
	inherited map[record.GroupID]discard.Inherited
}

func (n *Node) newCoreStore() coreStore {
	return coreStore{Store: n.store, gate: n.gate, inherited: n.resync.Inherited()}
}

// Commit takes the records that a leader cuts from a log through the gate, where Raft's guarantee may not hold.
func (s coreStore) Commit(updates []storage.Update, sync bool) error {
	if err := s.gate.SaveCutEntries(updates, s.inherited); err != nil {
		return err
	}
	return s.Store.Commit(updates, sync)
}

// resyncDeps implements resync.Node.
type resyncDeps struct{ n *Node }

func (d resyncDeps) Removed(id record.NodeID) bool { return d.n.split.WasRemoved(id) }
func (d resyncDeps) Event(text string)             { d.n.warnEvent(board.EventDisk, text) }

func (d resyncDeps) Gate() *discard.Gate { return d.n.gate }

func (d resyncDeps) Restart() {
	d.n.fail(resync.ErrRestart)
	d.n.cancel()
}

func (d resyncDeps) Call(ctx context.Context, to record.NodeID, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return d.n.peers.Call(ctx, to, request)
}

func (d resyncDeps) CallAddr(ctx context.Context, addr string, request []byte) (peer.Identity, []byte, error) {
	from, answer, err := d.n.peers.CallAddr(ctx, addr, request)
	if errors.As(err, new(*peer.RemoteRefusal)) {
		by := record.NoNode
		for id, at := range d.Heard() {
			if at == addr {
				by = id
			}
		}
		peerHandler(d).PeerRefused(by, addr, err)
	}
	return from, answer, err
}

func (d resyncDeps) Heard() map[record.NodeID]string {
	addrs := map[record.NodeID]string{}
	for _, m := range d.n.finder.Heard() {
		if m.Alive && m.Node != d.n.view.Self() {
			addrs[m.Node] = m.NativeAddr()
		}
	}
	return addrs
}

func (d resyncDeps) Recover(t resync.Takeover) error { return d.n.recovery.TakeOver(t) }
