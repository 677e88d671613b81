package routes

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"edged/internal/base/finding"
	"edged/internal/base/holders"
	"edged/internal/base/nearest"
	"edged/internal/rpc"
	"edged/metadata"
	"edged/record"
)

// callHolding asks a node about a shared address, which is given as text. Releases up to 0.6 do not know the call.
const callHolding = rpc.Call[string, holding](rpc.Holding)

// The pauses between two surveys of the shared address.
const (
	calmSurveyPause  = 5 * time.Second
	alertSurveyPause = time.Second // It applies to a new lease, and while a trouble is not yet a finding.
)

// holding is what a node says of a shared address. The names of its fields are protocol.
type holding struct {
	TakesPart bool
	Holds     bool
	Connected map[record.NodeID]bool
}

// holderWatch is what a node knows about the holders of its shared address.
type holderWatch struct {
	mu sync.Mutex
	holders.Watch
}

// handleHolding answers callHolding.
func (g *Guide) handleHolding(_ context.Context, text string) (holding, error) {
	addr, err := netip.ParseAddr(text)
	if err != nil {
		return holding{}, record.ErrInvalidRequest
	}
	own, err := MachineAddresses()
	if err != nil {
		return holding{}, err
	}
	holds := slices.ContainsFunc(own, func(a nearest.Address) bool { return a.Prefix.Addr() == addr })
	return holding{TakesPart: g.Shared.Get() == addr, Holds: holds, Connected: g.View.Up()}, nil
}

// WatchHolders surveys who holds the address of this node's lease, until ctx ends. isReady reports whether this node
// could take the address.
func (g *Guide) WatchHolders(ctx context.Context, isReady func() bool) {
	if g.Simulated {
		return
	}
	pause := alertSurveyPause
	for {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		addr := g.Shared.Get()
		nodes := g.View.Picture().NodesSorted()
		if !addr.IsValid() || len(nodes) == 0 {
			continue // A node that is in no cluster yet does not know whom to ask.
		}
		survey := holders.Survey{Addr: addr, AskerIsReady: isReady()}
		survey.Nodes = surveyed(nodes, g.askHolding(ctx, nodes, addr))
		pause = g.observe(survey)
	}
}

// askHolding returns the answers of the nodes in their order, with nil for a node that has not answered.
func (g *Guide) askHolding(ctx context.Context, nodes []*metadata.Node, addr netip.Addr) []*holding {
	ctx, cancel := context.WithTimeout(ctx, rpc.Timeout)
	defer cancel()
	ask := func(id record.NodeID) (holding, error) {
		if id == g.View.Self() {
			return g.handleHolding(ctx, addr.String())
		}
		return callHolding.Send(ctx, g.Peers(), id, addr.String())
	}
	up := g.View.Up()
	answers := make([]*holding, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		if !up[node.ID] {
			continue
		}
		wg.Go(func() {
			if answer, err := ask(node.ID); err == nil {
				answers[i] = &answer
			}
		})
	}
	wg.Wait()
	return answers
}

// surveyed turns the answers of askHolding into the entries of a survey.
func surveyed(nodes []*metadata.Node, answers []*holding) []holders.Node {
	// Nodes on one machine have the same addresses, so the node with the lease speaks for them.
	hostsWithLease := map[string]bool{}
	for i, answer := range answers {
		if answer != nil && answer.TakesPart {
			hostsWithLease[nodes[i].Host] = true
		}
	}
	entries := make([]holders.Node, len(nodes))
	for i, node := range nodes {
		entry := holders.Node{Name: node.Name, Witness: node.Witness, Contact: holders.Away}
		isConnected := func(other *holding) bool { return other != nil && other.Connected[node.ID] }
		switch answer := answers[i]; {
		case answer != nil:
			entry.Contact = holders.Answered
			entry.TakesPart = answer.TakesPart
			entry.Holds = answer.Holds && (answer.TakesPart || !hostsWithLease[node.Host])
		case slices.ContainsFunc(answers, isConnected):
			entry.Contact = holders.Silent
		}
		entries[i] = entry
	}
	return entries
}

// observe passes a survey to the watch, and returns the pause until the next survey.
func (g *Guide) observe(survey holders.Survey) time.Duration {
	g.watch.mu.Lock()
	defer g.watch.mu.Unlock()
	now := time.Now()
	g.watch.Observe(now, survey)
	if g.watch.SeesTrouble(now, survey.Addr) && len(g.watch.Findings(now, survey.Addr)) == 0 {
		return alertSurveyPause
	}
	return calmSurveyPause
}

// Findings returns a finding if this node has a lease, and no node or several have held its address for a while.
func (g *Guide) Findings() []finding.Finding {
	leased := g.Shared.Get()
	g.watch.mu.Lock()
	defer g.watch.mu.Unlock()
	return g.watch.Findings(time.Now(), leased)
}
