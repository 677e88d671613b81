package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"edged/internal/cluster/upgrade"
	"edged/internal/rpc"
	"edged/metadata"
	"edged/node/board"
	"edged/record"
	"edged/storage"
	"edged/transport/peer"
)

// features are those that this node knows.
func (n *Node) features() []record.Feature { return slices.Concat(record.Features, n.opts.Features) }

// requireFeature returns nil if the cluster has enabled a feature, else what the feature waits for. Code that uses a
// feature calls it first, and after an error behaves like a release without the feature.
func (n *Node) requireFeature(f record.Feature) error {
	p := n.view.Picture()
	if p.Enabled(f) {
		return nil
	}
	lacking := n.nodesLacking(p, f)
	// A node that has just joined does not know the level of its cluster yet.
	held := n.held(p, f) && (p.Node(n.view.Self()) != nil || len(n.ident.Get().Features) > 0)
	text := f.Name + " need a version of edged that supports them on every node; " + strings.Join(lacking, ", ")
	switch {
	case len(lacking) == 0 && !held:
		return errImminent(f)
	case len(lacking) == 0:
		text = f.Name + " are off until the upgrade is finished; run `edgectl upgrade finish`, after which the previous release no longer starts"
	case held:
		text += "; then run `edgectl upgrade finish`"
	}
	return &record.Error{Code: record.ErrRefused.Code, Message: text}
}

// held reports whether a feature waits for the end of an upgrade. An urgent one does not while a node is away, because the
// upgrade cannot be finished then.
func (n *Node) held(p *metadata.Picture, f record.Feature) bool {
	if !record.SetOf(n.upgrade.Held()).Has(f) {
		return false
	}
	up := n.view.Up()
	return !urgentFeatures.Has(f) || !slices.ContainsFunc(p.NodesSorted(), func(node *metadata.Node) bool { return !up[node.ID] })
}

func errImminent(f record.Feature) error {
	return &record.Error{Code: record.ErrNotReady.Code, Message: f.Name + " are about to be enabled; retry", Retriable: true}
}

// awaitedFeature is requireFeature for clients, who give up at an error that is not retriable. A node that has saved a
// feature only has to catch up with the metadata.
func (n *Node) awaitedFeature(f record.Feature) error {
	err := n.requireFeature(f)
	if err != nil && record.SetOf(n.ident.Get().Features).Has(f) {
		return record.ErrNotReady
	}
	return err
}

// awaitImminent waits for a feature that all nodes know, as in the first moments of a cluster. It does not wait for others.
func (n *Node) awaitImminent(ctx context.Context, f record.Feature) error {
	if !record.Retriable(n.requireFeature(f)) {
		return nil
	}
	return n.view.Await(ctx, func(p *metadata.Picture) bool { return p.Enabled(f) })
}

// awaitFeature is requireFeature after awaitImminent.
func (n *Node) awaitFeature(ctx context.Context, f record.Feature) error {
	if err := n.awaitImminent(ctx, f); err != nil {
		return err
	}
	return n.requireFeature(f)
}

// pendingFeature returns an error while a feature is off that the cluster is about to enable by itself.
func (n *Node) pendingFeature() error {
	p, due := n.view.Picture(), ^lazyFeatures
	for _, known := range n.featuresByNode() {
		due &= known
	}
	for _, f := range n.features() {
		if due.Has(f) && !p.Enabled(f) && !n.held(p, f) {
			return errImminent(f)
		}
	}
	return nil
}

// featuresByNode returns the features that this node and each connected one know.
func (n *Node) featuresByNode() map[record.NodeID]record.FeatureSet {
	known := map[record.NodeID]record.FeatureSet{n.ident.Get().Node: record.SetOf(n.features())}
	for _, s := range n.peers.Peers() {
		if s.Up {
			known[s.Node] = s.Identity.Features
		}
	}
	return known
}

// nodesLacking describes each registered node that does not know a feature or is not connected.
func (n *Node) nodesLacking(p *metadata.Picture, f record.Feature) (out []string) {
	known := n.featuresByNode()
	for _, node := range p.NodesSorted() {
		switch set, up := known[node.ID]; {
		case !up && urgentFeatures.Has(f):
		case !up:
			out = append(out, fmt.Sprintf("%s is not connected and ran %s", node.Name, node.Version))
		case !set.Has(f):
			out = append(out, fmt.Sprintf("%s runs %s", node.Name, node.Version))
		}
	}
	return out
}

// enableFeatures enables the features that no unfinished upgrade holds back. It runs on the leader of the metadata. more is
// true if a feature was enabled.
func (n *Node) enableFeatures(ctx context.Context, p *metadata.Picture) (more bool, err error) {
	enabled, err := n.enableExcept(ctx, p, record.SetOf(n.upgrade.Held()))
	return enabled != 0, err
}

// enableExcept enables the features that every registered node knows, except the held ones. All nodes save a feature in
// their data directories before the command is proposed, so none can go back to a release that would misread later data.
func (n *Node) enableExcept(ctx context.Context, p *metadata.Picture, held record.FeatureSet) (enabled record.FeatureSet, err error) {
	if !n.allRegistered(p) {
		return 0, nil
	}
	allowed, known := ^held, n.featuresByNode()
	for _, node := range p.NodesSorted() {
		allowed &= known[node.ID]
	}
	due := slices.DeleteFunc(n.features(), func(f record.Feature) bool {
		return !allowed.Has(f) || p.Enabled(f) || lazyFeatures.Has(f) && !inUse(p, f)
	})
	var names []string
	for _, f := range upgrade.Order(n.features(), due) {
		if err := n.enableFeature(ctx, p, f); err != nil {
			return enabled, fmt.Errorf("%s: %w", f.Name, err)
		}
		enabled |= 1 << f.Bit
		names = append(names, f.Name)
	}
	if len(names) > 0 { // one event for all, so that they do not crowd out the others
		n.plainEvent(board.EventConfig, strings.Join(names, ", ")+" are now supported by all nodes")
	}
	return enabled, nil
}

