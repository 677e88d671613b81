package split

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"edged/node/repair/stranded"
	"edged/record"
)

const (
	// maxRivals bounds the rivals that a node knows at a time.
	maxRivals = 8
	// rivalTimeout is the silence after which a rival counts as switched off. Several calls fit into it.
	rivalTimeout = 3 * retryPause
	// countTimeout bounds one round of counting. The next round continues where it ended.
	countTimeout = 2 * time.Second
)

// rival is another side that runs beside this side. It is known only for as long as it answers.
type rival struct {
	// Party is the node of that side that has taken the most records.
	Party
	// proven is false if that side has only inquired, so that nothing vouches for its words.
	proven bool
	// seen is when that side was last heard.
	seen time.Time
	parting
	// theirs counts what Party has taken since the parting. It is nil until Party has told.
	theirs *stranded.Tally
	// ours counts what this node has taken since the parting.
	ours tallying
}

// parting says up to where the logs of two sides are the same.
type parting struct {
	history History
	// orphans are the partitions of which the rival has no replica at all.
	orphans []record.GroupID
}

// tallying is the progress of counting what this node has taken since a parting.
type tallying struct {
	stranded.Tally
	next map[record.GroupID]record.Offset // next is where counting continues in each log.
	// complete is true once all logs have been read to their ends.
	complete bool
}

// result returns nil until the count is complete.
func (t tallying) result() *stranded.Tally {
	if !t.complete {
		return nil
	}
	return &t.Tally
}

// recordsIn returns the records of a tally, or uncounted for nil.
func recordsIn(t *stranded.Tally) int64 {
	if t == nil {
		return uncounted
	}
	return t.Records
}

// includes reports whether a node is of the rival's side.
func (r rival) includes(p Party) bool {
	return r.Cluster == p.Cluster && (r.hasNode(p.Node) || has(p.Members, r.Node))
}

// heardAgain returns the rival after a further message from its side.
func (r rival) heardAgain(news rival) rival {
	if r.proven && !news.proven {
		return r
	}
	if news.proven && !r.proven {
		return news
	}
	sameNode := news.Node == r.Node
	tookMore := recordsIn(news.theirs) > recordsIn(r.theirs)
	knownNodeLeft := !has(news.Members, r.Node)
	if sameNode || tookMore || knownNodeLeft {
		r.Party = news.Party
		if news.theirs != nil || !sameNode {
			r.theirs = news.theirs
		}
	}
	merged := parting{history: r.history.with(news.history...), orphans: r.orphans}
	if len(news.orphans) > 0 {
		merged.orphans = news.orphans
	}
	if !reflect.DeepEqual(merged, r.parting) {
		r.parting = merged
		r.ours = tallying{}
	}
	r.seen = news.seen
	return r
}

// currentRivals returns a copy of the rivals.
func (g *Guard) currentRivals() []rival {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.rivals)
}

// meet notes that the sender of a message is of a rival side. It returns what this node has taken since the parting.
func (g *Guard) meet(self Party, m Message, proven bool) *stranded.Tally {
	own := g.ledger.Load().History.parting(self, m.From)
	news := rival{Party: m.From, proven: proven, seen: time.Now(), theirs: m.Taken}
	news.history = own.with(m.History.parting(m.From, self)...)
	if m.Verdict != nil {
		news.orphans = m.Verdict.Orphans
	}

	g.mu.Lock()
	i := slices.IndexFunc(g.rivals, func(r rival) bool { return r.includes(m.From) })
	isNew := i < 0 && len(g.rivals) < maxRivals
	if isNew {
		g.rivals = append(g.rivals, news)
	} else if i >= 0 {
		news = g.rivals[i].heardAgain(news)
		g.rivals[i] = news
	}
	g.mu.Unlock()

	if isNew {
		g.node.Event(meetingText(self, m.From))
	}
	if !news.ours.complete && len(news.history) > 0 {
		g.Wake()
	}
	return news.ours.result()
}

// dropRivals forgets the rivals that match, and returns them.
func (g *Guard) dropRivals(match func(rival) bool) (dropped []rival) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rivals = slices.DeleteFunc(g.rivals, func(r rival) bool {
		if !match(r) {
			return false
		}
		dropped = append(dropped, r)
		return true
	})
	return dropped
}

// expireRivals forgets the rivals that have been switched off. A problem stays only for a rival that has taken
// records.
func (g *Guard) expireRivals() {
	for _, r := range g.dropRivals(func(r rival) bool { return time.Since(r.seen) > rivalTimeout }) {
		isOfOwner := r.proven || r.isUnprovenHalf(g.node.Self().Cluster) // Anybody with a backup can run a copy.
		if !isOfOwner || recordsIn(r.theirs) <= 0 {
			continue
		}
		gone := returned{Member: r.Member, Dir: r.Dir, Running: true, Records: r.theirs.Records}
		if err := g.noteReturned(gone); err != nil {
			g.node.Event(gone.finding(g.node.Self()).Line())
		}
	}
}

// countTaken brings up to date what this node has taken since it parted from each rival.
func (g *Guard) countTaken(ctx context.Context) {
	for _, before := range g.currentRivals() {
		if len(before.history) == 0 {
			continue
		}
		ours := g.countOn(ctx, before)
		g.mu.Lock()
		for i, r := range g.rivals {
			if r.includes(before.Party) && reflect.DeepEqual(r.parting, before.parting) {
				g.rivals[i].ours = ours
			}
		}
		g.mu.Unlock()
	}
}

// countOn reads the records that have arrived since the last count.
func (g *Guard) countOn(ctx context.Context, r rival) tallying {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	t := r.ours
	t.next = map[record.GroupID]record.Offset{}
	maps.Copy(t.next, r.ours.next)
	for _, part := range lacking(g.store, g.node.Picture(), r.history, r.orphans) {
		log := stranded.Log{Store: g.store, Group: part.Group}
		for from := max(part.From, t.next[part.Group]); from < part.Next; {
			page, err := log.Page(ctx, from)
			if ctx.Err() != nil {
				return t
			}
			if err != nil || page.Next <= from { // The replica is being replaced. The next round tries again.
				break
			}
			for _, batch := range page.Digests {
				t.Tally = t.Plus(batch.Tally)
			}
			from = page.Next
			t.next[part.Group] = from
		}
	}
	t.complete = true
	return t
}

// IsRival reports whether Problems already tells the owner about another cluster, or will after the first contact.
func (g *Guard) IsRival(cluster record.ClusterID) bool {
	isCluster := func(r rival) bool { return r.Cluster == cluster }
	return g.ledger.Load().History.replaces(cluster) || slices.ContainsFunc(g.currentRivals(), isCluster)
}
