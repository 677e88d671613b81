package wiring

import (
	"context"
	"slices"
	"time"

	"edged/internal/fanout"
	"edged/node/board"
	"edged/node/metadata"
	"edged/node/upgrade"
	"edged/node/upgrade/features"
	"edged/record"
	"edged/transport/peer"
	"edged/transport/rpc"
)

const callUpgrade = rpc.Call[rpc.Nothing, upgrade.Progress](rpc.Upgrade)

// upgradeFile has the checkpoint of package upgrade.
const (
	upgradeFile    = "upgrade.json"
	maxUpgradeFile = 1 << 10
)

// openFeatures needs only the identity and the view.
func (n *Node) openFeatures() {
	n.features = &features.Gate{
		Known: slices.Concat(record.Features, n.opts.Features), View: n.view, Identity: n.ident,
		Propose: n.proposer.ProposeFeatures, Log: n.log,
		Peers: func() *peer.Transport { return n.peers },
		Held:  func() []record.Feature { return n.upgrade.Held() },
		Event: func(text string) { n.plainEvent(board.EventConfig, text) },
	}
}

func (n *Node) openUpgrade() {
	checkpoint, _ := n.dataDir().Read(upgradeFile, maxUpgradeFile) // without it the running time begins again
	id := n.ident.Get()
	n.upgrade = upgrade.Open(upgrade.Config{
		Cluster: upgradeDeps{n}, Known: n.features.Known, Lazy: features.Lazy,
		Node: id.Node, Boot: id.BootCounter, Member: !id.Cluster.IsZero(), Checkpoint: checkpoint, Logger: n.log,
	})
}

// upgradeDeps is the node as package upgrade sees it; see upgrade.Cluster.
type upgradeDeps struct{ n *Node }

func (u upgradeDeps) Save(checkpoint []byte) error {
	return u.n.dataDir().Replace(upgradeFile, checkpoint)
}

func (u upgradeDeps) Features() (enabled, saved record.FeatureSet) {
	return record.SetOf(u.n.view.Picture().Features()), record.SetOf(u.n.ident.Get().Features)
}

func (u upgradeDeps) Delay() time.Duration {
	return u.n.live.Load().UpgradeDelay()
}

func (u upgradeDeps) Enable(ctx context.Context) error {
	enabled, err := u.n.features.EnableExcept(ctx, u.n.view.Picture(), 0)
	if err != nil {
		return err
	}
	return u.n.view.Await(ctx, func(p *metadata.Picture) bool { return enabled&^record.SetOf(p.Features()) == 0 })
}

func (u upgradeDeps) Nodes(ctx context.Context) ([]upgrade.Node, error) {
	n, p := u.n, u.n.view.Picture()
	if p.Node(n.view.Self()) == nil {
		return nil, record.ErrNotReady
	}
	known := n.features.ByNode()
	ask := func(ctx context.Context, node *metadata.Node) (entry upgrade.Node, err error) {
		entry = upgrade.Node{ID: node.ID, Name: node.Name, Version: node.Version, State: upgrade.Upgraded}
		switch set, up := known[node.ID]; {
		case node.ID == n.view.Self():
			entry.Progress = n.upgrade.Progress()
		case up && set.Check(n.features.Known) != nil:
			entry.State = upgrade.Older
		default:
			entry.Progress, err = callUpgrade.Send(ctx, n.peers, node.ID, rpc.Nothing{})
		}
		return entry, err
	}
	var nodes []upgrade.Node
	for _, answer := range fanout.Ask(ctx, callTimeout, n.view.Members(p), ask) {
		if answer.Err != nil {
			answer.Value.State = upgrade.Away
		}
		nodes = append(nodes, answer.Value)
	}
	return nodes, nil
}
