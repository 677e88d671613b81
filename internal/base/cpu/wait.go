package cpu

import (
	"math"
	"runtime/metrics"
	"sync"
	"time"
)

// lackingFrom is the mean wait from which a process lacks CPU. A busy node waits a hundredth of that, also beside a
// slow card, and a node in a storm of handshakes waits several times as long.
const lackingFrom = 10 * time.Millisecond

// Lacks reports whether a result of Watch.Wait means that the process lacks CPU.
func Lacks(wait time.Duration) bool { return wait >= lackingFrom }

// Hint returns the end for a message about a slow disk or link, if a node lacks CPU, and otherwise "". Such a node
// notices the end of a sync or the arrival of a heartbeat late.
func Hint(node string, wait time.Duration) string {
	if !Lacks(wait) {
		return ""
	}
	return "; " + node + " lacks CPU, which may be the cause"
}

// keptTicks makes the mean span 10 to 15 s, with a tick every 5 s.
const keptTicks = 3

// waits are the times for which goroutines were ready and did not run, since the start of the process.
type waits struct {
	count   uint64
	seconds float64
}

// Watch follows how long the process's work waits for a core. The zero value is ready, and is safe for concurrent use.
type Watch struct {
	mu sync.Mutex
	// ticks has the totals at the last ticks, oldest first.
	ticks []waits
}

// Tick moves the span of the mean on.
func (w *Watch) Tick() { w.tick(readWaits()) }

func (w *Watch) tick(total waits) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ticks = append(w.ticks, total)
	w.ticks = w.ticks[max(len(w.ticks)-keptTicks, 0):]
}

// Wait returns the mean wait since the oldest kept tick, or 0 before the first tick. The span ends now, because the
// goroutine that ticks may itself be held up.
func (w *Watch) Wait() time.Duration { return w.meanUpTo(readWaits()) }

func (w *Watch) meanUpTo(total waits) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.ticks) == 0 || total.count <= w.ticks[0].count {
		return 0
	}
	since := w.ticks[0]
	seconds := (total.seconds - since.seconds) / float64(total.count-since.count)
	return time.Duration(seconds * float64(time.Second))
}

// readWaits sums the runtime's histogram. Each wait counts with the middle of its bucket.
func readWaits() (total waits) {
	sample := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(sample)
	histogram := sample[0].Value.Float64Histogram()
	for i, count := range histogram.Counts {
		from := max(histogram.Buckets[i], 0)
		to := histogram.Buckets[i+1]
		if math.IsInf(to, 1) {
			to = from
		}
		total.count += count
		total.seconds += float64(count) * (from + to) / 2
	}
	return total
}
