package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"edged/internal/bridge"
	"edged/internal/metrics"
	"edged/internal/queue"
	"edged/internal/uplink"
	"edged/metadata"
	"edged/record"
	"edged/transport/wire"
)

// opBridge asks the holder of a bridge for its state: its name -> wire.Bridge. It belongs to record.MQTTBridges.
const opBridge byte = 30

// stats returns the figures of a bridge of this node's settings, and whether it runs here.
func (s *bridges) stats(name string) (stats bridge.Stats, runs bool) {
	s.mu.Lock()
	i := slices.IndexFunc(s.all, func(b *localBridge) bool { return b.spec.Name == name && b.engine != nil })
	if i < 0 {
		s.mu.Unlock()
		return stats, false
	}
	engine, runs := s.all[i].engine, s.all[i].stop != nil
	s.mu.Unlock()
	if stats = engine.Stats(); !runs {
		stats.Connected, stats.Problem, stats.Positions = false, "", nil
	}
	return stats, runs
}

// bridgeState returns what this node can find out about a bridge. Only the holder knows more than the checkpoints.
func (n *Node) bridgeState(ctx context.Context, name string) (out wire.Bridge) {
	stats, _ := n.bridges.stats(name)
	out.Connected, out.Problem = stats.Connected, stats.Problem
	p := n.view.Picture()
	b := p.Bridge(name)
	if b == nil {
		return out
	}
	for _, topic := range bridgeTopics(*b) {
		t := p.Topic(topic)
		for i := 0; t != nil && i < len(t.Partitions); i++ {
			behind, err := n.bridgeBehind(ctx, name, record.TopicPartition{Topic: topic, Partition: int32(i)}, stats.Positions)
			if out.Behind += behind; err != nil {
				out.Behind = -1
				return out
			}
		}
	}
	return out
}

// bridgeBehind counts the records of a partition after the bridge's position, or after its checkpoint if it has none.
func (n *Node) bridgeBehind(
	ctx context.Context, name string, tp record.TopicPartition, positions map[record.TopicPartition]record.Offset,
) (int64, error) {
	from, ok := positions[tp]
	if !ok {
		stored, err := n.bridgeCheckpoint(ctx, name, tp)
		if from = stored.Offset; err != nil || from < 0 { // without a checkpoint the bridge has not begun
			return 0, err
		}
	}
	at, err := n.ports.router.Admin().OffsetsFrom(ctx, tp.Topic, tp.Partition, from)
	if err != nil || from >= at.LogStart {
		return at.Records, err
	}
	queued, err := n.ports.mqttQueues.Load().copies(ctx, queue.Range{TopicPartition: tp, From: from, Until: at.LogStart})
	return at.Records + queued, err
}

