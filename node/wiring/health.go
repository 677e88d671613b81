package wiring

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"edged/node/metadata"
	"edged/record"
)

// health holds the faults of this node and its connections that operators should see.
type health struct {
	foreign  problems // clusters of the same name that were logged
	refusals peerRefusals
	pausing  pausing
	deferred deferredEvents
	files    problems // damaged ones that an event has named
	outdated outdated
}

// peerRefusals holds the peers whose connection is refused, by either side, for a lasting reason. Each dial repeats the
// reason, so an entry expires after refusalFor.
type peerRefusals struct {
	mu sync.Mutex
	m  map[string]refusal // by node, or by host where that is not known; at most maxProblems
}

type refusal struct {
	who, addr, why string
	at             time.Time
	removed        bool // the refused node stops by itself, so an operator has nothing to do
	isOfRelease    bool // one of the two nodes runs a release that the other cannot work with
}

// refusalFor is much longer than the pause between two tries.
const refusalFor = 30 * time.Second

// add reports whether the reason is new.
func (r *peerRefusals) add(node record.NodeID, addr string, err error) bool {
	who, key := fmt.Sprintf("node %d", node), node.String()
	if host, _, e := net.SplitHostPort(addr); node == record.NoNode && e == nil {
		who, key = "the node", host // its port changes with each try
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropOldLocked()
	before, known := r.m[key]
	if !known && len(r.m) >= maxProblems {
		return false
	}
	if r.m == nil {
		r.m = map[string]refusal{}
	}
	r.m[key] = refusal{
		who: who, addr: addr, why: inLine(err), at: time.Now(),
		removed: errors.Is(err, metadata.ErrNodeBanned), isOfRelease: errors.Is(err, record.ErrUnsupported),
	}
	return !known || before.why != r.m[key].why
}

func (r *peerRefusals) dropOldLocked() {
	for key, f := range r.m {
		if time.Since(f.at) > refusalFor {
			delete(r.m, key)
		}
	}
}

// forget drops the reason of a node that is connected again, or not wanted any more.
func (r *peerRefusals) forget(node record.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.m, node.String())
}

// all describes the refusals that need an operator.
func (r *peerRefusals) all() []string {
	return r.describe(func(f refusal) bool { return !f.removed })
}

// ofReleases describes the refusals that an upgrade ends.
func (r *peerRefusals) ofReleases() []string {
	return r.describe(func(f refusal) bool { return f.isOfRelease })
}

func (r *peerRefusals) describe(isWanted func(refusal) bool) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropOldLocked()
	var out []string
	for _, f := range r.m {
		if isWanted(f) {
			out = append(out, fmt.Sprintf("no connection with %s at %s: %s", f.who, f.addr, f.why))
		}
	}
	slices.Sort(out)
	return out
}

// problems has what an operator should see, each text once, newest last.
type problems struct {
	mu   sync.Mutex
	list []string
}

const maxProblems = 32

// add reports whether the problem is new.
func (p *problems) add(text string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.list {
		if t == text {
			return false
		}
	}
	if len(p.list) == maxProblems {
		p.list = p.list[1:]
	}
	p.list = append(p.list, text)
	return true
}

func (p *problems) all() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]string{}, p.list...)
}
