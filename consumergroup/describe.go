package consumergroup

import (
	"edged/internal/reconcile"
	"fmt"
	"maps"
	"slices"

	"edged/internal/fair"
	"edged/record"
)

// Description is the result of DescribeGroups for one group. State is Kafka's name, [Dead] for a group that does not
// exist.
type Description struct {
	Group, State           string
	ProtocolType, Protocol string
	Generation             int32
	Leader                 string
	Members                []Member // with metadata and assignment in a stable group only
	// Consumer is set for a group with the consumer protocol, and has its members. Protocol is then its assignor, and
	// Generation its epoch.
	Consumer *reconcile.Description
}

// Describe shows a group.
func (c *Coordinator) Describe(name string) Description {
	if g := c.consumerGroup(name); g != nil {
		d := g.Describe()
		return Description{Group: name, State: d.State, ProtocolType: consumerType, Protocol: d.Assignor, Generation: d.Epoch, Consumer: d}
	}
	g := c.find(name)
	if g == nil {
		return Description{Group: name, State: Dead}
	}
	d := Description{Group: name, State: g.phase.String(), ProtocolType: g.protocolType, Generation: g.generation,
		Leader: g.leader}
	for _, m := range g.members {
		o := m.Member
		if g.phase == stable {
			d.Protocol = g.protocol
		} else {
			o.Protocols, o.Assignment = nil, nil
		}
		d.Members = append(d.Members, o)
	}
	return d
}

// Metadata returns a member's metadata for the group's protocol.
func (d *Description) Metadata(m *Member) []byte {
	for _, p := range m.Protocols {
		if p.Name == d.Protocol {
			return p.Metadata
		}
	}
	return nil
}

// Listing is one group of a list.
type Listing struct {
	Group, ProtocolType, State string
	Members                    int
	Consumer                   bool // the group has the consumer protocol
}

// List returns all groups by name.
func (c *Coordinator) List() []Listing {
	all := map[string]Listing{}
	for _, s := range c.cfg.State.Groups() {
		all[s.Name] = Listing{s.Name, s.ProtocolType, empty.String(), 0, false}
		if g := c.consumerGroup(s.Name); g != nil {
			all[s.Name] = Listing{s.Name, s.ProtocolType, g.State(), len(g.Members), true}
		}
	}
	for name, g := range c.groups {
		all[name] = Listing{name, g.protocolType, g.phase.String(), len(g.members), false}
	}
	out := make([]Listing, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		out = append(out, all[name])
	}
	return out
}

// Delete forgets a group without members, with its offsets.
func (c *Coordinator) Delete(name string, done func(error)) {
	g := c.find(name)
	switch {
	case g == nil:
		done(fmt.Errorf("group %.80q: %w", name, record.ErrUnknownGroup))
	case g.phase != empty:
		done(fmt.Errorf("group %.80q has %d members: %w", name, len(g.members), record.ErrGroupNotEmpty))
	default:
		c.change(fair.Holder{}, name, 0, &DeleteGroup{Group: name, UpTo: 1<<64 - 1}, done)
	}
}