func (n *Node) handleBridge(ctx context.Context, body []byte) (wire.Bridge, error) {
	var name string
	if err := decodeBody(body, &name); err != nil {
		return wire.Bridge{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return n.bridgeState(ctx, name), nil
}

// Bridges describes the bridges of the cluster; see wire.BridgeAdmin.
func (nb nativeBroker) Bridges(ctx context.Context) ([]wire.Bridge, error) {
	n := nb.n
	if err := n.notMember(); err != nil {
		return nil, err
	}
	p := n.view.Picture()
	out := make([]wire.Bridge, len(p.Bridges()))
	var wg sync.WaitGroup
	for i, b := range p.Bridges() {
		wg.Go(func() { out[i] = n.describeBridge(ctx, b) })
	}
	wg.Wait()
	for _, b := range n.bridges.list() {
		if p.Bridge(b.spec.Name) == nil {
			problem := "the cluster has not recorded it yet; see: edgectl status"
			if err := n.requireFeature(record.MQTTBridges); err != nil {
				problem = inLine(err)
			}
			out = append(out, wire.Bridge{Name: b.spec.Name, Holder: record.NoNode, Nodes: []record.NodeID{n.view.Self()},
				Topics: b.setup.Topics, Behind: -1, Problem: problem})
		}
	}
	return out, nil
}

func (n *Node) describeBridge(ctx context.Context, b metadata.Bridge) (out wire.Bridge) {
	var err error
	elsewhere := b.Holder != n.view.Self() && b.Holder != record.NoNode
	if elsewhere {
		call, cancel := context.WithTimeout(ctx, callTimeout+time.Second)
		err = n.call(call, b.Holder, opBridge, b.Name, &out)
		cancel()
	}
	if !elsewhere || err != nil {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		out = n.bridgeState(ctx, b.Name)
	}
	if err != nil {
		out.Problem = "its holder does not answer: " + inLine(err)
	}
	if text := n.bridgeDifference(b); text != "" {
		out.Problem = strings.TrimPrefix(out.Problem+"; "+text, "; ")
	}
	out.Name, out.Holder, out.Topics, out.Paused = b.Name, b.Holder, bridgeTopics(b), b.Paused
	for _, s := range b.Setups {
		out.Nodes = append(out.Nodes, s.Node)
	}
	return out
}

// ChangeBridge pauses, resumes or resets a bridge; see wire.BridgeAdmin.
func (nb nativeBroker) ChangeBridge(ctx context.Context, req wire.ChangeBridgeRequest) (err error) {
	n := nb.n
	if err := n.notReady(); err != nil {
		return err
	}
	b := n.view.Picture().Bridge(req.Name)
	switch {
	case b == nil:
		err = fmt.Errorf("%w: no node has a bridge %.64q in its settings", record.ErrInvalidRequest, req.Name)
	case req.Action == wire.BridgePause || req.Action == wire.BridgeResume:
		_, err = n.propose(ctx, &metadata.PauseBridge{Name: b.Name, Paused: req.Action == wire.BridgePause})
	case req.Action == wire.BridgeReset:
		err = n.resetBridge(ctx, *b, req.Offsets)
	default:
		err = fmt.Errorf("%w: %.16q is no action for a bridge; use pause, resume or reset", record.ErrInvalidRequest, req.Action)
	}
	return err
}

// resetBridge replaces checkpoints, and makes the holder start again. The holder's own swaps fail from then on.
func (n *Node) resetBridge(ctx context.Context, b metadata.Bridge, offsets []wire.TopicOffsets) error {
	for _, t := range offsets {
		if !slices.Contains(bridgeTopics(b), t.Topic) {
			return fmt.Errorf("%w: bridge %s does not read the log topic %.80q", record.ErrInvalidRequest, b.Name, t.Topic)
		}
		if slices.ContainsFunc(t.Partitions, func(p wire.PartitionOffset) bool { return p.Offset < 0 }) {
			return fmt.Errorf("%w: an offset for %s is negative", record.ErrInvalidRequest, t.Topic)
		}
	}
	for _, t := range offsets {
		for _, p := range t.Partitions {
			tp, want := record.TopicPartition{Topic: t.Topic, Partition: p.Partition}, bridge.Checkpoint{Offset: p.Offset}
			stored, err := n.bridgeCheckpoint(ctx, b.Name, tp)
			for err == nil && stored != want {
				stored, err = n.swapBridge(ctx, b.Name, tp, stored, want)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", tp, err)
			}
		}
	}
	now := n.view.Picture().Bridge(b.Name)
	if now == nil || now.Holder == record.NoNode {
		return nil
	}
	_, err := n.propose(ctx, &metadata.HoldBridge{Name: b.Name, Holder: now.Holder})
	return err
}

// probeUpstreams tries the Kafka upstream and the bridges at the same time.
func (n *Node) probeUpstreams(ctx context.Context) []wire.Reach {
	bridged := make(chan []wire.Reach, 1)
	go func() { bridged <- n.probeBridges(ctx) }()
	kafka := n.uplink.Probe(ctx)
	return append(kafka, <-bridged...)
}

// probeBridges signs in at the far end of each bridge of this node's settings.
func (n *Node) probeBridges(ctx context.Context) []wire.Reach {
	all := n.bridges.list()
	found := make([][]wire.Reach, len(all))
	var wg sync.WaitGroup
	for i, b := range all {
		add := func(what, problem string, took time.Duration) {
			found[i] = append(found[i], wire.Reach{Node: n.view.Self(), Protocol: uplink.Protocol, Addr: "bridge " + b.spec.Name + what,
				Up: problem == "", RTTMicros: took.Microseconds(), Problem: problem})
		}
		wg.Go(func() {
			for _, f := range bridge.Check(ctx, n.bridgeConfig(b)) {
				add(" at "+f.Address, f.Problem, f.Took)
			}
			for _, gap := range b.gaps {
				add("", gap, 0)
			}
		})
	}
	wg.Wait()
	return slices.Concat(found...)
}

// Bridges returns the figures of the bridges in this node's settings.
func (d metricsDeps) Bridges() (out []metrics.Bridge) {
	ctx, cancel := context.WithTimeout(d.n.ctx, callTimeout)
	defer cancel()
	for _, b := range d.n.bridges.list() {
		m := metrics.Bridge{Name: b.spec.Name}
		m.Stats, _ = d.n.bridges.stats(m.Name)
		if known := d.n.view.Picture().Bridge(m.Name); known != nil && known.Holder == d.n.view.Self() {
			m.Holds, m.Behind = true, d.n.bridgeState(ctx, m.Name).Behind
		}
		out = append(out, m)
	}
	return out
}
