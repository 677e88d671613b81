package mqtt

import (
	"cmp"
	"maps"
	"slices"

	"edged/record"
)

const (
	// maxIndexKeys bounds the keys that one index covers, in bytes. Each counts with indexKeyCost more.
	maxIndexKeys = 1 << 20
	indexKeyCost = 48
	// indexGroup is about how many filters are matched at a time. The filters of all sessions would not fit a small node.
	indexGroup = 2048
	// maxBusy is how many sessions keep their own hits when those of all do not fit a record.
	maxBusy = 256
)

// indexBuilder matches records against the subscriptions of stored sessions. It is pure. QoS 0 is left out: a client does
// not get it after a reconnect.
type indexBuilder struct {
	index
	sessions sessionsCopy
	keys     []indexKey
	keyBytes int
	lost     backlog // deleted by retention
	hitBytes int     // about what Hits takes in the record
}

type indexKey struct {
	key    []byte
	offset record.Offset
}

func newIndexBuilder(t *table, from position) *indexBuilder {
	return &indexBuilder{sessions: t.copySessions(), index: index{
		partition: from.partition, From: from.Offset, Until: from.Offset, AsOf: t.next, Hits: map[string]backlog{},
	}}
}

func (b *indexBuilder) add(r *record.Record) {
	if r.Key != nil && messageOf(r, b.partition, true).qos > 0 {
		b.keys, b.keyBytes = append(b.keys, indexKey{slices.Clone(r.Key), r.Offset}), b.keyBytes+len(r.Key)+indexKeyCost
	}
}

func (b *indexBuilder) full() bool { return b.keyBytes >= maxIndexKeys }

// trimmed passes over records that retention has deleted. They stay in the backlogs, because the queues may have
// them.
func (b *indexBuilder) trimmed(start record.Offset) {
	b.lost, b.Until = b.lost.add(b.Until, start), start
}

// encode matches the records for all sessions that applyIndex may move, and returns the value of the index.
func (b *indexBuilder) encode() []byte {
	group, filters := map[string][]*subscription{}, 0
	for id, s := range b.sessions.all {
		if at := s.checkpointIn(b.partition); at == nil || at.next() < b.From {
			continue
		}
		for _, sub := range s.Subs {
			if sub.QoS == 0 || isShared(sub.Filter.Filter) {
				continue
			}
			if group[id], filters = append(group[id], sub), filters+1; filters == indexGroup {
				b.match(group)
				group, filters = map[string][]*subscription{}, 0
			}
		}
	}
	b.match(group)
	if b.All != nil {
		b.joinHits(maxBusy)
		for id, hits := range b.Hits { // a node adds All behind Hits, which is right only if Hits covers it
			b.Hits[id] = backlogOf(slices.Concat(hits, b.All))
		}
	}
	if value := encodeJSON(b.index); len(value) <= maxIndexBytes {
		return value
	}
	b.joinHits(0)
	return encodeJSON(b.index)
}

// match adds the hits of some subscriptions, by client id. A filter that many sessions have is matched once.
func (b *indexBuilder) match(group map[string][]*subscription) {
	var subs trie[*backlog]
	byFilter := map[string]*backlog{}
	for _, all := range group {
		for _, sub := range all {
			if filter := sub.Filter.Filter; byFilter[filter] == nil {
				byFilter[filter] = new(backlog)
				subs.add(filter, byFilter[filter], sub)
			}
		}
	}
	for _, k := range b.keys {
		subs.matchRecord(b.Topic, k.key, string(k.key), func(hits *backlog, _ *subscription, _ string) {
			*hits = hits.add(k.offset, k.offset+1)
		})
	}
	for id, all := range group {
		ranges := slices.Concat(b.Hits[id], b.lost)
		for _, sub := range all {
			ranges = append(ranges, *byFilter[sub.Filter.Filter]...)
		}
		if len(ranges) == 0 {
			continue
		}
		b.Hits[id] = backlogOf(ranges)
		if b.hitBytes += len(id) + 6 + 24*len(b.Hits[id]); b.hitBytes > maxIndexBytes {
			b.joinHits(maxBusy)
		}
	}
}

// joinHits moves Hits to All, except those of the sessions with the most records. Each session has to read All.
func (b *indexBuilder) joinHits(except int) {
	records := map[string]record.Offset{}
	for id, hits := range b.Hits {
		for _, r := range hits {
			records[id] += r[1] - r[0]
		}
	}
	ids := slices.SortedFunc(maps.Keys(records), func(x, y string) int { return cmp.Compare(records[y], records[x]) })
	all := b.All
	for _, id := range ids[min(except, len(ids)):] {
		all = append(all, b.Hits[id]...)
		delete(b.Hits, id)
	}
	b.All, b.hitBytes = backlogOf(all), 0
}

// backlogOf returns a backlog that covers ranges of any order. It sorts them.
func backlogOf(ranges []offsetRange) (b backlog) {
	slices.SortFunc(ranges, func(x, y offsetRange) int { return slices.Compare(x[:], y[:]) })
	for _, r := range ranges {
		b = b.add(r[0], r[1])
	}
	return b
}
