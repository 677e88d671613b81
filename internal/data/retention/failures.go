package retention

import (
	"maps"
	"sync"
	"time"

	"edged/internal/progress"
	"edged/record"
)

// failureTTL is how long a failure counts unless it is repeated. It is longer than the pause between two attempts, and
// so much shorter than progress.StallAfter that a single failure is never a stall.
const failureTTL = 4 * Interval

// failures holds the last failure of a periodic task for each group. An entry expires, so one whose work has ended, or
// whose topic is deleted, needs no cleanup. The zero value is ready, and safe for concurrent use.
type failures struct {
	mu sync.Mutex
	of map[record.GroupID]failure
}

type failure struct {
	progress.Blocked
	at time.Time
}

func (f *failures) add(g record.GroupID, b progress.Blocked) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.of == nil {
		f.of = map[record.GroupID]failure{}
	}
	f.of[g] = failure{b, time.Now()}
}

// clear records that the task made progress.
func (f *failures) clear(g record.GroupID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.of, g)
}

// blocked drops the expired failures and returns the others.
func (f *failures) blocked() (all []progress.Blocked) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.of, func(_ record.GroupID, e failure) bool { return time.Since(e.at) > failureTTL })
	for _, e := range f.of {
		all = append(all, e.Blocked)
	}
	return all
}
