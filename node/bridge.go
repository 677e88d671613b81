package node

import (
	"context"
	"edged/internal/proxy"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"edged/internal/bridge"
	"edged/metadata"
	"edged/mqtt"
	"edged/node/board"
	"edged/partition"
	"edged/record"
)

// This file runs the MQTT bridges. Each node records in the metadata which bridges its settings have. The leader of the
// metadata gives each bridge to one of those nodes, its holder. The checkpoints fence a holder that misses its end.

const (
	// bridgeMoveAfter is how long a holder may be away before another node gets its bridge. A move repeats messages.
	bridgeMoveAfter = 2 * time.Second
	// bridgeLeaderless is how long a holder goes on without a leader of the metadata. It covers an election.
	bridgeLeaderless = 1500 * time.Millisecond
	// bridgeRetakePause lets a deposed holder learn of its successor before it takes the checkpoints again.
	bridgeRetakePause = 2 * time.Second
)

// bridges holds the MQTT bridges of this node's settings.
//
// Goroutines: one for each bridge that this node holds, until closeBridges.
type bridges struct {
	sent sentOffsets
	// silent has since when the Core takes a node for dead. The connection to a frozen node ends much later.
	silent sync.Map // record.NodeID -> time.Time

	mu      sync.Mutex
	all     []*localBridge // by name
	closed  bool
	running sync.WaitGroup
	ended   map[string]chan struct{} // by name; closed when the latest run has ended

	// Only the reconcile goroutine uses these.
	ledAt  time.Time // when the metadata was last seen with a leader, or first without
	led    bool      // it had one in the last round
	warned []string  // the problems of the last round
}

// localBridge is a bridge of this node's settings. bridges.mu guards engine, stop and epoch; the rest does not change.
type localBridge struct {
	spec  bridge.Spec
	setup metadata.BridgeSetup
	gaps  []string  // see bridge.Rules.LogTopics
	since time.Time // when the settings got it

	engine *bridge.Bridge // nil until this node has held the bridge
	stop   func()         // nil unless it runs
	epoch  int64          // of the run
}

// useBridges puts the bridges of the settings in force. Those that have not changed go on.
func (n *Node) useBridges(specs []bridge.Spec) {
	if n.cfg.IsWitness() {
		return // it may have the same settings file as the others
	}
	stored, _ := n.cfg.MQTTRules() // the node does not start with invalid rules
	s := &n.bridges
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []*localBridge
	for _, spec := range specs {
		if i := slices.IndexFunc(s.all, func(b *localBridge) bool { return reflect.DeepEqual(b.spec, spec) }); i >= 0 {
			all = append(all, s.all[i])
			continue
		}
		b := &localBridge{spec: spec, since: n.opts.Wall(), setup: metadata.BridgeSetup{Name: spec.Name, Node: n.view.Self()}}
		b.setup.Topics, b.gaps = spec.Out.LogTopics(stored)
		// Files, proxy and times may differ between nodes.
		b.setup.Sum = record.CRC32C(0, fmt.Appendf(nil, "%q %q %q %q %q %t %t", spec.Addresses, spec.ClientID, spec.Out, spec.In,
			b.setup.Topics, spec.Retain, spec.CleanSession))
		for _, gap := range b.gaps {
			n.warnEvent(board.EventUpstream, "bridge "+spec.Name+": "+gap)
		}
		all = append(all, b)
	}
	for _, b := range s.all {
		if !slices.Contains(all, b) {
			b.halt()
		}
	}
	slices.SortFunc(all, func(a, b *localBridge) int { return strings.Compare(a.spec.Name, b.spec.Name) })
	s.all = all
}

func (b *localBridge) halt() {
	if b.stop != nil {
		b.stop()
		b.stop = nil
	}
}

// list returns the bridges. Their spec, setup and gaps need no lock.
func (s *bridges) list() []*localBridge {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all
}

// closeBridges stops the bridges, and waits until they have saved their checkpoints or given up.
func (n *Node) closeBridges() {
	s := &n.bridges
	s.mu.Lock()
	s.closed = true
	for _, b := range s.all {
		b.halt()
	}
	s.mu.Unlock()
	s.running.Wait()
}

// bridgeConfig returns what the engine needs to connect.
func (n *Node) bridgeConfig(b *localBridge) bridge.Config {
	spec := b.spec
	if spec.ClientID == "" {
		id := n.view.Picture().ClusterID()
		spec.ClientID = fmt.Sprintf("edged-%x-%s", id[:6], spec.Name)
	}
	via, _ := proxy.Parse(spec.Proxy) // the settings were checked
	return bridge.Config{
		Spec: spec, Since: b.since, MaxPacket: n.ports.mqttServer.LargestPacket(), Progress: n.progress,
		Site: bridgeSite{mqtt.BridgeEnd{Server: n.ports.mqttServer, Name: spec.Name, Out: spec.Out}, n, b.setup.Topics},
		Dial: proxy.Through(via, n.opts.Dial),
		Event: func(text string, ok bool) {
			if ok {
				n.infoEvent(board.EventUpstream, text)
			} else {
				n.warnEvent(board.EventUpstream, text)
			}
		},
	}
}

