package kafka

import (
	"bytes"
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	sessionless  = -1 // epoch of a fetch that wants no session
	firstSession = 0  // epoch of a full fetch that would like one

	// maxSessionParts bounds the partitions of all sessions of a server. Clients beyond it get no session.
	maxSessionParts = 8 << 10
	// sessionPartCost is what a fetch counts for each partition of its session, in bytes: its answer may name them all.
	sessionPartCost = 768
	// maxTopicName is the length of the longest name that a topic can have. A session keeps no longer one.
	maxTopicName = 249
)

// fetchSession remembers the partitions that a consumer fetches, so that requests and answers name only those that have
// changed (KIP-227). A connection has at most one, which ends with it. A client that loses its session begins another
// with a full fetch.
//
// The connection's reader owns it, and lends cached to the running fetch.
type fetchSession struct {
	id     int32       // 0: there is none
	epoch  int32       // of the next fetch
	byID   bool        // how it names topics
	cached []fetchPart // sorted
}

// parts returns the partitions that a request means, and the session id of its answer. all counts those of all sessions.
func (s *fetchSession) parts(req *kmsg.FetchRequest, all *atomic.Int32) (parts []fetchPart, id int32, err error) {
	parts, byID := partsOf(req), req.Version >= 13
	switch {
	case req.Version < 7 || req.SessionEpoch == sessionless:
		s.end(all)
		return parts, 0, nil
	case req.SessionEpoch == firstSession:
		s.end(all)
		*s = fetchSession{id: 1 + rand.Int32N(math.MaxInt32), byID: byID}
		if !s.change(parts, nil, all) {
			return parts, 0, nil
		}
	case s.id == 0 || req.SessionID != s.id || byID != s.byID:
		return nil, 0, kerr.FetchSessionIDNotFound
	case req.SessionEpoch != s.epoch:
		return nil, 0, kerr.InvalidFetchSessionEpoch
	case !s.change(parts, req.ForgottenTopics, all):
		return nil, 0, kerr.FetchSessionIDNotFound
	}
	if len(s.cached) == 0 {
		s.end(all)
	}
	s.epoch = s.epoch%math.MaxInt32 + 1
	return s.cached, s.id, nil
}

// change takes over the partitions that a request names, and drops those that it forgets. It ends the session and
// returns false if that would pass a bound.
func (s *fetchSession) change(named []fetchPart, forgotten []kmsg.FetchRequestForgottenTopic, all *atomic.Int32) bool {
	before, fits := len(s.cached), true
	for _, p := range named {
		fits = fits && len(p.topic) <= maxTopicName
		if i, ok := slices.BinarySearchFunc(s.cached[:before], p.fetchKey, compareParts); ok {
			k := &s.cached[i]
			k.from, k.epoch, k.lastEpoch, k.maxBytes = p.from, p.epoch, p.lastEpoch, p.maxBytes
		} else {
			s.cached = append(s.cached, p)
		}
	}
	if len(s.cached) > before {
		slices.SortFunc(s.cached, func(a, b fetchPart) int { return compareParts(a, b.fetchKey) })
		s.cached = slices.CompactFunc(s.cached, func(a, b fetchPart) bool { return a.fetchKey == b.fetchKey })
	}
	if len(forgotten) > 0 {
		gone := map[fetchKey]bool{}
		for _, t := range forgotten {
			for _, p := range t.Partitions {
				gone[fetchKey{t.Topic, t.TopicID, p}] = true
			}
		}
		s.cached = slices.DeleteFunc(s.cached, func(p fetchPart) bool { return gone[p.fetchKey] })
	}
	if cap(s.cached) > 2*len(s.cached) { // spare capacity is not counted against the bound
		s.cached = slices.Clone(s.cached)
	}
	grown := int32(len(s.cached) - before)
	if total := all.Add(grown); grown > 0 && total > maxSessionParts || !fits {
		s.end(all)
		return false
	}
	return true
}

func (s *fetchSession) end(all *atomic.Int32) {
	if len(s.cached) > 0 {
		all.Add(-int32(len(s.cached)))
	}
	*s = fetchSession{}
}

func compareParts(a fetchPart, b fetchKey) int {
	return cmp.Or(strings.Compare(a.topic, b.topic), bytes.Compare(a.id[:], b.id[:]), cmp.Compare(a.partition, b.partition))
}
