package retention

import (
	"maps"
	"sync"
	"time"

	"edged/record"
)

// Growth is measured over at least minGrowthWindow, and at most twice growthWindow.
const (
	minGrowthWindow = time.Minute
	growthWindow    = 30 * time.Minute
)

// sizeSample is the size of a replica at an uptime of the process.
type sizeSample struct {
	at    time.Duration
	bytes int64
}

// growth has two past sizes of each replica, the older one first. It is in memory only.
type growth struct {
	mu sync.Mutex
	of map[record.GroupID][2]sizeSample
}

func (g *growth) note(id record.GroupID, now sizeSample) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch past, known := g.of[id]; {
	case !known:
		g.of[id] = [2]sizeSample{now, now}
	case now.at-past[1].at >= growthWindow:
		g.of[id] = [2]sizeSample{past[1], now}
	}
}

// retain drops the replicas for which keep returns false.
func (g *growth) retain(keep func(record.GroupID) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.of, func(id record.GroupID, _ [2]sizeSample) bool { return !keep(id) })
}

// perDay returns by how many bytes a replica grows in a day; 0 if it does not grow, or that is not known yet.
func (g *growth) perDay(id record.GroupID, now sizeSample) int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	past, known := g.of[id]
	window := now.at - past[0].at
	if !known || window < minGrowthWindow {
		return 0
	}
	return int64(float64(max(now.bytes-past[0].bytes, 0)) * 24 / window.Hours())
}

// Size returns the bytes of a replica, and by how many it has lately grown in a day. Topics that only compaction
// deletes from report no growth.
func (m *Manager) Size(id record.GroupID) (bytes, perDay int64) {
	now := m.sampleSize(id)
	return now.bytes, m.growth.perDay(id, now)
}

func (m *Manager) sampleSize(id record.GroupID) sizeSample {
	return sizeSample{time.Since(m.started), m.store.Size(id)}
}
