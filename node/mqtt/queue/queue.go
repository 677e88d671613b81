// Package queue keeps what MQTT sessions and bridges still need of a log that retention trims.
//
// A reader is a position in a log. Before the log start moves, the records that readers wait for are copied to
// resource.QueueTopic, with their offsets. A read below the log start returns these copies.
// No position changes, so copying can neither repeat nor reorder a message.
//
//	gate.go    holds retention back until the copies are stored
//	budget.go  decides which records fit, and which sessions make room
//	index.go   says where the copies are
//
// Package mqtt matches and copies the records, on the leader of its state log.
package queue

import (
	"context"
	"math"

	"edged/internal/admin"
	"edged/internal/loss"
	"edged/node/retention/keeprule"
	"edged/record"
)

// HeaderOffset is the last header of a copy. It has the offset of the original.
const HeaderOffset = "mqtt.offset"

// Source is a partition of one log topic. A topic that is created again has another id.
type Source struct {
	record.TopicPartition
	TopicID string
}

// Request names the records of a Source before an offset.
type Request struct {
	Source Source
	Until  record.Offset
	// Urgency is for Keeper.Save.
	Urgency keeprule.Urgency
	// DiskOf names the node whose disk needs the space, for keeprule.ForDisk. It is empty if that is unknown.
	DiskOf string
}

// Copies asks for an upper bound of the queued messages in a Range.
var Copies = admin.Define[Range, int64]("queue.copies", admin.Describe)

// Range is the offsets [From, Until) of a partition.
type Range struct {
	record.TopicPartition
	From, Until record.Offset
}

// ID names a reader. A shared subscription counts as a session.
type ID struct {
	Kind loss.Kind
	Name string
}

// Filter is a topic filter that matches records from an offset on.
type Filter struct {
	Filter  string
	Since   record.Offset
	NoLocal bool // for a bridge: it skips only what it has brought in itself, and not what other bridges have
}

// Reader is what a session or a bridge waits for in one Source.
type Reader struct {
	ID      ID
	Filters []Filter
	Ranges  [][2]record.Offset // each without its end; in any order
	Guessed bool               // its filters are not known, so Filters matches all
	Refuses bool               // what does not fit stays in the log, even if that fills the disk
}

// Next returns the first offset at or after from that the reader waits for, math.MaxInt64 if there is none.
func (r *Reader) Next(from record.Offset) record.Offset {
	next := record.Offset(math.MaxInt64)
	for _, span := range r.Ranges {
		if at := max(span[0], from); at < span[1] {
			next = min(next, at)
		}
	}
	return next
}

// Overlap returns for how many offsets in [from, until) the reader waits.
func (r *Reader) Overlap(from, until record.Offset) (n int64) {
	for _, span := range r.Ranges {
		n += int64(max(min(span[1], until)-max(span[0], from), 0))
	}
	return n
}

// Online is the connections of one node. Their positions are newer than the stored ones.
type Online struct {
	Node    record.NodeID
	Boot    record.BootID
	Conns   []uint64 // the numbers of all
	Readers []Reader // those that wait for records of the Request
	// Room is zero for a node that takes no clients.
	Room SessionRoom
}

// SessionRoom is how many persistent sessions a node admits, and how many bytes of memory it has for them.
type SessionRoom struct {
	Count, Bytes int64
}

// Survey is what the running nodes know beside the stored sessions.
type Survey struct {
	Online     []Online
	Bridges    []Reader
	Disk, Free int64 // the least of all nodes, in bytes
}

// LeastRoom returns the least of own and of the room that each node has for sessions.
func (s Survey) LeastRoom(own SessionRoom) SessionRoom {
	for _, node := range s.Online {
		if node.Room != (SessionRoom{}) {
			own = SessionRoom{Count: min(own.Count, node.Room.Count), Bytes: min(own.Bytes, node.Room.Bytes)}
		}
	}
	return own
}

// Surveyor asks all running nodes.
type Surveyor func(context.Context, Request) (Survey, error)

// Keeper is the part of an MQTT server that keeps the queues.
type Keeper interface {
	// Reads reports whether a session may read a Source.
	Reads(Source) bool
	// Online returns the connections of this node.
	Online(Request) Online
	// Queue returns what is kept of a Source.
	Queue(Source) Queue
	// Save copies what readers wait for, and reports as lost what does not fit. It returns the offset before which the log
	// may go, which is less than asked if there is much to copy. Only the leader of the state log serves it.
	Save(context.Context, Request) (record.Offset, error)
	// Skip is Save for records that a client deletes. It copies and reports nothing, and stops at the first record that a
	// reader waits for. So no reader takes the records before that one for a loss.
	Skip(context.Context, Request) (record.Offset, error)
	// Count returns what readers would lose if the topic were deleted. The losses have no cause.
	Count(context.Context, Source) ([]loss.Loss, error)
}
