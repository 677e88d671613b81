package retention

import (
	"maps"
	"slices"
	"sync"
	"time"

	"edged/internal/data/keep"
	"edged/node/board"
)

// A warning lasts for warningTTL after it was last true, because deletion frees space in steps.
const warningTTL = time.Hour

// warnings holds the topics whose records go before the owner's time, now or soon.
type warnings struct {
	mu sync.Mutex
	of map[string]warning
}

type warning struct {
	keep.Reach
	at time.Time
}

// watchReach warns of the topics that near a limit. It reads the disk only while there is one.
func (m *Manager) watchReach() {
	picture, w := m.view.Picture(), &m.warnings
	w.mu.Lock()
	maps.DeleteFunc(w.of, func(name string, old warning) bool {
		t := picture.Topic(name)
		return t == nil || policyOf(m.node, t) != old.Policy || time.Since(old.at) > warningTTL
	})
	w.mu.Unlock()
	replicas, parts := m.replicas()
	disk, err := m.disk() // TrimOldest reports the error
	if err != nil || !slices.ContainsFunc(replicas, func(r keep.Replica) bool { return r.Policy.AsksForTime() && r.Near(disk) }) {
		return
	}
	for _, r := range m.forecast(disk, replicas, parts) {
		if r.Early {
			m.warn(r)
		}
	}
}

// warn begins a warning with an event, or renews it.
func (m *Manager) warn(r keep.Reach) {
	w := &m.warnings
	w.mu.Lock()
	old, known := w.of[r.Topic]
	if known && r.FitsMs == keep.Unlimited {
		r = old.Reach // it has the figures
	}
	w.of[r.Topic] = warning{r, time.Now()}
	w.mu.Unlock()
	if !known {
		m.board.Events.Add(board.EventDisk, r.Warning())
		m.log.Warn(r.Warning())
	}
}

// Problems returns the warnings of limits that the owner never set.
func (m *Manager) Problems() (texts []string) {
	m.warnings.mu.Lock()
	defer m.warnings.mu.Unlock()
	for _, w := range m.warnings.of {
		if w.Unasked() {
			texts = append(texts, w.Warning())
		}
	}
	slices.Sort(texts)
	return texts
}
