package routes

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"edged/internal/finding"
	"edged/internal/text/nodename"
	"edged/node/address/holders"
	"edged/node/address/nearest"
	"edged/node/address/sharedaddr"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/rpc"
)

// callHolding asks a node about a shared address, which is given as text.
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
	// These fields are those of holders.Node.
	IsOutside bool
	IsSteady  bool
	Takeovers int32
	// These are further fields of holders.Node.
	IsReady bool
	MQTT    sharedaddr.MQTT
}

// holderWatch is what a node knows about the holders of its shared address.
type holderWatch struct {
	// taken has a token when this machine has taken the address.
	taken chan struct{}

	mu sync.Mutex
	holders.Watch
	moves holders.Moves
	// readySince is zero unless the node reports in a lease that it is ready.
	readySince time.Time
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
	answer := holding{TakesPart: g.Shared.Get() == addr, Holds: has(own, addr), Connected: g.View.Up()}
	if !answer.TakesPart {
		return answer, nil
	}
	answer.IsOutside = isOutside(own, addr)
	answer.MQTT = g.SharedMQTT()

	g.watch.mu.Lock()
	defer g.watch.mu.Unlock()
	answer.IsReady = !g.watch.readySince.IsZero()
	answer.IsSteady = answer.IsReady && time.Since(g.watch.readySince) >= holders.SteadyAfter
	answer.Takeovers = g.watch.moves.Takeovers(time.Now())
	return answer, nil
}

func has(own []nearest.Address, addr netip.Addr) bool {
	return slices.ContainsFunc(own, func(a nearest.Address) bool { return a.Prefix.Addr() == addr })
}

// Holds reports whether this machine is known to have the leased address.
func (g *Guide) Holds() bool {
	own, err := MachineAddresses()
	return err == nil && has(own, g.Shared.Get())
}

func isOutside(own []nearest.Address, addr netip.Addr) bool {
	isItsNetwork := func(a nearest.Address) bool { return !a.Prefix.IsSingleIP() && a.Prefix.Contains(addr) }
	return !slices.ContainsFunc(own, isItsNetwork)
}

// CannotHold reports whether this machine is known to lack the network of the leased address.
func (g *Guide) CannotHold() bool {
	own, err := MachineAddresses()
	return !g.Simulated && err == nil && isOutside(own, g.Shared.Get())
}

// WatchHolders surveys who holds the address of this node's lease, until ctx ends. isReady reports whether this node
// could take the address.
func (g *Guide) WatchHolders(ctx context.Context, isReady func() bool) {
	if g.Simulated {
		return
	}
	pause := alertSurveyPause
	for {
		hasTaken := false
		select {
		case <-g.watch.taken:
			hasTaken = true
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		addr := g.Shared.Get()
		nodes := g.View.Members(g.View.Picture())
		if !addr.IsValid() || len(nodes) == 0 {
			continue // A node that is in no cluster yet does not know whom to ask.
		}
		survey := holders.Survey{Addr: addr, AskerIsReady: isReady(), AskerHasTaken: hasTaken}
		answers := g.askHolding(ctx, nodes, addr)
		survey.Nodes = surveyed(nodes, answers)
		survey.Cuts = cutLinks(nodes, answers)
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
	names := nodename.Book{}
	for _, node := range nodes {
		names[node.ID] = node.Name
	}
	entries := make([]holders.Node, len(nodes))
	for i, node := range nodes {
		entry := holders.Node{Name: names.Of(node.ID), Witness: node.Witness, Contact: holders.Away}
		isConnected := func(other *holding) bool { return other != nil && other.Connected[node.ID] }
		switch answer := answers[i]; {
		case answer != nil:
			entry.Contact = holders.Answered
			entry.TakesPart = answer.TakesPart
			entry.IsOutside = answer.IsOutside
			entry.IsReady = answer.IsReady
			entry.MQTT = answer.MQTT
			entry.IsSteady = answer.IsSteady
			entry.Takeovers = answer.Takeovers
			entry.Holds = answer.Holds && (answer.TakesPart || !hostsWithLease[node.Host])
		case slices.ContainsFunc(answers, isConnected):
			entry.Contact = holders.Silent
		}
		entries[i] = entry
	}
	return entries
}

// cutLinks returns holders.Survey.Cuts for the answers of askHolding.
func cutLinks(nodes []*metadata.Node, answers []*holding) (cuts [][2]string) {
	misses := func(from, to int) bool { return answers[from] != nil && !answers[from].Connected[nodes[to].ID] }
	for i := range nodes {
		for j := range i {
			if misses(i, j) && misses(j, i) {
				cuts = append(cuts, [2]string{min(nodes[i].Name, nodes[j].Name), max(nodes[i].Name, nodes[j].Name)})
			}
		}
	}
	return cuts
}

// observe passes a survey to the watch, and returns the pause until the next survey.
func (g *Guide) observe(survey holders.Survey) time.Duration {
	g.watch.mu.Lock()
	defer g.watch.mu.Unlock()
	now := time.Now()
	g.watch.Observe(now, survey)
	g.watch.moves.Observe(now, survey)
	if g.watch.SeesTrouble(now, survey.Addr) && len(g.watch.Findings(now, survey.Addr)) == 0 {
		return alertSurveyPause
	}
	return calmSurveyPause
}

// Findings returns a finding if this node has a lease, and its address has been in trouble for a while.
func (g *Guide) Findings() []finding.Finding {
	leased := g.Shared.Get()
	g.watch.mu.Lock()
	defer g.watch.mu.Unlock()
	return g.watch.Findings(time.Now(), leased)
}
