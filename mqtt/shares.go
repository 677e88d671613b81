package mqtt

import (
	"encoding/json"
	"slices"
	"time"

	"edged/client"
	"edged/record"
)

// maxReturned bounds the spans of a shared subscription that wait for another node. Beyond it they are joined, which can
// only repeat messages.
const maxReturned = 1000

// span is a part of a partition, from its offset up to Until.
type span struct {
	position
	Until record.Offset
	First record.Offset `json:",omitempty"` // no message before it matches
}

// is compares spans without their topic ids, which older nodes leave out.
func (s span) is(other span) bool {
	return s.TopicPartition == other.TopicPartition && s.Offset == other.Offset && s.Until == other.Until
}

// lease is a span whose messages one node hands to its members.
type lease struct {
	span
	By process
}

// share is a shared subscription as all nodes know it. A node whose members have room takes the next span by a record in
// the state log. Of several nodes the first one gets it.
type share struct {
	Nodes []process  // that have members
	Next  []position // what is before it was taken
	Taken []lease    // and is not done
	Left  []span     // was given back, for any node

	lastTaker process
	changedAt time.Time
	abandoned bool // this node has reported the loss of its messages
}

// shareCommand changes a shared subscription.
type shareCommand struct {
	By    process
	Join  bool       `json:",omitempty"` // the node has members from now on
	New   bool       `json:",omitempty"` // no other client has the subscription, as far as the node knows
	Start []position `json:",omitempty"` // where a new subscription begins
	Take  *span      `json:",omitempty"`
	Done  []span     `json:",omitempty"`
	Back  []span     `json:",omitempty"`
	Leave bool       `json:",omitempty"` // the node has no members, or is gone: its leases go back
	Drop  bool       `json:",omitempty"` // no client has the subscription
	// Rebase moves a partition to another topic id, if Next still has the id Replaces for it.
	Rebase   *position `json:",omitempty"`
	Replaces string    `json:",omitempty"`
}

func shareRecord(name string, c shareCommand) stateRecord {
	return stateRecord{key: keyShare + name, value: encodeJSON(c)}
}

func (t *table) applyShare(name string, r *client.Message, now time.Time) {
	var c shareCommand
	if json.Unmarshal(r.Value, &c) != nil {
		return
	}
	s := t.shares[name]
	if s == nil {
		if !c.Join {
			return
		}
		s = &share{Next: c.Start}
		t.shares[name] = s
	}
	s.apply(&c)
	if s.changedAt = now; c.Drop && len(s.Nodes) == 0 {
		delete(t.shares, name)
	}
}

func (s *share) apply(c *shareCommand) {
	if c.Join {
		s.abandoned = false
		if c.New && len(s.Nodes) == 0 {
			*s = share{Next: c.Start}
		}
		if !slices.Contains(s.Nodes, c.By) {
			s.Nodes = append(s.Nodes, c.By)
		}
	}
	for _, done := range c.Done {
		s.Taken = slices.DeleteFunc(s.Taken, func(l lease) bool { return l.By == c.By && l.is(done) })
	}
	s.Left = append(s.Left, c.Back...)
	if c.Leave {
		s.Nodes = slices.DeleteFunc(s.Nodes, func(p process) bool { return p == c.By })
		s.Taken = slices.DeleteFunc(s.Taken, func(l lease) bool {
			if l.By == c.By {
				s.Left = append(s.Left, l.span)
			}
			return l.By == c.By
		})
	}
	if len(s.Left) > maxReturned {
		s.joinLeft()
	}
	if c.Rebase != nil {
		s.rebase(*c.Rebase, c.Replaces)
	}
	if c.Take != nil {
		s.take(*c.Take, c.By)
	}
}

// holders returns the nodes that have members or leases.
func (s *share) holders() []process {
	out := slices.Clone(s.Nodes)
	for _, l := range s.Taken {
		if !slices.Contains(out, l.By) {
			out = append(out, l.By)
		}
	}
	return out
}

// joinLeft makes one span of those that were given back in each partition.
func (s *share) joinLeft() {
	var joined []span
	for _, w := range s.Left {
		if i := slices.IndexFunc(joined, func(j span) bool { return j.partition == w.partition }); i >= 0 {
			j := &joined[i]
			j.Offset, j.Until, j.First = min(j.Offset, w.Offset), max(j.Until, w.Until), min(j.First, w.First)
		} else {
			joined = append(joined, w)
		}
	}
	s.Left = joined
}

// nextIn returns the element of Next for a partition, nil if there is none.
func (s *share) nextIn(tp record.TopicPartition) *position {
	if i := slices.IndexFunc(s.Next, func(p position) bool { return p.TopicPartition == tp }); i >= 0 {
		return &s.Next[i]
	}
	return nil
}

func (s *share) rebase(to position, replaces string) {
	next := s.nextIn(to.TopicPartition)
	switch {
	case next == nil:
		s.Next = append(s.Next, to)
	case next.TopicID != replaces:
	case replaces == "" && to.Offset > 0: // the same topic, whose id the first format did not store
		next.TopicID = to.TopicID
	default:
		*next = to
		s.Left = slices.DeleteFunc(s.Left, func(w span) bool { return w.TopicPartition == to.TopicPartition })
		s.Taken = slices.DeleteFunc(s.Taken, func(l lease) bool { return l.TopicPartition == to.TopicPartition })
	}
}

// take gives a span to a node, if no node had it before.
func (s *share) take(w span, by process) {
	if i := slices.IndexFunc(s.Left, w.is); i >= 0 {
		s.Left = slices.Delete(s.Left, i, i+1)
	} else if next := s.nextIn(w.TopicPartition); next == nil {
		s.Next = append(s.Next, position{w.partition, w.Until})
	} else if next.Offset != w.Offset || w.Until <= w.Offset || w.TopicID != "" && w.TopicID != next.TopicID {
		return
	} else {
		next.Offset = w.Until
	}
	s.Taken, s.lastTaker = append(s.Taken, lease{w, by}), by
}
