package mqtt

import (
	"math"
	"sync"
	"time"

	"edged/record"
)

// firstAppended has the offset of the first record that this run has appended to each partition of MQTT's logs.
type firstAppended struct {
	mu sync.Mutex
	of map[record.TopicPartition]appendedAt
}

type appendedAt struct {
	offset record.Offset
	time   time.Time
}

func (f *firstAppended) note(tp record.TopicPartition, offset record.Offset) {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, isKnown := f.of[tp]
	if isKnown {
		return
	}
	if f.of == nil {
		f.of = map[record.TopicPartition]appendedAt{}
	}
	f.of[tp] = appendedAt{offset, time.Now()}
}

// FirstAppended returns an offset from which on all records of a partition have arrived since this node's start, and
// the time of that record. The offset is the highest one until a client of this node has published there.
func (s *Server) FirstAppended(tp record.TopicPartition) (record.Offset, time.Time) {
	s.appended.mu.Lock()
	defer s.appended.mu.Unlock()
	first, isKnown := s.appended.of[tp]
	if !isKnown {
		return math.MaxInt64, time.Time{}
	}
	return first.offset, first.time
}