// followBridges is the part of a round of reconcile for the bridges. more is true if a decision waits for a timeout.
func (r *reconciler) followBridges(p *metadata.Picture) (more bool) {
	n := r.n
	if len(p.Bridges())+len(n.bridges.list()) == 0 || !n.view.CaughtUp() || p.ClusterID().IsZero() {
		return false
	}
	successors := n.bridgeSuccessors(p)
	more = n.holdBridges(p, successors) || len(successors) > 0
	n.warnOfBridges(p)
	ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
	defer cancel()
	err := n.declareBridges(ctx, p)
	r.report("the start of the MQTT bridges in this node's settings", err, askDoctor)
	more = more || errors.Is(err, record.ErrNotReady)
	for name, to := range successors {
		if n.bridges.hasEnded(name) { // so its last checkpoints are saved
			_, err := n.propose(ctx, &metadata.HoldBridge{Name: name, Holder: to})
			r.report("the handover of bridge "+name, err, askDoctor)
		}
	}
	return r.placeBridges(ctx, p) || more
}

// bridgeSuccessors returns the next holder of each bridge that this node gives up because it is leaving. Once it is removed,
// it cannot save checkpoints.
func (n *Node) bridgeSuccessors(p *metadata.Picture) map[string]record.NodeID {
	up, successors := n.view.Up(), map[string]record.NodeID{}
	for id := range n.bridges.silent.Range {
		delete(up, id.(record.NodeID))
	}
	for _, b := range p.Bridges() {
		if to := b.Successor(p, up); b.Holder == n.view.Self() && to != record.NoNode {
			successors[b.Name] = to
		}
	}
	return successors
}

// hasEnded reports whether no run of a bridge is left on this node.
func (s *bridges) hasEnded(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.ended[name]:
		return true
	default:
		return s.ended[name] == nil
	}
}

// declareBridges makes the metadata have the bridges of this node's settings, and no others.
func (n *Node) declareBridges(ctx context.Context, p *metadata.Picture) error {
	var was, now []metadata.BridgeSetup
	for _, b := range p.Bridges() {
		if s := b.Setup(n.view.Self()); s != nil {
			was = append(was, *s)
		}
	}
	for _, b := range n.bridges.list() {
		now = append(now, b.setup)
	}
	for _, s := range was {
		named := func(other metadata.BridgeSetup) bool { return other.Name == s.Name }
		if p.Bridge(s.Name).AwaitsSettings(s.Node) && !slices.ContainsFunc(now, named) {
			now = append(now, s)
		}
	}
	slices.SortFunc(now, func(a, b metadata.BridgeSetup) int { return strings.Compare(a.Name, b.Name) })
	if slices.EqualFunc(was, now, func(a, b metadata.BridgeSetup) bool { return a.Name == b.Name && a.Sum == b.Sum }) {
		return nil
	}
	if _, err := n.propose(ctx, &metadata.SetBridges{Node: n.view.Self(), Setups: now}); err != nil {
		return err
	}
	for _, old := range was {
		var kept []string
		if i := slices.IndexFunc(now, func(s metadata.BridgeSetup) bool { return s.Name == old.Name }); i >= 0 {
			kept = now[i].Topics
		}
		if gone := slices.DeleteFunc(slices.Clone(old.Topics), func(t string) bool { return slices.Contains(kept, t) }); len(gone) > 0 {
			n.warnEvent(board.EventUpstream, fmt.Sprintf("bridge %s: by this node's settings it no longer sends what waits in %s; "+
				"retention may delete that once all nodes have these settings", old.Name, strings.Join(gone, ", ")))
		}
	}
	return nil
}

// onPeer is called by the Core when it takes a node for dead, and when that node is alive again. It does not block.
func (n *Node) onPeer(id record.NodeID, alive bool) {
	n.ports.forwarder.NodeLives(id, alive)
	if alive {
		n.bridges.silent.Delete(id)
	} else {
		n.bridges.silent.LoadOrStore(id, time.Now())
	}
	if len(n.view.Picture().Bridges()) > 0 {
		n.wake()
	}
}

