package split

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"edged/record"
)

const (
	// maxContacts bounds the addresses that are called at once.
	maxContacts = 32
	// callTimeout bounds one call.
	callTimeout = 2 * time.Second
	// The pauses before a node is called again: if it has not answered, and if it has.
	retryPause, repeatPause = 5 * time.Second, 30 * time.Second
)

// Peer is one run of another node.
type Peer struct {
	Member
	Boot    record.BootID
	Cluster record.ClusterID
	// original is true for an address from the backup that this cluster was restored from.
	original bool
}

// Wake makes Run look at the nodes that gossip hears. It does not block.
func (g *Guard) Wake() {
	select {
	case g.wakeup <- struct{}{}:
	default:
	}
}

// Suspect makes Run call a native address at which another cluster has answered. It does not block.
func (g *Guard) Suspect(addr string) {
	select {
	case g.suspects <- addr:
	default: // the refusal repeats
	}
}

// Run calls the nodes that may be of another side, and passes the history on to members, until ctx ends. Without such
// nodes it has no timer.
func (g *Guard) Run(ctx context.Context) {
	var c calls
	var retry <-chan time.Time
	for {
		var peers []Peer
		select {
		case <-g.wakeup:
		case <-retry:
		case addr := <-g.suspects:
			peers = []Peer{{Member: Member{Addr: addr}}}
		case <-ctx.Done():
			return
		}
		self := g.self()
		if len(self.Members) == 0 { // it has not applied its metadata yet
			continue
		}
		if l := g.ledger.Load(); l != c.ledger {
			c = calls{l, map[Peer]time.Time{}, map[record.NodeID]record.BootID{}}
		}
		g.expireRivals()
		g.countTaken(ctx)
		peers = append(peers, g.wanted(self, &c)...)
		retry = nil
		if len(peers) > 0 || len(g.currentRivals()) > 0 {
			peers = c.due(peers, time.Now())
			for i, from := range g.exchangeAll(ctx, peers) {
				c.done(peers[i], from, self, g.isProvenRival(from), time.Now())
			}
			retry = time.After(retryPause)
		}
	}
}

// calls holds the calls of Run since the last change of the ledger.
type calls struct {
	ledger *ledger
	next   map[Peer]time.Time              // no call before; entries expire
	told   map[record.NodeID]record.BootID // the members that have the history
}

func (c *calls) due(peers []Peer, now time.Time) []Peer {
	maps.DeleteFunc(c.next, func(_ Peer, at time.Time) bool { return !at.After(now) })
	peers = slices.DeleteFunc(peers, func(p Peer) bool { return !c.next[p].IsZero() })
	return peers[:min(len(peers), maxContacts)]
}

func (c *calls) done(p Peer, from, self Party, isRival bool, now time.Time) {
	member := has(self.Members, p.Node)
	switch {
	case member && has(from.Members, self.Node): // a node that is still joining has ignored it
		c.told[p.Node] = p.Boot
	case member || isRival || len(from.Members) == 0:
		c.next[p] = now.Add(retryPause)
	default:
		c.next[p] = now.Add(repeatPause)
	}
}

func (g *Guard) isProvenRival(p Party) bool {
	return slices.ContainsFunc(g.currentRivals(), func(r rival) bool { return r.proven && r.includes(p) })
}

// wanted returns the nodes to call. Gossip keeps dialling the nodes of a recovery, but has never met those of a backup.
func (g *Guard) wanted(self Party, c *calls) (peers []Peer) {
	l := c.ledger
	for _, p := range g.node.Heard() {
		untold := len(l.History)+len(l.Surrenders) > 0 && has(self.Members, p.Node) && c.told[p.Node] != p.Boot
		foreign := !p.Cluster.IsZero() && p.Cluster != self.Cluster
		if untold || foreign || g.LeftBehind(p.Node) {
			peers = append(peers, p)
		}
	}
	// add skips the addresses that this side has taken over.
	taken := append(addrsOf(self.Members), self.Addr, "")
	add := func(members []Member, as Peer) {
		for _, m := range members {
			if !slices.Contains(taken, m.Addr) && !l.hasStopped(m.Node) {
				as.Member = m
				peers = append(peers, as)
				taken = append(taken, m.Addr)
			}
		}
	}
	for _, r := range g.currentRivals() {
		if r.proven {
			add(r.Members, Peer{Cluster: r.Cluster})
		}
	}
	for _, s := range l.History {
		if s.isRestore() {
			add(s.Left, Peer{original: true})
		}
	}
	for _, s := range l.Surrenders {
		add(s.Verdict.Nodes, Peer{})
	}
	return peers
}

// exchangeAll returns who has answered at each address; the zero Party after an error.
func (g *Guard) exchangeAll(ctx context.Context, peers []Peer) []Party {
	from := make([]Party, len(peers))
	var wg sync.WaitGroup
	for i, p := range peers {
		call := g.exchange
		if p.original {
			call = g.visitOriginal
		}
		wg.Go(func() { from[i] = call(ctx, p.Addr) })
	}
	wg.Wait()
	return from
}

// exchange drops its errors: most addresses belong to nodes that are gone.
func (g *Guard) exchange(ctx context.Context, addr string) (from Party) {
	out := Message{From: g.self()}
	for range 2 {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		in, err := g.node.Call(call, addr, out)
		cancel()
		if err == nil {
			out, err = g.Receive(in)
		}
		if err != nil {
			return Party{}
		}
		from = in.From
	}
	return from
}

// contacts returns the given addresses, and then those of all nodes that this one knows.
func (g *Guard) contacts(first ...string) (addrs []string) {
	self := g.node.Self()
	for _, p := range g.node.Heard() {
		first = append(first, p.Addr)
	}
	for _, m := range self.Members {
		first = append(first, m.Addr)
	}
	for _, addr := range first {
		if addr != "" && addr != self.Addr && len(addrs) < maxContacts && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// Settle returns why the node has stopped permanently, or nil. It first counts the stranded records and tells both
// sides, unless an earlier run has done that. The store must be open, and nothing may write to it.
func (g *Guard) Settle(ctx context.Context) *Stop {
	s := g.stop.Load()
	if s == nil || s.Reported {
		return s
	}
	g.count()
	var peers []Peer
	for _, addr := range s.Contacts {
		peers = append(peers, Peer{Member: Member{Addr: addr}})
	}
	records := g.stop.Load().Total()
	answered := g.exchangeAll(ctx, peers)
	if g.stop.Load().Total() != records { // some calls may have ended before the verdict came
		var again []Peer
		for i, from := range answered {
			if !from.Cluster.IsZero() {
				again = append(again, peers[i])
			}
		}
		answered = g.exchangeAll(ctx, again)
	}
	g.updateStop(func(s *Stop) {
		s.Reported = s.Verdict != nil && s.Records != uncounted &&
			slices.ContainsFunc(answered, func(p Party) bool { return p.Node == s.Verdict.By.Node })
	})
	return g.stop.Load()
}
