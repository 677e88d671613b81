package wiring

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"edged/gossip"
	"edged/node/board"
	"edged/node/membership/join"
	"edged/node/metadata"
	"edged/node/retention"
	"edged/partition"
	"edged/record"
	"edged/storage"
	"edged/transport/peer"
)

// membership is how this node gets into a cluster, and which one it is in.
type membership struct {
	*join.Joiner
	door    *join.Door
	cluster atomic.Pointer[record.ClusterID] // nil until startHost has finished
}

// joinDeps is the node as package join sees it; see join.Node.
type joinDeps struct{ n *Node }

func (j joinDeps) StartHost(cluster record.ClusterID) error { return j.n.startHost(cluster) }
func (j joinDeps) Announce()                                { j.n.announce() }
func (j joinDeps) Wake()                                    { j.n.wake() }

func (j joinDeps) Founded(features map[record.NodeID]record.FeatureSet) {
	j.n.upgrade.Founded(features)
}

func (j joinDeps) Fail(err error) {
	if errors.Is(err, peer.ErrClone) {
		j.n.greet() // the refusal is permanent if a third node is connected with the other process
	}
	j.n.fail(err)
	j.n.cancel()
}

func (j joinDeps) AskInfo(ctx context.Context, m gossip.Member) (peer.Identity, int, error) {
	id, info, err := j.n.askInfo(ctx, m.NativeAddr())
	return id, info.Expect, err
}

func (j joinDeps) AskForm(ctx context.Context, m gossip.Member, msg metadata.Message) (peer.Identity, metadata.Message, error) {
	id, b, err := callForm.SendAddr(ctx, j.n.peers, m.NativeAddr(), msg.Encode())
	if err != nil {
		return id, metadata.Message{}, err
	}
	answer, err := metadata.DecodeMessage(b)
	return id, answer, err
}

func (j joinDeps) AskIn(ctx context.Context, m gossip.Member) (record.ClusterID, []record.NodeID, error) {
	_, w, err := callJoin.SendAddr(ctx, j.n.peers, m.NativeAddr(), j.n.info())
	if err == nil {
		err = j.n.upgrade.Joined()
	}
	return w.Cluster, w.Voters, err
}

// States in the identity file. Anything but stateClean at a start means that the last run was cut off. See also runState.
const (
	stateRunning = "running"
	stateClean   = "clean"
)

// runState returns a state that names the kernel's page cache. If the next start computes the same state, no write was
// lost: the process was killed, but power stayed on. It is stateRunning where the system has no such id.
func (n *Node) runState() string {
	if n.opts.FS == nil {
		if id := board.PageCacheID(filepath.Join(n.cfg.DataDir, "store", "wal")); id != "" {
			return stateRunning + " " + id
		}
	}
	return stateRunning
}

// markRunning records this run, and reports whether the last one may have lost writes that it had not synced.
func (n *Node) markRunning() (mayHaveLost bool, err error) {
	last, now := n.ident.Get().State, n.runState()
	if last != stateClean && last != "" { // without a state no start has come this far
		n.eventLog().Nameless().Warn(board.EventStart, "the last run of this node did not end cleanly; recovered")
		n.metrics.StartedAfterCrash()
		mayHaveLost = last != now || now == stateRunning
	}
	if mayHaveLost {
		now = stateRunning // the partitions hold their recovery state in memory only
	}
	return mayHaveLost, n.ident.Update(func(id *storage.Identity) { id.State = now })
}

// onStoreFailed also withdraws the proof of runState: after a failed sync the kernel may drop what it holds.
func (n *Node) onStoreFailed(failure error) {
	n.fail(failure)
	if !strings.HasPrefix(n.ident.Get().State, stateRunning+" ") {
		return
	}
	if err := n.ident.Update(func(id *storage.Identity) { id.State = stateRunning }); err != nil {
		n.log.Warn("the failure of the store could not be recorded; reboot the machine before the next start", "err", inLine(err))
	}
}

// startHost starts the Raft groups of this node.
func (n *Node) startHost(cluster record.ClusterID) error {
	if err := n.settleDisk(); err != nil {
		return err
	}
	id := n.ident.Get()
	unclean, err := n.markRunning()
	if err != nil {
		return err
	}
	h := partition.NewHost(partition.HostConfig{
		Node: id.Node, Boot: n.boot, Cluster: cluster, Unclean: unclean, Store: n.newCoreStore(),
		Outbox: outbox{n.peers}, Witness: n.cfg.IsWitness(), Floor: n.floorOf, Rand: n.opts.Rand,
		Timing: n.opts.Timing, Limits: n.memory.Core, Logger: n.view.WithNames(n.log),
		Machine: n.machineOf, OnLeader: n.onLeader, OnConfigured: n.onConfigured, OnDamaged: n.onDamaged,
		OnOutdated: n.onOutdated, OnPause: n.onPause, OnPeer: n.onPeer, OnUnfit: n.onUnfit,
		Undelivered: n.peers.Undelivered, AnnouncedEpoch: n.view.AnnouncedEpoch, OnLag: n.placement.ReportLags,
		FetchKept: n.retention.FetchSegment, OnFailed: n.onStoreFailed, Room: n.retention.Room,
		Tight:    func() bool { return n.store.Tight(retention.TightFree) },
		Headroom: func() int64 { return n.retention.Headroom(n.memory.MemTable) },
	})
	n.view.OnChange = func() {
		n.wake()
		n.marker.MetadataChanged()
		n.reach.WakeVerdict()
		n.ports.trust.Look()
		n.pairer.Wake()
		n.site.Wake()
	}
	n.gossip.TakeLeadersOf(cluster) // A sole replica is elected at once, and that is published only once.
	n.view.SetHost(h)
	h.Start()
	h.LookForRoom()
	n.serve.LeadersChanged()
	n.member.cluster.Store(&cluster)
	n.admission.NoteMember()
	n.announce()
	n.wake()
	n.reach.WakeVerdict()
	return nil
}

// announce publishes the node's current state by gossip.
func (n *Node) announce() {
	if err := n.gossip.SetMeta(n.gossipMeta()); err != nil && n.ctx.Err() == nil { // gossip is closed at shutdown
		n.log.Warn("cannot announce this node by gossip", "err", err)
	}
}

// machineOf returns the state machine of a group, nil for a data partition.
func (n *Node) machineOf(g record.GroupID, kind partition.MachineKind) partition.StateMachine {
	switch kind {
	case partition.MetadataLog:
		return n.view.Metadata
	case partition.GroupsLog:
		return n.serve.StateMachine(g)
	}
	return nil
}

// outbox sends the frames of the Core over the connections to other nodes.
type outbox struct{ t *peer.Transport }

func (o outbox) Send(to record.NodeID, class partition.Class, payload [][]byte) bool {
	c := peer.Control
	if class == partition.Data {
		c = peer.Data
	}
	return o.t.Send(to, 0, c, payload) // every frame names the run of the node that it is for
}

// onPeer is called by the Core when it takes a node for dead, and when that node is alive again. It does not block.
func (n *Node) onPeer(id record.NodeID, alive bool) {
	n.view.Declare(id, alive)
	if alive {
		n.absences.Connected(id, time.Now())
	} else {
		n.absences.Lost(id, time.Now())
		n.ports.forwarder.Disconnect(id)
	}
	n.bridges.NodeLives(id, alive)
	n.reach.WakeVerdict()
}

// onUnfit is called by the Core when a disk or a link fails. It does not block.
func (n *Node) onUnfit() {
	n.marker.Wake()
	n.reach.WakeVerdict()
}