// lazyFeatures are enabled only when needed: by the first command that uses them, or by inUse. Each release needs one
// feature that is not lazy, which marks its level; see package upgrade.
var lazyFeatures = record.SetOf([]record.Feature{record.UpstreamTopics, record.Users, record.CompactedTopics,
	record.Revocations, record.ManyUsers, record.MQTTBridges, record.SpreadKeys, record.Witnesses, record.Recoveries,
	record.TrustChanges})

// inUse reports whether the cluster has topics that wait for a feature. Older releases took cleanup.policy=compact, and
// deleted nothing.
func inUse(p *metadata.Picture, f record.Feature) bool {
	return f == record.CompactedTopics && slices.ContainsFunc(p.Topics(), func(t *metadata.Topic) bool { return t.Configs.Cleanup != metadata.CleanupDelete })
}

// urgentFeatures do not wait for a node that is away, because it may be stolen or lost. If its software is too old, the
// others refuse it until it is updated.
var urgentFeatures = record.SetOf([]record.Feature{record.Revocations, record.Recoveries, record.TrustChanges})

// enableOnUse makes sure that the cluster has enabled a feature, or returns what it waits for.
func (n *Node) enableOnUse(ctx context.Context, f record.Feature) error {
	p := n.view.Picture()
	if p.Enabled(f) {
		return nil
	}
	if !lazyFeatures.Has(f) || n.held(p, f) || !n.allRegistered(p) || len(n.nodesLacking(p, f)) > 0 {
		return n.requireFeature(f)
	}
	if err := n.enableFeature(ctx, p, f); err != nil {
		return err
	}
	return n.view.Await(ctx, func(p *metadata.Picture) bool { return p.Enabled(f) })
}

// allRegistered reports whether every member of the metadata group is registered: a founder may not be yet.
func (n *Node) allRegistered(p *metadata.Picture) bool {
	h := n.view.Host()
	if h == nil || p.Node(n.view.Self()) == nil { // a replica that has just started lists no members
		return false
	}
	v := h.Partition(record.MetadataGroup).View()
	return !slices.ContainsFunc(slices.Concat(v.Voters, v.Learners), func(r record.ReplicaID) bool {
		return p.Node(r.Node()) == nil && !p.Banned(r.Node())
	})
}

func (n *Node) enableFeature(ctx context.Context, p *metadata.Picture, f record.Feature) error {
	nodes, err := n.prepareFeature(ctx, p, f)
	if err != nil {
		return err
	}
	_, err = n.propose(ctx, &metadata.EnableFeature{Feature: f, Nodes: nodes})
	if errors.Is(err, record.ErrRefused) { // a node has registered since p, and the next try includes it
		return errImminent(f)
	}
	if err == nil {
		level := slog.LevelInfo
		if isNewCluster := len(p.Topics()) == 0; isNewCluster && !lazyFeatures.Has(f) {
			level = slog.LevelDebug // Nothing changes for its owner.
		}
		const news = " are now supported by all nodes; versions of edged without them can no longer join"
		n.log.Log(ctx, level, f.Name+news)
	}
	return err
}

// prepareFeature has every registered node prepare itself for a feature, and returns them.
func (n *Node) prepareFeature(ctx context.Context, p *metadata.Picture, f record.Feature) ([]record.NodeID, error) {
	var wg sync.WaitGroup
	nodes := make([]record.NodeID, len(p.NodesSorted()))
	errs := make([]error, len(nodes))
	for i, node := range p.NodesSorted() {
		nodes[i] = node.ID
		wg.Go(func() {
			if node.ID == n.ident.Get().Node {
				errs[i] = n.saveFeatures(f)
			} else {
				_, errs[i] = callFeature.Send(ctx, n.peers, node.ID, f)
				away := errors.Is(errs[i], peer.ErrNotConnected) || errors.Is(errs[i], peer.ErrConnectionLost)
				if away && urgentFeatures.Has(f) {
					errs[i] = nil
				}
			}
		})
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			return nil, fmt.Errorf("%s: %w", n.view.NodeText(nodes[i]), err)
		}
	}
	return nodes, nil
}

func (n *Node) handlePrepareFeature(_ context.Context, f record.Feature) (rpc.Nothing, error) {
	err := record.SetOf(n.features()).Check([]record.Feature{f})
	if err == nil {
		err = n.saveFeatures(f)
	}
	return rpc.Nothing{}, err
}

// saveFeatures records in the identity file that features may be in use, so that software without them refuses the data
// directory.
func (n *Node) saveFeatures(fs ...record.Feature) error {
	if record.SetOf(n.ident.Get().Features).Check(fs) == nil {
		return nil
	}
	return n.ident.Update(func(id *storage.Identity) {
		for _, f := range fs {
			if !record.SetOf(id.Features).Has(f) {
				id.Features = append(id.Features, f)
			}
		}
	})
}
