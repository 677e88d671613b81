package split

import (
	"fmt"
	"maps"
	"time"

	"edged/internal/finding"
)

const (
	// maxSightings bounds the problems that nodes without credentials can cause.
	maxSightings = 8
	// sightingLasts is how long such a problem is shown. A node that goes on running calls again before that.
	sightingLasts = time.Minute
	// stoppingTime is how long a removed node may call with its revoked certificate before it has stopped.
	stoppingTime = 10 * time.Second
)

// sighting is a problem that a node without credentials has revealed.
type sighting struct {
	found       finding.Finding
	first, last time.Time
	isShown     bool
}

// SawRemoved notes that a node has called with a certificate that the cluster has locked out. That is a problem only
// if the node does not stop. Nothing vouches for the name.
func (g *Guard) SawRemoved(name, host string) {
	g.node.Excuse(host)
	g.sight(host, removedRuns(name, host), stoppingTime)
}

func removedRuns(name, host string) finding.Finding {
	what := fmt.Sprintf("a removed node that calls itself %.64q was running at %.64s within the last minute. "+
		"It is locked out, and records that it takes do not reach this cluster.", name, host)
	return finding.Failed(finding.Split, what, "If this message stays, switch it off")
}

// sight shows a problem for sightingLasts, once the address has been seen for the time of grace. Each address has at
// most one problem.
func (g *Guard) sight(addr string, found finding.Finding, grace time.Duration) {
	now := time.Now()
	g.mu.Lock()
	maps.DeleteFunc(g.sightings, func(_ string, s sighting) bool { return now.Sub(s.last) > sightingLasts })
	s, isKnown := g.sightings[addr]
	if !isKnown {
		s.first = now
	}
	fits := isKnown || len(g.sightings) < maxSightings
	isNews := fits && !s.isShown && now.Sub(s.first) >= grace
	if fits {
		g.sightings[addr] = sighting{found: found, first: s.first, last: now, isShown: s.isShown || isNews}
	}
	g.mu.Unlock()
	if isNews {
		g.node.Event(found.Line())
	}
}

// sightingFindings returns the sightings that are shown and have not expired, sorted by their text.
func (g *Guard) sightingFindings() (all []finding.Finding) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.sightings {
		if s.isShown && time.Since(s.last) <= sightingLasts {
			all = append(all, s.found)
		}
	}
	finding.Sort(all)
	return all
}
