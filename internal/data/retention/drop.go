package retention

import (
	"edged/internal/data/keep"
	"edged/partition"
)

// lossCauses words each limit for the owner of a reader that has lost records by it.
var lossCauses = map[keep.Limit]string{
	keep.ByTime: "they were older than retention.ms; raise it, or read sooner",
	keep.BySize: "the topic exceeded retention.bytes; raise it, or read sooner",
	keep.ByDisk: "a disk needed their space; free some, or raise retention-percent",
}

// drop proposes a log start, and has the losses of readers reported.
func (m *Manager) drop(by keep.Limit, r *partition.LogStartRequest) {
	if by == keep.ByRequest { // newer records replace them, so nobody loses anything
		m.view.Host().MoveLogStart(r)
	} else {
		m.losses.MoveLogStart(m.ctx, r, lossCauses[by])
	}
}
