package wiring

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"time"

	"edged/node/board"
	"edged/node/config"
	"edged/node/metadata"
	"edged/node/repair/split"
	"edged/record"
	"edged/transport/peer"
	"edged/transport/rpc"
	"edged/transport/wire"
)

// callSplit compares two halves.
const callSplit = rpc.Call[split.Message, split.Message](rpc.Split)

// haltDelay lets a node answer the call that stops it. It refuses writes meanwhile.
const haltDelay = 100 * time.Millisecond

// stopError returns nil for a node that has not stopped permanently.
func (n *Node) stopError(s *split.Stop) error {
	if s == nil {
		return nil
	}
	dir := n.dataDir()
	dir.Path = n.absoluteDataDir()
	err := &config.Error{Faults: []string{s.Text(dir)}, Cause: metadata.ErrNodeBanned}
	if s.Refusal != "" {
		err.Cause = peer.ErrClone
	}
	return err
}

// onRefusal acts on an error of a connection, if it says that the other node is of another half.
func (n *Node) onRefusal(by split.Member, err error) {
	switch theirs := new(peer.RemoteRefusal); {
	case !errors.As(err, &theirs):
	case errors.Is(err, metadata.ErrNodeBanned):
		n.split.Removed(by)
	case errors.Is(err, peer.ErrOtherCluster):
		n.split.Suspect(by.Addr)
	}
}

// planGiveUp answers the first request of `edgectl node give-up`. It needs no Raft group.
func (n *Node) planGiveUp(ctx context.Context, _ struct{}) (split.GiveUpPlan, error) {
	if dispute := n.resync.Dispute(ctx); dispute != "" {
		return n.planToGiveUpHistory(dispute), nil
	}
	return n.split.PlanGiveUp(ctx)
}

// giveUp carries out what planGiveUp has shown. It needs no Raft group.
func (n *Node) giveUp(ctx context.Context, _ struct{}) (split.GiveUpPlan, error) {
	if dispute := n.resync.Dispute(ctx); dispute != "" {
		return n.planToGiveUpHistory(dispute), n.resync.GiveUp()
	}
	return n.split.GiveUp()
}

// absoluteDataDir returns the data directory as a command in any directory can name it.
func (n *Node) absoluteDataDir() string {
	dir, err := filepath.Abs(n.cfg.DataDir)
	if err != nil || n.stateDir() == "" {
		return n.cfg.DataDir
	}
	return dir
}

// splitDeps implements split.Node.
type splitDeps struct{ n *Node }

func (d splitDeps) Picture() *metadata.Picture     { return d.n.view.Picture() }
func (d splitDeps) KeepsOut(id record.NodeID) bool { return d.n.recovery.KeepsOut(id) }
func (d splitDeps) Banned() []record.NodeID        { return d.Picture().BannedNodes() }
func (d splitDeps) Excuse(host string)             { d.n.gossip.Excuse(host) }
func (d splitDeps) Event(text string)              { d.n.warnEvent(board.EventMembership, text) }

func (d splitDeps) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return d.n.dialOther(ctx, addr)
}

func (d splitDeps) HasCredentials() bool {
	return d.n.ports.trust.Keys() != nil || len(d.n.presentSecrets()) > 0
}

func (d splitDeps) Halt(s *split.Stop) {
	d.n.fail(d.n.stopError(s))
	d.n.shutdown.stopping.Store(true)
	time.AfterFunc(haltDelay, d.n.cancel)
}

func (d splitDeps) Self() split.Party {
	n, p := d.n, d.Picture()
	self := split.Party{
		Member:  split.Member{Node: n.view.Self(), Addr: n.reach.AddrForAdvice(), Name: n.cfg.NodeName},
		Cluster: n.ident.Get().Cluster, Recoveries: p.RecoveryCount(), Serving: n.view.CaughtUp() && n.view.MayElect(record.MetadataGroup),
		Dir:     n.absoluteDataDir(),
		Members: slices.DeleteFunc(split.Members(p), func(m split.Member) bool { return n.recovery.KeepsOut(m.Node) }),
	}
	self.Admin = split.AdminOf(p)
	self.TLS = n.tlsForAdvice()
	self.Socket = filepath.Join(self.Dir, wire.LocalSocket)
	for i, m := range self.Members {
		if m.Node == self.Node { // The metadata may not have this run's name and address yet.
			self.Members[i] = self.Member
		}
	}
	self.Recoveries = max(self.Recoveries, n.recovery.Number())
	return self
}

func (d splitDeps) Heard() (peers []split.Peer) {
	g := d.n.gossip
	if g == nil { // a node that has stopped permanently does not start it
		return nil
	}
	members := g.Members()
	for i, m := range slices.Concat(members, g.Strangers()) {
		if stranger := i >= len(members); m.Node != d.n.view.Self() && (m.Alive || stranger) {
			member := split.Member{Node: m.Node, Addr: m.NativeAddr()}
			peers = append(peers, split.Peer{Member: member, Boot: m.Boot, Cluster: m.Cluster})
		}
	}
	return peers
}

// Call connects as a node without a cluster, because each half refuses the identities of the other. The connection is
// authenticated like any between nodes. The call depends on no feature, so it claims all.
func (d splitDeps) Call(ctx context.Context, addr string, m split.Message) (answer split.Message, err error) {
	n := d.n
	id := peer.Identity{ClusterName: n.cfg.Cluster, Node: record.NewNodeID(), Boot: n.boot, Features: ^record.FeatureSet(0)}
	// This transport shows no history.
	t := peer.New(peer.Config{Identity: func() peer.Identity { return id }, Handler: peerHandler{n},
		Dial: n.ports.trust.DialNode, Logger: n.log})
	_, answer, err = callSplit.SendAddr(ctx, t, addr, m)
	return answer, errors.Join(err, t.Close())
}
