package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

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
	if len(lacking) == 0 {
		return errImminent(f)
	}
	return &record.Error{Code: record.ErrRefused.Code,
		Message: f.Name + " need a version of edged that supports them on every node; " + strings.Join(lacking, ", ")}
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

// nodesLacking describes each registered node that does not know a feature or is not connected.
func (n *Node) nodesLacking(p *metadata.Picture, f record.Feature) (out []string) {
	known := map[record.NodeID]record.FeatureSet{n.ident.Get().Node: record.SetOf(n.features())}
	for _, s := range n.peers.Peers() {
		if s.Up {
			known[s.Node] = s.Identity.Features
		}
	}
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

// enableFeatures enables the features that every registered node knows. It runs on the leader of the metadata. All
// nodes save a feature in their data directories before the command is proposed, so none can go back to a release that
// would misread later data. more is true if a feature was enabled.
func (n *Node) enableFeatures(ctx context.Context, p *metadata.Picture) (more bool, err error) {
	if !n.allRegistered(p) {
		return false, nil
	}
	for _, f := range n.features() {
		if p.Enabled(f) || lazyFeatures.Has(f) && !inUse(p, f) || len(n.nodesLacking(p, f)) > 0 {
			continue
		}
		if err := n.enableFeature(ctx, p, f); err != nil {
			return more, fmt.Errorf("%s: %w", f.Name, err)
		}
		more = true
	}
	return more, nil
}

// lazyFeatures are enabled only when needed: by the first command that uses them, or by inUse. A cluster that never
// uses them can go back to an older release.
var lazyFeatures = record.SetOf([]record.Feature{record.UpstreamTopics, record.Users, record.CompactedTopics,
	record.Revocations, record.ManyUsers, record.MQTTBridges, record.SpreadKeys, record.Witnesses, record.Recoveries})

// inUse reports whether the cluster has topics that wait for a feature. Older releases took cleanup.policy=compact, and
// deleted nothing.
func inUse(p *metadata.Picture, f record.Feature) bool {
	return f == record.CompactedTopics && slices.ContainsFunc(p.Topics(), func(t *metadata.Topic) bool { return t.Configs.Cleanup != metadata.CleanupDelete })
}

// urgentFeatures do not wait for a node that is away, because it may be stolen or lost. If its software is too old, the
// others refuse it until it is updated.
var urgentFeatures = record.SetOf([]record.Feature{record.Revocations, record.Recoveries})

// enableOnUse makes sure that the cluster has enabled a feature, or returns what it waits for.
func (n *Node) enableOnUse(ctx context.Context, f record.Feature) error {
	p := n.view.Picture()
	if p.Enabled(f) {
		return nil
	}
	if !lazyFeatures.Has(f) || !n.allRegistered(p) || len(n.nodesLacking(p, f)) > 0 {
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
		n.infoEvent(board.EventConfig, f.Name+" are now supported by all nodes; versions of edged without them can no longer join")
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
				errs[i] = n.call(ctx, node.ID, opFeature, f, &struct{}{})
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

func (n *Node) handlePrepareFeature(body []byte) (struct{}, error) {
	var f record.Feature
	err := decodeBody(body, &f)
	if err == nil {
		err = record.SetOf(n.features()).Check([]record.Feature{f})
	}
	if err == nil {
		err = n.saveFeatures(f)
	}
	return struct{}{}, err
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
