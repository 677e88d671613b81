package serve

import (
	"crypto/rand"
	"encoding/binary"
)

// A producer keeps its id when it meets another cluster at the same address, or a disk that has gone back in time. If a
// partition there knew that id, it would take new batches for retries, and acknowledge them without storing them. Every
// counter repeats in such a case, so ids are random. They also need no majority.
const (
	// leastProducerID lies above the ids that releases up to 0.7 count; see metadata.AllocProducerIDs.
	leastProducerID = 1 << 48
	// producerIDLimit is where JavaScript begins to round. It lies below record.FirstKeyedProducer.
	producerIDLimit = 1 << 53
)

// newProducerID returns an id that no other producer has. Against a partition that remembers 60,000 producers, the
// chance of a repeat is below 1 in 10^11.
func newProducerID() int64 {
	// Unlike math/rand, this source waits for the kernel's entropy on a board that has just booted.
	var random [8]byte
	_, _ = rand.Read(random[:]) // It never fails.
	return leastProducerID + int64(binary.BigEndian.Uint64(random[:])%(producerIDLimit-leastProducerID))
}