// placeBridges gives bridges a holder, if this node leads the metadata. A holder that has failed passes its bridges on.
func (r *reconciler) placeBridges(ctx context.Context, p *metadata.Picture) (more bool) {
	n, self, up := r.n, r.n.view.Self(), r.n.view.Up()
	leads := n.view.Host().Partition(record.MetadataGroup).View().Role == partition.RoleLeader
	up[self] = n.failure() == nil
	alive := func(id record.NodeID) bool {
		since, silent := n.bridges.silent.Load(id)
		if up[id] && !silent || id == self {
			return up[id]
		}
		lately := n.view.AwayFor(id) < bridgeMoveAfter && (!silent || time.Since(since.(time.Time)) < bridgeMoveAfter)
		more = more || lately && leads
		return lately
	}
	for _, cmd := range metadata.PlanBridges(p, alive) {
		if hold, ok := cmd.(*metadata.HoldBridge); leads || ok && p.Bridge(hold.Name).Holder == self {
			_, err := n.propose(ctx, cmd)
			r.report("the choice of a node for an MQTT bridge", err, askDoctor)
		}
	}
	for _, b := range p.Bridges() {
		if leads && !b.Paused && !slices.ContainsFunc(b.Setups, func(s metadata.BridgeSetup) bool { return up[s.Node] }) {
			r.report("bridge "+b.Name, fmt.Errorf("the nodes that have it in their settings are away: %s", n.setupNodes(b.Setups)),
				"give every node the bridge's settings")
		}
	}
	return more
}

// holdBridges runs the bridges that the metadata gives to this node, and stops the others. A node that lacks the leader or
// a majority of the metadata may have a successor, so it stops too. more is true while it waits for that.
func (n *Node) holdBridges(p *metadata.Picture, successors map[string]record.NodeID) (more bool) {
	s := &n.bridges
	s.mu.Lock()
	defer s.mu.Unlock()
	led := n.view.MetadataLeader() != record.NoNode && n.view.MayElect(record.MetadataGroup)
	if led || s.led {
		s.ledAt = time.Now()
	}
	s.led = led
	for _, b := range s.all {
		known := p.Bridge(b.spec.Name)
		_, leaves := successors[b.spec.Name]
		holds := known != nil && known.Holder == n.view.Self() && known.Setup(known.Holder).Sum == b.setup.Sum &&
			!known.Paused && !leaves && !s.closed && time.Since(s.ledAt) < bridgeLeaderless
		if !holds || known.Epoch != b.epoch {
			b.halt()
		}
		if holds && b.stop == nil {
			n.startBridge(b, known.Epoch)
		}
		if holds {
			b.engine.TopicsChanged()
			more = !led
		}
	}
	return more
}

// startBridge runs a bridge once its run before has ended. bridges.mu is held.
func (n *Node) startBridge(b *localBridge, epoch int64) {
	s := &n.bridges
	if b.engine == nil {
		b.engine = bridge.New(n.bridgeConfig(b))
	}
	ctx, cancel := context.WithCancel(n.ctx)
	engine, name, before, ended := b.engine, b.spec.Name, s.ended[b.spec.Name], make(chan struct{})
	if s.ended == nil {
		s.ended = map[string]chan struct{}{}
	}
	b.stop, b.epoch, s.ended[name] = cancel, epoch, ended
	n.infoEvent(board.EventUpstream, "bridge "+name+" runs on this node")
	s.running.Go(func() {
		defer close(ended)
		if before != nil {
			<-before
		}
		for ctx.Err() == nil {
			if err := engine.Run(ctx); err != nil {
				n.log.Info("a bridge has stopped", "bridge", name, "err", err)
			}
			select {
			case <-time.After(bridgeRetakePause):
			case <-ctx.Done():
			}
		}
	})
}

// bridgeProblems returns a line for each bridge of this node whose settings differ on another.
func (n *Node) bridgeProblems(p *metadata.Picture) (out []string) {
	for _, b := range p.Bridges() {
		if text := n.bridgeDifference(b); text != "" && b.Setup(n.view.Self()) != nil {
			out = append(out, "bridge "+b.Name+": "+text)
		}
	}
	return out
}

// bridgeDifference names the nodes whose settings of a bridge differ, "" if none do.
func (n *Node) bridgeDifference(b metadata.Bridge) string {
	others := slices.DeleteFunc(slices.Clone(b.Setups), func(s metadata.BridgeSetup) bool { return s.Sum == b.Setups[0].Sum })
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf("its settings on %s differ from those on %s, and those of its holder count; "+
		"make address, client-id, in, out, retain, clean-session and mqtt-map equal", n.setupNodes(others), n.setupNodes(b.Setups[:1]))
}

func (n *Node) setupNodes(setups []metadata.BridgeSetup) string {
	names := make([]string, len(setups))
	for i, s := range setups {
		names[i] = n.view.NodeText(s.Node)
	}
	return strings.Join(names, ", ")
}

// warnOfBridges records an event for each new problem.
func (n *Node) warnOfBridges(p *metadata.Picture) {
	s := &n.bridges
	problems := n.bridgeProblems(p)
	for _, text := range problems {
		if !slices.Contains(s.warned, text) {
			n.warnEvent(board.EventUpstream, text)
		}
	}
	s.warned = problems
}
