package retention

import "sync/atomic"

// Retention runs early when 1/paceShare of the disk's room has gone, but for no less than minPaceStep bytes.
const (
	paceShare   = 8
	minPaceStep = 1 << 20
)

// It also runs when half of the smallest size limit has gone, but for no less than minLimitStep bytes. A follower may
// have a much smaller disk than the leader, which decides what is deleted.
const minLimitStep = 16 << 20

// pace makes retention follow a writer that could fill the disk within a few of its intervals. The runs come closer as
// the room shrinks. Only writes drive it, so it wakes no idle node.
type pace struct {
	peak  atomic.Int64 // the most room since due last returned true; a lost update only shifts one run
	limit atomic.Int64 // the smallest retention.bytes of a replica here; 0 or math.MaxInt64: none
}

// due takes the bytes that records may still use, and reports whether retention should run now.
func (p *pace) due(room int64) bool {
	peak := p.peak.Load()
	step := max(peak/paceShare, minPaceStep)
	if limit := p.limit.Load(); limit > 0 {
		step = min(step, max(limit/2, minLimitStep))
	}
	due := peak-room >= step
	if due || room > peak {
		p.peak.Store(room)
	}
	return due
}
