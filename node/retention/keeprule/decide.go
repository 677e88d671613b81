package keeprule

import (
	"math"

	"edged/record"
)

// Limit is a reason to delete records. The values are protocol.
type Limit string

const (
	// NoLimit means that nothing deletes records.
	NoLimit Limit = ""
	// ByTime deletes the records that are older than Policy.Ms.
	ByTime Limit = "retention.ms"
	// BySize deletes the oldest records of a partition that is larger than Policy.Bytes.
	BySize Limit = "retention.bytes"
	// ByDisk deletes the records whose space the disk of a replica needs.
	ByDisk Limit = "disk space"
	// ByRequest deletes the records that their writer has replaced by newer records.
	ByRequest Limit = "newer records"
)

// Log is what the caller has measured of a partition. Each offset after End is an exclusive upper bound: its comment
// describes the records before that offset, and 0 means that there are none.
type Log struct {
	// Start is the offset of the first record, and End is the offset after the last committed record.
	Start, End record.Offset

	// Expired bounds the records whose timestamps are older than Policy.Ms.
	Expired record.Offset
	// Unstamped bounds the records at the log start whose timestamps come from a clock that was never set. Such records
	// look decades old. Their real age is known only through a later record that has a real timestamp, so the time
	// limit deletes nothing until Expired has passed Unstamped.
	Unstamped record.Offset
	// Settled bounds the records that arrived at least Policy.Ms ago by the monotonic clock, or whose arrival is not
	// known. The time limit deletes only records that are both expired and settled. So a producer with a wrong clock
	// does not lose its records as they arrive.
	Settled record.Offset
	// Oversize bounds the records that exceed Policy.Bytes.
	Oversize record.Offset
	// Crowded bounds the records whose space a disk needs.
	Crowded record.Offset
	// Superseded bounds the records that newer records have replaced.
	Superseded record.Offset
	// Pressed bounds the records that a nearly full disk can no longer keep for a backlog. Unlike Crowded it deletes
	// nothing by itself; see Sparing.
	Pressed record.Offset
	// DiskOf names the node whose disk has set Crowded or Pressed. It is empty if that is unknown, and decides nothing.
	DiskOf string

	// ClockTrusted is true if the node's wall clock is trusted. Soon after a step of that clock, Settled has only
	// the records whose arrival is known.
	ClockTrusted bool
}

// Sparing returns l for a backlog that begins at an offset. The time limit and an automatic size limit then spare the
// records of that backlog, except those that are pressed. A size limit that the owner has set spares nothing.
func (l Log) Sparing(p Policy, backlog record.Offset) Log {
	spared := max(backlog, l.Pressed)
	l.Settled = min(l.Settled, spared)
	if p.Automatic > 0 {
		l.Oversize = min(l.Oversize, spared)
	}
	return l
}

// Holds are the first offsets of a partition that others still need.
type Holds struct {
	// Upstream is the first offset that has not arrived upstream.
	Upstream record.Offset
	// Readers is the first offset that an MQTT bridge or session still needs from the log.
	Readers record.Offset
}

// NoHolds returns the Holds of a partition for which nobody waits.
func NoHolds() Holds {
	return Holds{Upstream: math.MaxInt64, Readers: math.MaxInt64}
}

// Decision is the log start that a partition shall have.
type Decision struct {
	// Start is the first offset to keep.
	Start record.Offset
	// By is the limit that deletes the records before Start. With NoLimit, Start is the present log start.
	By Limit
}

// Decide returns how far a log is deleted, and why. The limit that reaches furthest wins. Among limits that reach
// equally far, time comes first, so records that have expired anyway are not reported as deleted early.
//
// The new log start is never below l.Start, and deletes nothing from l.End on.
func Decide(p Policy, l Log, h Holds) Decision {
	deletable := deletableBefore(p, l, h)
	decision := Decision{Start: l.Start, By: NoLimit}
	consider := func(limit Limit, start record.Offset) {
		start = min(start, deletable)
		if start > decision.Start {
			decision = Decision{Start: start, By: limit}
		}
	}

	if !p.CompactOnly {
		ageIsKnown := l.ClockTrusted && l.Expired > l.Unstamped
		if p.Ms != Unlimited && ageIsKnown {
			consider(ByTime, min(l.Expired, l.Settled, h.Upstream, h.Readers))
		}
		if p.Bytes != Unlimited {
			consider(BySize, l.Oversize)
		}
		consider(ByDisk, l.Crowded)
	}
	consider(ByRequest, l.Superseded)
	return decision
}

// deletableBefore returns the offset that no limit may pass: the end of the log, or a hold that the policy waits for.
func deletableBefore(p Policy, l Log, h Holds) record.Offset {
	end := l.End
	if p.WaitsForUpstream {
		end = min(end, h.Upstream)
	}
	if p.WaitsForReaders {
		end = min(end, h.Readers)
	}
	return end
}
