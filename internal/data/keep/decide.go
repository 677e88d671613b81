package keep

import (
	"math"

	"edged/record"
)

// Unlimited is a time or a size that deletes nothing.
const Unlimited = -1

// Limit is a reason to delete records. The values are protocol.
type Limit string

// The limits.
const (
	NoLimit   Limit = ""
	ByTime    Limit = "retention.ms"
	BySize    Limit = "retention.bytes"
	ByDisk    Limit = "disk space"
	ByRequest Limit = "newer records"
)

// Policy is what the settings of a topic say.
type Policy struct {
	Ms, Bytes   int64 // or Unlimited; Bytes is for each partition
	OwnTime     bool  // the owner has set Ms
	Automatic   int64 // see the function Automatic
	Compacts    bool
	CompactOnly bool // neither time, size nor the disk deletes
	Forwards    bool // the topic has an upstream
	// Time always waits for the upstream and for readers. These make the other limits wait too.
	WaitsForUpstream, WaitsForReaders bool
}

// Lifted reports whether the owner's time has lifted the automatic size limit. Then a nearly full disk deletes the
// oldest records, but leaves as much as that limit did.
func (p Policy) Lifted() bool { return p.Automatic > 0 && p.Bytes == Unlimited && !p.CompactOnly }

// Stricter returns p with only those limits that can delete records which before keeps.
func (p Policy) Stricter(before Policy) Policy {
	if before.CompactOnly || before.Forwards && !p.Forwards {
		return p
	}
	if before.Ms != Unlimited && p.Ms >= before.Ms {
		p.Ms = Unlimited
	}
	released := before.WaitsForUpstream && !p.WaitsForUpstream || before.WaitsForReaders && !p.WaitsForReaders
	if before.Bytes != Unlimited && p.Bytes >= before.Bytes && !released {
		p.Bytes = Unlimited
	}
	return p
}

// Log is what is known of a partition. Each offset after End says something of the records before it, so 0 says nothing.
type Log struct {
	Start, End record.Offset // of the committed records

	Expired    record.Offset // their timestamps are older than Policy.Ms
	Unstamped  record.Offset // their timestamps are of a clock that was never set
	Settled    record.Offset // they arrived at least Policy.Ms ago, by the monotonic clock
	Oversize   record.Offset // they exceed Policy.Bytes
	Crowded    record.Offset // a disk needs their space
	Superseded record.Offset // newer records replace them

	ClockTrusted bool // and it has not just stepped
}

// Holds are the first offsets that others still need.
type Holds struct {
	Upstream record.Offset
	Readers  record.Offset // bridges and sessions
}

// NoHolds returns the Holds of a partition for which nobody waits.
func NoHolds() Holds { return Holds{math.MaxInt64, math.MaxInt64} }

// Decision is the log start that a partition shall have. With NoLimit it is the present one.
type Decision struct {
	Start record.Offset
	By    Limit
}

// Decide returns how far a log is deleted, and why. Of limits that reach equally far it names the first in its list.
func Decide(p Policy, l Log, h Holds) Decision {
	free := l.End
	if p.WaitsForUpstream {
		free = min(free, h.Upstream)
	}
	if p.WaitsForReaders {
		free = min(free, h.Readers)
	}
	// A record without a real timestamp is not old before a later record is.
	dated := l.ClockTrusted && l.Expired > l.Unstamped
	d := Decision{l.Start, NoLimit}
	for _, limit := range []struct {
		by      Limit
		applies bool
		upTo    record.Offset
	}{
		{ByTime, !p.CompactOnly && p.Ms != Unlimited && dated, min(l.Expired, l.Settled, h.Upstream, h.Readers)},
		{BySize, !p.CompactOnly && p.Bytes != Unlimited, l.Oversize},
		{ByDisk, !p.CompactOnly, l.Crowded},
		{ByRequest, true, l.Superseded},
	} {
		if upTo := min(limit.upTo, free); limit.applies && upTo > d.Start {
			d = Decision{upTo, limit.by}
		}
	}
	return d
}
