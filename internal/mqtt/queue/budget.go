package queue

import (
	"maps"

	"edged/internal/loss"
	"edged/record"
)

const (
	// All queues together get 1/diskShare of the disk, 1/freeShare of the space that is free without them, or maxBytes,
	// whichever is least. maxBytes also bounds the Index.
	diskShare, freeShare, maxBytes = 16, 4, 1 << 30
	// A bridge and a session get these parts of that.
	bridgeShare, sessionShare = 2, 4
	// Each limit has a reserve of 1/reserveShare on top. It takes a record only if all that is queued of its MQTT topic is
	// within 1/reserveShare of what is left. So a camera cannot crowd out a meter, even in the queue of one reader.
	reserveShare = 4
)

// Limit returns the bytes of all queues. stored is what they take now.
func Limit(disk, free, stored int64) int64 {
	return min(disk/diskShare, free/freeShare+stored/freeShare, maxBytes)
}

// Budget counts the bytes of the queues. A record is stored once, and counts for each reader that waits for it.
type Budget struct {
	total   int64
	readers map[ID]*account
	topics  map[uint16]int64 // by a hash, which bounds the map
}

func topicHash(topic []byte) uint16 { return uint16(record.CRC32C(0, topic)) >> 2 }

// account counts the bytes that are queued for a reader.
type account struct {
	bytes    int64
	isBridge bool
}

// Accounts is a Budget for a list of readers. Its methods take positions in that list, so they look up no reader.
type Accounts struct {
	budget *Budget
	of     []*account
}

// Open returns the accounts of readers. The Accounts of earlier calls must no longer be used.
func (b *Budget) Open(readers []*Reader) Accounts {
	if b.readers == nil {
		b.readers, b.topics = map[ID]*account{}, map[uint16]int64{}
	}
	// Readers that come and go without a queued record must not pile up.
	maps.DeleteFunc(b.readers, func(_ ID, a *account) bool { return a.bytes == 0 })
	opened := Accounts{budget: b, of: make([]*account, len(readers))}
	for i, r := range readers {
		if b.readers[r.ID] == nil {
			b.readers[r.ID] = &account{isBridge: r.ID.Kind == loss.Bridge}
		}
		opened.of[i] = b.readers[r.ID]
	}
	return opened
}

// Fits reports whether any of the readers has room for a record. limit is the result of Limit.
func (a Accounts) Fits(readers []int, topic []byte, size, limit int64) bool {
	shared, ofTopic := limit-a.budget.total, a.budget.topics[topicHash(topic)]
	for _, i := range readers {
		own := limit / sessionShare
		if a.of[i].isBridge {
			own = limit / bridgeShare
		}
		room := own - a.of[i].bytes
		reserve := min(room+own/reserveShare, shared+limit/reserveShare)
		if size <= min(room, shared) || ofTopic+size <= reserve/reserveShare {
			return true
		}
	}
	return false
}

// Add counts a record.
func (a Accounts) Add(readers []int, topic []byte, size int64) {
	a.budget.total += size
	a.budget.topics[topicHash(topic)] += size
	for _, i := range readers {
		a.of[i].bytes += size
	}
}
