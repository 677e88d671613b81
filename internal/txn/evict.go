package txn

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"edged/internal/fair"
)

// This file chooses the ids that a full table forgets. No request says that a producer has ended, and a running one may
// have no connection for days. But the programs that fill the table generate their ids: Flink numbers one for each
// checkpoint, and others take a UUID at each start. So such a series evicts its own oldest ids.

// seriesOf returns an id without its decimal and hexadecimal digits.
func seriesOf(id string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune("0123456789abcdefABCDEF", r) {
			return -1
		}
		return r
	}, id)
}

// makeRoom evicts ids until a new entry fits. It refuses the entry if all ids are in use.
func (c *Coordinator) makeRoom(by fair.Holder, e *Entry) error {
	for need, _ := e.size(); c.own.Total()+need > MaxEntriesBytes; {
		victims, generated := c.victims()
		if len(victims) == 0 {
			return c.refuse(by, &c.own, "the transactional ids of a coordinator", MaxEntriesBytes)
		}
		if !generated {
			c.cfg.Limited(by, fmt.Errorf("a full coordinator forgets the idle transactional id %.80q; use fewer ids", victims[0].id))
		}
		for _, s := range victims {
			c.write(s, s.owner, nil, nil)
		}
	}
	return nil
}

// evictOneIn is the share of a series that is evicted together, because the choice reads the whole table.
const evictOneIn = 64

// victims returns the oldest unused ids of the series and client that take the most room. generated reports whether the
// series has several ids.
func (c *Coordinator) victims() (victims []*slot, generated bool) {
	bytes := map[string]int64{}   // by series
	current := map[uint64]*slot{} // by open connection: the id that it has named last
	for _, s := range c.slots {
		bytes[s.series] += s.own
		if from := s.conns.last; from.connected() && s.namedAfter(current[from.Conn]) {
			current[from.Conn] = s
		}
	}
	var most float64
	var victim *slot
	unused := make(map[int64]*slot, len(c.slots)) // by slot.used, which is unique
	for _, s := range c.slots {
		if !c.idle(s) || current[s.conns.last.Conn] == s {
			continue
		}
		unused[s.used] = s
		if w := c.own.Weight(s.owner) + float64(bytes[s.series]); victim == nil || w > most || w == most && s.used < victim.used {
			victim, most = s, w
		}
	}
	if victim == nil {
		return nil, false
	}
	var order []int64
	for used, s := range unused {
		if s.series == victim.series && s.owner == victim.owner {
			order = append(order, used)
		}
	}
	slices.Sort(order)
	for _, used := range order[:1+len(order)/evictOneIn] {
		victims = append(victims, unused[used])
	}
	return victims, bytes[victim.series] > victim.own
}

// namedAfter reports whether the last request for s came after that for other, which may be nil.
func (s *slot) namedAfter(other *slot) bool {
	return other == nil || cmp.Or(s.conns.last.Arrived.Compare(other.conns.last.Arrived), cmp.Compare(s.used, other.used)) > 0
}
