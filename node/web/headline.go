package web

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"edged/internal/admin"
	"edged/internal/finding"
	"edged/internal/quorum"
	"edged/internal/refusals"
	"edged/internal/text/units"
	"edged/node/health/judge"
	"edged/node/health/sitereport"
	"edged/record"
	"edged/transport/wire"
)

const (
	// headlineTimeout bounds the questions for the headline. The state of the cluster is of use without their answers.
	headlineTimeout = 2 * time.Second
	// refusalIsNews is how long a refusal stays on the first screen.
	refusalIsNews = time.Hour
	// maxAwayNames is the most nodes that the headline names.
	maxAwayNames = 3
)

// outage is what a client cannot read or write. The zero value is no outage.
type outage struct {
	// what is "nothing can", or a number of partitions and "cannot".
	what string
	// away has the names of the nodes that are away.
	away []string
}

// outageOf judges the partitions of the topics that seesTopic accepts.
func outageOf(md wire.Metadata, seesTopic func(string) bool) (o outage) {
	names := judge.NamesOf(md.Nodes)
	for _, n := range nodeViews(md.Nodes) {
		if !n.Up {
			o.away = append(o.away, names.Of(n.ID))
		}
	}
	var all, leaderless, usable, ofUsers int // The first two count as the map and the findings do.
	for _, p := range partitionViews(md) {
		if !seesTopic(p.Topic) {
			continue
		}
		all++
		if !p.Internal {
			ofUsers++
		}
		if p.Leader == record.NoNode {
			leaderless++
		} else if !p.Internal {
			usable++
		}
	}
	switch {
	case usable == 0 && (ofUsers > 0 || lacksMajority(md.Nodes)):
		o.what = "nothing can"
	case leaderless > 0:
		o.what = fmt.Sprintf("%d of %s cannot", leaderless, units.Count(all, "partition"))
	}
	return o
}

// lacksMajority reports whether too many of the metadata's voters are away to create a topic.
func lacksMajority(nodes []wire.Node) bool {
	var voters []record.NodeID
	up := map[record.NodeID]bool{}
	for _, n := range nodes {
		up[n.ID] = n.Alive
		if n.Voter {
			voters = append(voters, n.ID)
		}
	}
	return len(voters) > 0 && !quorum.Among(voters, up)
}

// sentence returns the outage in words, or "" if there is none.
func (o outage) sentence() string {
	last := len(o.away) - 1
	switch {
	case len(o.away) == 0 || len(o.away) > maxAwayNames:
		return o.withoutNames()
	case len(o.away) == 1:
		return o.after(o.away[0] + " is away, and ")
	}
	return o.after(strings.Join(o.away[:last], ", ") + " and " + o.away[last] + " are away, and ")
}

// withoutNames is sentence with the number of the nodes in place of their names.
func (o outage) withoutNames() string {
	switch len(o.away) {
	case 0:
		return o.after("At the moment, ")
	case 1:
		return o.after("A node is away, and ")
	}
	return o.after(fmt.Sprintf("%d nodes are away, and ", len(o.away)))
}

func (o outage) after(start string) string {
	if o.what == "" {
		return ""
	}
	return start + o.what + " be read or written."
}

// findOutage returns no outage if the node does not give its metadata.
func (s *Server) findOutage(ctx context.Context, reader admin.Reader) outage {
	md, err := s.cfg.Cluster.Admin().Metadata(ctx, nil)
	if err != nil {
		return outage{}
	}
	return outageOf(md, reader.SeesTopic)
}

// putWorstFirst completes the headline. Findings name a cause before its effect, but the page shows only one sentence.
func (s *Server) putWorstFirst(r *http.Request, c *clusterState) {
	ctx, cancel := context.WithTimeout(r.Context(), headlineTimeout)
	defer cancel()
	reader := s.ReaderOf(r)
	isEmpty := !slices.ContainsFunc(c.Topics, func(t sitereport.Topic) bool { return t.End > 0 })
	switch {
	case !c.Well && c.Findings[0].Code != finding.Leaderless:
		c.Sentence = strings.TrimSpace(s.findOutage(ctx, reader).sentence() + " " + c.Sentence)
	case c.Well && refusals.CheckReader(reader) == nil:
		listing, _ := refusals.List.Call(ctx, s.cfg.Cluster.Admin(), struct{}{}) // An error leaves no lines.
		sentence := firstRefusal(listing.Refusals, time.Now())
		// At a site that works, the client may be a stranger, so the page only points to the refusal.
		c.TurnsAway = sentence != "" && isEmpty && c.DeadDevices == 0
		if c.TurnsAway {
			c.Sentence = sentence
		} else {
			c.Refusal = sentence
		}
	}
}

// firstRefusal returns a sentence about the newest refusal, or "" if the site has kept no client out.
func firstRefusal(lines []refusals.Line, now time.Time) string {
	for _, line := range lines {
		hadConnected := line.Kind == refusals.KeepAlive || line.Kind == refusals.TakenOver
		hasEnded := line.SignedInSince || line.Kind == refusals.Outage // The caller has found the nodes well.
		if hadConnected || hasEnded || now.Sub(line.Last) > refusalIsNews {
			continue
		}
		who := "A client"
		if line.Client != "" {
			who = fmt.Sprintf("The client %q", line.Client)
		}
		return fmt.Sprintf("%s at %s was turned away: %s.", who, line.Address, line.Reason)
	}
	return ""
}
