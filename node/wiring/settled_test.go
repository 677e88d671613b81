package wiring

import (
	"errors"
	"fmt"
	"testing"

	"edged/node/metadata"
	"edged/node/upgrade/features"
	"edged/partition"
	"edged/record"
)

// defaultTiming is for tests that wait for a timeout of the product.
func defaultTiming(_ *Config, o *Options) { o.Timing = partition.DefaultTiming() }

func unsettled(nodes []*testNode) error {
	for _, n := range nodes {
		if err := unsettledNode(n, nodes); err != nil {
			return fmt.Errorf("node %d: %w", n.view.Self(), err)
		}
	}
	for _, topic := range nodes[0].view.Picture().Topics() {
		for i, p := range topic.Partitions {
			if err := unsettledPartition(p, nodes); err != nil {
				return fmt.Errorf("%s/%d: %w", topic.Name, i, err)
			}
		}
	}
	return nil
}

func unsettledNode(n *testNode, nodes []*testNode) error {
	if err := errors.Join(n.notReady(), n.admission.WhyUnknown()); err != nil {
		return err
	}
	p := n.view.Picture()
	if !n.view.CaughtUp() || len(p.NodesSorted()) != len(nodes) || len(n.view.Up()) != len(nodes) {
		return errors.New("it does not know all nodes")
	}
	for _, f := range n.features.Known {
		if !p.Enabled(f) && !features.Lazy.Has(f) && !n.features.IsHeld(f) &&
			len(n.features.NodesLacking(p, f)) == 0 {
			return fmt.Errorf("%s are not enabled", f.Name)
		}
	}
	for _, other := range nodes {
		if leader := n.view.MetadataLeader(); leader == record.NoNode || leader != other.view.MetadataLeader() {
			return errors.New("the nodes do not agree on the leader of the metadata")
		}
		if n.view.Host().Partition(record.MetadataGroup).Applied() != other.view.Host().Partition(record.MetadataGroup).Applied() {
			return errors.New("the copies of the metadata differ")
		}
	}
	return nil
}

// unsettledPartition also asks a leader that is not the preferred one to hand over.
func unsettledPartition(p *metadata.Partition, nodes []*testNode) error {
	preferred := nodeByID(nodes, p.Replicas[0].Node())
	lead := preferred.view.Host().Lookup(p.Group)
	if lead == nil || !lead.View().Serving {
		for _, n := range nodes {
			if part := n.view.Host().Lookup(p.Group); n != preferred && part != nil && part.View().Serving {
				n.view.Host().Transfer(p.Group, preferred.view.Self(), func(error) {})
			}
		}
		return errors.New("the preferred replica does not lead")
	}
	for _, n := range nodes {
		if leader, epoch := n.view.Leader(p.Group); leader != preferred.view.Self() || epoch != lead.View().Epoch {
			return fmt.Errorf("node %d names leader %d in epoch %d", n.view.Self(), leader, epoch)
		}
	}
	for _, r := range p.Replicas {
		part := nodeByID(nodes, r.Node()).view.Host().Lookup(p.Group)
		if part == nil || part.Applied() != lead.Applied() || len(part.View().Voters) != len(p.Replicas) {
			return fmt.Errorf("the replica on node %d is behind", r.Node())
		}
	}
	return nil
}

// awaitMetadata waits until every node has applied all metadata that any of them has applied now.
func awaitMetadata(t testing.TB, nodes []*testNode) {
	t.Helper()
	applied := func(n *testNode) uint64 { return n.view.Host().Partition(record.MetadataGroup).Applied() }
	var newest uint64
	for _, n := range nodes {
		newest = max(newest, applied(n))
	}
	for _, n := range nodes {
		await(t, "the metadata on every node", func() bool { return applied(n) >= newest })
	}
}

// awaitMetadataLeader returns the node that leads the metadata.
func awaitMetadataLeader(t testing.TB, nodes []*testNode) (leader *testNode) {
	t.Helper()
	await(t, "a leader of the metadata", func() bool {
		leader = nodeByID(nodes, nodes[0].view.MetadataLeader())
		return leader != nil
	})
	return leader
}
