// Package meet brings together nodes that gossip keeps apart, because one of them has missed a change of the cluster
// secret.
//
// For example, pi2 is off while the owner removes pi4, so pi1 and pi3 get a new secret. Then the site gets a new router,
// and all addresses change. When pi2 and pi4 start again, gossip hears nobody.
//
//  1. Each of the two searches the LAN by the cluster's id. An answer is only a port, and proves nothing.
//  2. Each inquires at the ports that it has found, as package split describes. pi4 learns of its removal, and stops.
//  3. pi2 calls pi1 over TLS, and both trade what gossip would have told them.
//  4. pi2 connects to the members, and gets the new secret with the metadata.
//
// So no key travels here, and the certificate alone decides who gets in.
package meet

import (
	"context"
	"slices"
	"sync"
	"time"

	"edged/gossip"
	"edged/internal/progress"
	"edged/record"
	"edged/transport/peer"
	"edged/transport/rpc"
)

// callMeet brings the caller as gossip would describe it. The answer has the nodes that the other side hears.
const callMeet = rpc.Call[gossip.Member, []gossip.Member](rpc.Meet)

const (
	// roundPause is the least time between two rounds that search.
	roundPause = 3 * time.Second
	// maxCalls bounds the addresses that one round calls.
	maxCalls = 128
)

// Config is what a Finder needs of its node.
type Config struct {
	Dialer rpc.Dialer
	// Site returns what the node knows of its cluster now.
	Site func() Site
	// Gossiped returns the members of gossip, with this node.
	Gossiped func() []gossip.Member
	// Search returns the native addresses at which nodes of this cluster answer a broadcast.
	Search func(context.Context) []string
	// Inquire asks the node at a native address whether this node was removed, and acts on the answer. It reports
	// whether that node counts this node as a member.
	Inquire func(addr string) bool
	// OnMet is called when Heard may have changed. It must not block.
	OnMet func()
}

// Finder looks for the nodes that gossip does not hear. It starts no goroutine, and has no timer of its own: Run
// follows the rounds of gossip.
type Finder struct {
	Config
	// due has the capacity 1, so that a Wake during a round causes one more round.
	due chan struct{}

	mu  sync.Mutex
	met meetings
}

// New returns a Finder that has met nobody.
func New(cfg Config) *Finder {
	return &Finder{Config: cfg, due: make(chan struct{}, 1), met: meetings{}}
}

// Calls answers the calls of other Finders.
func (f *Finder) Calls() []rpc.Handler { return []rpc.Handler{callMeet.HandleFrom(f.answer)} }

// Wake starts a round of Run. It does not block.
func (f *Finder) Wake() {
	select {
	case f.due <- struct{}{}:
	default:
	}
}

// Heard returns the members of gossip. A met node takes the place of a member that gossip does not hear.
func (f *Finder) Heard() []gossip.Member {
	gossiped := f.Gossiped()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.met.expire(gossiped, time.Now())
	return f.met.over(gossiped)
}

// GossipAddrs returns where the met nodes gossip. Gossip does not search for a node that is connected, so it needs
// these addresses.
func (f *Finder) GossipAddrs() (addrs []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.met {
		addrs = append(addrs, m.Addr)
	}
	return addrs
}

// Run calls the nodes that gossip does not hear after each Wake, until ctx ends.
func (f *Finder) Run(ctx context.Context) {
	for {
		select {
		case <-f.due:
		case <-ctx.Done():
			return
		}
		site := f.Site()
		known, isMissing := site.missing(f.Gossiped())
		if !isMissing {
			continue
		}
		var calls sync.WaitGroup
		for _, addr := range unheard(append(f.Search(ctx), known...), f.Gossiped()) {
			calls.Go(func() { f.call(ctx, site, addr) })
		}
		calls.Wait()
		if !progress.Sleep(ctx, roundPause) {
			return
		}
	}
}

// call meets the node at a native address. It drops its errors, because most such nodes are just switched off.
//
// The inquiry comes first, because a node shows each call that it refuses as a problem.
func (f *Finder) call(ctx context.Context, site Site, addr string) {
	isMember := f.Inquire(addr)
	gossiped := f.Gossiped()
	self := slices.IndexFunc(gossiped, func(m gossip.Member) bool { return m.Node == site.Self })
	// A node without a certificate has only its old secret to show.
	if !isMember || !site.HasCertificate || self < 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, rpc.Timeout)
	defer cancel()
	if _, others, err := callMeet.SendAddr(ctx, f.Dialer, addr, gossiped[self]); err == nil {
		f.note(others...)
	}
}

// answer handles callMeet. The handshake has checked the caller's certificate and identity.
func (f *Finder) answer(_ context.Context, from peer.Identity, m gossip.Member) ([]gossip.Member, error) {
	describesItself := m.Node == from.Node && m.Boot == from.Boot && m.Cluster == from.Cluster
	if describesItself {
		f.note(m)
	}
	return f.Gossiped(), nil
}

func (f *Finder) note(members ...gossip.Member) {
	site := f.Site()
	f.mu.Lock()
	f.met.note(site, members, time.Now())
	f.mu.Unlock()
	f.OnMet()
}

func isAlive(gossiped []gossip.Member, id record.NodeID) bool {
	return slices.ContainsFunc(gossiped, func(m gossip.Member) bool { return m.Node == id && m.Alive })
}
