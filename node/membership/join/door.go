package join

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"edged/internal/finding"
	"edged/node/cluster"
	"edged/node/config"
	"edged/node/metadata"
	"edged/record"
)

// This file is a member's side of a join.

// ErrSiteIsWhole refuses a new node. With join = lan, two machines that were flashed from one image would otherwise
// become one cluster on the bench, and neither would have a majority once it is shipped.
var ErrSiteIsWhole = &record.Error{
	Code: "site_is_whole", Retriable: true,
	Message: "the site has all the nodes of its bootstrap-expect, so with join = lan a new node waits as a spare; " +
		"if the node belongs to another machine, give each machine its own cluster secret",
}

// errAskLeader sends a new node on to the next member.
var errAskLeader = &record.Error{
	Code: record.ErrNotReady.Code, Retriable: true,
	Message: "with join = lan only the leader of the metadata lets new nodes in, so the site needs its majority",
}

const (
	// refusalLasts is how long a refused node is shown. Such a node asks again long before that.
	refusalLasts = 30 * time.Second
	// joinTakes is well above the time in which a node that fits the site gets in.
	joinTakes = 20 * time.Second
	// maxRefused bounds the refused nodes that a Door remembers.
	maxRefused = 8
)

// Door decides whether a member lets a new node in. It is safe for concurrent use.
type Door struct {
	settings config.Config
	view     *cluster.View
	// turn lets one new node in at a time. It is a channel, because its holder waits for the other nodes.
	turn chan struct{}

	mu      sync.Mutex
	refused map[record.NodeID]refusal
}

type refusal struct {
	node metadata.NodeInfo
	at   time.Time
}

// NewDoor returns the Door of a node.
func NewDoor(settings config.Config, view *cluster.View) *Door {
	return &Door{settings: settings, view: view, turn: make(chan struct{}, 1), refused: map[record.NodeID]refusal{}}
}

// Admit calls register, unless the site takes no further node.
func (d *Door) Admit(ctx context.Context, node metadata.NodeInfo, register func() error) error {
	if !d.settings.JoinsLAN() || d.view.Picture().Node(node.ID) != nil {
		return register()
	}
	// One node decides, so that three new nodes cannot all take the one free place. A witness does not know the size.
	if d.view.MetadataLeader() != d.view.Self() || d.settings.IsWitness() {
		return errAskLeader
	}
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
	case <-ctx.Done():
		return record.ErrTimeout
	}
	up := d.view.Up()
	isLive := func(id record.NodeID) bool { return up[id] || d.view.Gossiped(id) }
	nodes, voters := d.view.Picture().NodesSorted(), d.view.Voters(record.MetadataGroup)
	if isWhole(nodes, voters, isLive, node, d.settings.BootstrapExpect) {
		d.noteRefused(node)
		return ErrSiteIsWhole
	}
	if err := register(); err != nil {
		return err
	}
	return d.view.Await(ctx, func(p *metadata.Picture) bool { return p.Node(node.ID) != nil })
}

// isWhole reports whether a site has no place for a new node. It has expect places for nodes with records, and one
// place for a witness. Without expect it has no limit. A founder votes before it is registered.
func isWhole(
	nodes []*metadata.Node, voters []record.NodeID, isLive func(record.NodeID) bool,
	joiner metadata.NodeInfo, expect int,
) bool {
	taken := 0
	for _, n := range nodes {
		if n.Witness == joiner.Witness && isLive(n.ID) && !n.Leaving {
			taken++
		}
	}
	if joiner.Witness {
		return expect > 0 && taken > 0
	}
	for _, id := range voters {
		isRegistered := slices.ContainsFunc(nodes, func(n *metadata.Node) bool { return n.ID == id })
		if !isRegistered && isLive(id) {
			taken++
		}
	}
	return expect > 0 && taken >= expect
}

func (d *Door) noteRefused(node metadata.NodeInfo) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.refused, func(_ record.NodeID, r refusal) bool { return time.Since(r.at) > refusalLasts })
	if _, isKnown := d.refused[node.ID]; isKnown || len(d.refused) < maxRefused {
		d.refused[node.ID] = refusal{node, time.Now()}
	}
}

// Findings names the new nodes that do not get in.
func (d *Door) Findings() []finding.Finding {
	d.mu.Lock()
	defer d.mu.Unlock()
	return append(d.waitingLocked(), d.unfitLocked()...)
}

// unfitLocked names the new nodes that gossip hears, and that do not get as far as this door. Only the leader of the
// metadata names them, because a site without that leader lets no node in.
func (d *Door) unfitLocked() []finding.Finding {
	if d.view.MetadataLeader() != d.view.Self() {
		return nil
	}
	var names []string
	for _, m := range d.view.Outsiders(joinTakes) {
		_, isWaiting := d.refused[m.Node]
		if !isWaiting && d.view.Picture().Node(m.Node) == nil {
			names = append(names, fmt.Sprintf("%.64q at %s, with edged %.32q", m.Name, m.Host, m.Version))
		}
	}
	if names == nil {
		return nil
	}
	slices.Sort(names)
	return []finding.Finding{{
		Code: finding.NodeWaits, Severity: finding.Warning,
		What: "a new node is refused: " + strings.Join(names[:min(len(names), maxRefused)], "; "),
		Do:   "give the node this site's release, settings and keys; its log says what differs",
	}}
}

// waitingLocked names the new nodes for which the site has no place.
func (d *Door) waitingLocked() []finding.Finding {
	var names []string
	for id, r := range d.refused {
		if time.Since(r.at) <= refusalLasts && d.view.Picture().Node(id) == nil {
			names = append(names, fmt.Sprintf("%.64q at %.64s", r.node.Name, r.node.Host))
		}
	}
	if names == nil {
		return nil
	}
	slices.Sort(names)
	return []finding.Finding{{
		Code: finding.NodeWaits, Severity: finding.Warning,
		What: fmt.Sprintf("the site has all its nodes (bootstrap-expect = %d), "+
			"so a new node stays empty until one fails: %s",
			d.settings.BootstrapExpect, strings.Join(names, ", ")),
		Do: "if that is another machine, give each machine its own cluster secret; to grow, raise bootstrap-expect",
	}}
}
