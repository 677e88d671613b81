package retention

import (
	"errors"
	"math"
	"strconv"
	"time"

	"edged/record"
	"edged/storage"
)

// This file decides whether a replica gets a compaction pass. It does no I/O and reads no clock.

// replicaState is what the decision needs of a replica. All of it is in memory.
type replicaState struct {
	log, segment  int64   // bytes that no pass has seen, and bytes of the compacted segment
	minBytes      int64   // fewer bytes are not worth a pass
	dirtyRatio    float64 // min.cleanable.dirty.ratio
	cramped       bool
	urgent        bool // see compactor.urgent
	shortFollower bool // the replica leads, and another voter lacks room
	mayBeOld      bool // max.compaction.lag.ms is set and can be checked
	beingCopied   bool // another node makes progress in copying the segment
	paused        bool // for a backup
}

func (r replicaState) dirty() bool {
	return r.log >= r.minBytes && float64(r.log) >= r.dirtyRatio*float64(r.log+r.segment)
}

// rollAfter returns the age in ms at which a log below minBytes is due. Kafka closes a segment after segment.ms, and then
// compacts it if the ratio is reached.
func (r replicaState) rollAfter(settings map[string]string) int64 {
	if r.minBytes = 0; !r.dirty() {
		return math.MaxInt64
	}
	return limitIn(settings, "segment.ms")
}

// limitIn returns a topic's setting, or no limit if it is not set.
func limitIn(settings map[string]string, name string) int64 {
	if n, err := strconv.ParseInt(settings[name], 10, 64); err == nil {
		return n
	}
	return math.MaxInt64
}

// worthRewrite reports whether the log is large enough to justify the wear of rewriting the segment.
func (r replicaState) worthRewrite() bool { return r.log >= r.segment/maxRewrite }

func (r replicaState) needsSpace() bool { return r.cramped || r.urgent && r.worthRewrite() }

// forFollower reports whether a follower needs the pass. One that takes no batches learns of deleted keys only from
// the next segment of its leader.
func (r replicaState) forFollower() bool { return r.shortFollower && r.segment >= r.minBytes }

// mayBeDue reports whether a pass may be due. Only then is the disk read to find out.
func (r replicaState) mayBeDue() bool {
	if r.paused && !r.needsSpace() && !r.forFollower() {
		return false
	}
	return (r.dirty() || r.needsSpace() || r.forFollower() || r.mayBeOld) && (r.cramped || !r.beingCopied)
}

// plan reports whether a pass is due, and how many bytes it must free to be worth its writes. overdue says that a
// record is older than max.compaction.lag.ms.
func (r replicaState) plan(overdue bool) (gain int64, due bool) {
	switch {
	case r.dirty(), r.mayBeOld && overdue, r.needsSpace() && r.worthRewrite():
		return 0, true
	case r.needsSpace():
		return r.segment / maxRewrite, true
	case r.forFollower():
		return r.log + r.segment/minShrink, true
	}
	return 0, false
}

// job is a pass that is due.
type job struct {
	limit      record.Offset
	room, gain int64 // see storage.Compaction
}

// futilePass is a pass that failed or gained too little.
type futilePass struct {
	job
	err   error
	retry time.Time
}

// blocks reports whether j would fail in the same way, or comes before the end of the backoff.
func (f futilePass) blocks(j job, now time.Time) bool {
	if (j.gain > 0) != (f.gain > 0) {
		return false
	}
	same, full := j.limit == f.limit, errors.Is(f.err, record.ErrDiskFull)
	noGain := same && j.gain > 0 && errors.Is(f.err, storage.ErrNothingToCompact)
	noRoom := same && full && j.room < f.room+lastFree
	muchMoreRoom := full && j.room-lastFree > f.room+f.room/8
	return noGain || noRoom || now.Before(f.retry) && !muchMoreRoom
}
