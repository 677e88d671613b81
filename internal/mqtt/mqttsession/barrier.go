package mqttsession

import (
	"encoding/binary"
	"maps"
	"time"

	"edged/internal/mqtt/mqttstate"
	"edged/record"
)

// The kinds of a Counter.
const (
	CountStep     byte = iota + 1 // the node's highest LiveMark.Step
	CountEnd                      // by Log.Hash: the offset that a partition is known to have reached
	CountOffered                  // by stream: the last seq that the node has offered
	CountRetained                 // by stream: the last retained one of those, if it is recent
)

// Counter names a number that only grows.
type Counter struct {
	Kind byte
	ID   uint64
}

// Report says how far a node has come. Each entry is sent as kind u8, id u64, value u64.
type Report map[Counter]int64

func (r Report) Append(b []byte) []byte {
	for c, n := range r {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(append(b, c.Kind), c.ID), uint64(n))
	}
	return b
}

func ParseReport(b []byte) Report {
	r := Report{}
	for ; len(b) >= 17; b = b[17:] {
		r[Counter{b[0], binary.BigEndian.Uint64(b[1:])}] = int64(binary.BigEndian.Uint64(b[9:]))
	}
	return r
}

// Report returns the counters of the streams. No node holds a copy for longer than HoldTimeout without the log's help, so an
// older retained message is not waited for.
func (ss *Streams) Report(now time.Time) Report {
	r := Report{}
	for id, s := range ss.All {
		if r[Counter{CountOffered, uint64(id)}] = s.offered; now.Sub(s.retainedAt) < HoldTimeout {
			r[Counter{CountRetained, uint64(id)}] = s.retained
		}
	}
	return r
}

// Barrier decides when every node has offered the live retained messages that any node had offered at the begin of a round.
// It waits only for nodes that it has heard from, so never for one of an older release.
type Barrier struct {
	Round   uint64
	peers   map[record.NodeID]record.BootID
	answers map[record.NodeID]Report
	wanted  Report
}

// Heard adds a node.
func (b *Barrier) Heard(p mqttstate.Process) {
	if b.peers == nil {
		b.peers = map[record.NodeID]record.BootID{}
	}
	b.peers[p.Node] = p.Boot
}

// Alone reports whether there is no node to wait for.
func (b *Barrier) Alone() bool { return len(b.peers) == 0 }

// Begin starts a round.
func (b *Barrier) Begin(alive func(record.NodeID, record.BootID) bool) {
	maps.DeleteFunc(b.peers, func(n record.NodeID, boot record.BootID) bool { return !alive(n, boot) })
	b.Round, b.answers, b.wanted = b.Round+1, map[record.NodeID]Report{}, Report{}
}

// OnAnswer takes a node's report. Only its first adds to what is waited for, so a round ends also under load.
func (b *Barrier) OnAnswer(from record.NodeID, round uint64, r Report) {
	if round != b.Round || b.answers == nil {
		return
	}
	for c, seq := range r {
		if c.Kind == CountRetained && b.answers[from] == nil {
			c.Kind = CountOffered
			b.wanted[c] = max(b.wanted[c], seq)
		}
	}
	b.answers[from] = r
}

// Passed reports whether the round is complete. own is the report of this node.
func (b *Barrier) Passed(own Report) bool {
	for n := range b.peers {
		if !b.coveredBy(b.answers[n]) {
			return false
		}
	}
	return b.coveredBy(own)
}

func (b *Barrier) coveredBy(r Report) bool {
	for c, seq := range b.wanted {
		if r[c] < seq {
			return false
		}
	}
	return r != nil
}

// Lags reports whether a node is known to lack a message.
func (b *Barrier) Lags(own Report) bool {
	for _, r := range b.answers {
		if !b.coveredBy(r) {
			return true
		}
	}
	return !b.coveredBy(own)
}

// OnTimeout forgets the nodes that have not answered, so a frozen one delays only one round.
func (b *Barrier) OnTimeout() {
	maps.DeleteFunc(b.peers, func(n record.NodeID, _ record.BootID) bool { return b.answers[n] == nil })
}
