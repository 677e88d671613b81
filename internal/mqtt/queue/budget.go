package queue

import (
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
	readers map[ID]int64
	topics  map[uint16]int64 // by a hash, which bounds the map
}

func topicHash(topic []byte) uint16 { return uint16(record.CRC32C(0, topic)) >> 2 }

// Fits reports whether any of the readers has room for a record. limit is the result of Limit.
func (b *Budget) Fits(readers []*Reader, topic []byte, size, limit int64) bool {
	for _, r := range readers {
		own := limit / sessionShare
		if r.ID.Kind == loss.Bridge {
			own = limit / bridgeShare
		}
		room, shared := own-b.readers[r.ID], limit-b.total
		reserve := min(room+own/reserveShare, shared+limit/reserveShare)
		if size <= min(room, shared) || b.topics[topicHash(topic)]+size <= reserve/reserveShare {
			return true
		}
	}
	return false
}

// Add counts a record.
func (b *Budget) Add(readers []*Reader, topic []byte, size int64) {
	if b.readers == nil {
		b.readers, b.topics = map[ID]int64{}, map[uint16]int64{}
	}
	b.total += size
	b.topics[topicHash(topic)] += size
	for _, r := range readers {
		b.readers[r.ID] += size
	}
}
