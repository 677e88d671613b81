package wiring

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"edged/partition"

	"edged/internal/progress"
	"edged/internal/system/cpu"
	"edged/node/board"
	"edged/node/health/flapping"
	"edged/node/retention"
	"edged/record"
)

// janitorEvery is the pause between two runs of the janitor. A run uses the disk only if there is something to
// delete, so an idle node writes nothing.
const janitorEvery = retention.Interval

// The node calls Options.Quiet after its first run, when nothing has been stored for quietAfter, and again every
// quietEvery. A minute of gossip leaves half as much garbage as the data of a node with 1,000 partitions.
const (
	quietAfter = 6 * janitorEvery
	quietEvery = 12 * janitorEvery
)

// janitor is the state of runJanitor.
type janitor struct {
	wakeup    chan struct{} // capacity 1: run now
	committed int64         // commits of the store at the last run
	quiet     idleRuns
	status    statusReporter
	saves     progress.Saves
	flapping  flapping.Watch
	link      flapping.Link
	// waitsSince is nil while the janitor works. thawed is the end of the last pause of the process, or nil.
	waitsSince, thawed atomic.Pointer[time.Time]
}

// wake asks for a run now. It does not block.
func (j *janitor) wake() { notify(j.wakeup) }

// notify wakes the goroutine that waits on a channel of capacity 1.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// runJanitor is the goroutine for periodic work: retention, disk space, lag reports, stalls and state files.
func (n *Node) runJanitor(ctx context.Context) {
	if n.stateDir() != "" { // A simulated node has no threads of its own.
		n.cpu.Follow(cpu.OwnThreads)
	}
	ticker := time.NewTicker(janitorEvery)
	defer ticker.Stop()
	for {
		var full <-chan time.Time
		if n.board.Disk.Full() && n.view.Host() != nil && n.failure() == nil {
			full = time.After(retention.FullInterval)
		}
		waits := time.Now() // the work of a run does not count: it may wait for a disk that hangs
		n.janitor.waitsSince.Store(&waits)
		select {
		case <-full:
			n.endWait(waits)
			n.retention.Apply(n.opts.Wall())
			n.retention.Reclaim()
			n.view.Host().LookForRoom()
			continue
		case <-ticker.C:
			n.cpu.Tick()
		case <-n.janitor.wakeup:
		case <-ctx.Done():
			return
		}
		n.endWait(waits)
		n.checkClock()
		n.certs().Refresh()
		n.ports.trust.Look() // The certificate of an open connection may have expired.
		n.placement.ReportLeadership()
		n.audit.Summarize(false)
		stored := n.storedSinceLastRun()
		n.saveStateFiles(stored)
		if n.view.Host() != nil && n.failure() == nil {
			n.maintainStore()
		}
		n.reportBlocked()
		n.progress.Stalls() // announces new ones
		if n.janitor.quiet.tick(stored) && n.opts.Quiet != nil {
			n.opts.Quiet() // last, because it releases what the run needed
		}
	}
}

// maintainStore deletes what may go, and checks the node's files and replicas.
func (n *Node) maintainStore() {
	n.keyIndex.Wake()
	n.heal.CheckFiles()
	n.losses.Settle()
	n.retention.StartSharing()
	n.view.Host().LookForRoom()
	replicas := n.inspectReplicas()
	n.placement.CheckReplicas(replicas.lagging, replicas.behind)
	n.checkTransactions(replicas.open)
	n.observeFlapping(replicas.stats)
	n.reportStatus()
	n.retention.Apply(n.opts.Wall())
	n.heal.EndSupersededLosses()
	n.retention.TrimOldest(int64(n.live.Load().RetentionPercent))
	n.retention.Reclaim()
}

// observeFlapping passes the Core's counts on to the findings about flapping leaders and links.
func (n *Node) observeFlapping(stats partition.Stats) {
	now := time.Now()
	n.janitor.flapping.Observe(now, flapping.Counts{Disk: stats.DeposedByDisk, Links: stats.DeposedByLinks})
	onlyPeer := ""
	if stats.IsolatedFrom != record.NoNode {
		onlyPeer = n.view.NodeText(stats.IsolatedFrom)
	}
	n.janitor.link.Observe(now, stats.Isolations, onlyPeer)
}

// replicaSurvey is what a run of the janitor needs to know of the replicas.
type replicaSurvey struct {
	lagging []partition.Lag
	behind  []partition.Behind
	open    []partition.OpenTransaction
	stats   partition.Stats
}

// inspectReplicas asks for all of it at once, because each question wakes the host of an idle node.
func (n *Node) inspectReplicas() (r replicaSurvey) {
	n.view.Host().Inspect(func(c *partition.Core) {
		r = replicaSurvey{c.Lagging(), c.Behind(), c.OpenTransactions(), c.Status().Stats}
	})
	return r
}

// reportBlocked reports to the progress monitor what blocks retention, compaction and the disk.
func (n *Node) reportBlocked() {
	n.progress.Set(progress.Retention, n.retention.RetentionBlocked())
	n.progress.Set(progress.Compaction, n.retention.CompactionBlocked())
	n.progress.Set(progress.Disk, append(n.retention.SpaceBlocked(), n.janitor.saves.Blocked()...))
}

// checkClock makes an event of each change of the clock.
func (n *Node) checkClock() {
	for _, text := range n.board.Clock.Look(time.Since(n.started)) {
		if n.board.Clock.Trusted() {
			n.infoEvent(board.EventClock, text)
		} else {
			n.warnEvent(board.EventClock, text)
		}
	}
}

// minProcessPause is the shortest pause of the process that is an event.
const minProcessPause = 2 * time.Second

// endWait looks for a pause of the process. After a pause every cause of a wake-up is due, so each has to look.
func (n *Node) endWait(began time.Time) {
	n.reportProcessPause(time.Since(began))
	n.janitor.waitsSince.Store(nil)
}

// hasJustThawed reports whether a pause of the process has just ended, even if the janitor has yet to notice.
func (j *janitor) hasJustThawed() bool {
	if began := j.waitsSince.Load(); began != nil && time.Since(*began) >= janitorEvery+minProcessPause {
		return true
	}
	thawed := j.thawed.Load()
	return thawed != nil && time.Since(*thawed) < minProcessPause
}

// reportProcessPause adds an event if the wait for this run took far longer than janitorEvery. The process was then
// suspended or starved of CPU, which explains timeouts in that period.
func (n *Node) reportProcessPause(waited time.Duration) {
	if pause := waited - janitorEvery; pause >= minProcessPause {
		n.janitor.thawed.Store(new(time.Now()))
		n.absences.Lost(n.view.Self(), time.Now().Add(-waited))
		n.absences.Connected(n.view.Self(), time.Now())
		n.warnEvent(board.EventProcess, fmt.Sprintf("this process did not run for %v to %v: it or its machine was stopped or suspended, or had no CPU; timeouts at other nodes during that time were not caused by the disk or the network",
			pause.Round(time.Second), waited.Round(time.Second)))
	}
}

// storedSinceLastRun reports whether something was stored since the last call.
func (n *Node) storedSinceLastRun() bool {
	now := n.store.Commits()
	was := n.janitor.committed
	n.janitor.committed = now
	return now != was
}

// idleRuns counts the janitor's runs in a row in which nothing was stored. It starts at justStarted.
type idleRuns int

const justStarted idleRuns = -1

// tick counts a run, and reports whether Options.Quiet is due.
func (q *idleRuns) tick(stored bool) bool {
	if *q == justStarted { // what only the start needed can go at once
		*q = 0
		return true
	}
	if *q++; stored {
		*q = 0
	}
	return *q%idleRuns(quietEvery/janitorEvery) == idleRuns(quietAfter/janitorEvery)
}

// saveStateFiles saves the small files that should survive a power cut. It writes only what has changed, and rarely.
// The clock and the arrival times are due only if something was stored.
func (n *Node) saveStateFiles(stored bool) {
	saves := &n.janitor.saves
	saves.Save("the sizes of replicas on a short disk", true, n.retention.SaveSizes)
	n.board.Wear.Sample(time.Since(n.started), n.board.Clock.Time())
	saves.Save("the last trusted time", stored, n.board.Clock.Save)
	saves.Save("the timestamps of a clock that is not set", stored, n.stamps.Save)
	saves.Save("the arrival times of records", stored || n.retention.ArrivalsGetTime(), n.retention.SaveArrivals)
	saves.Save("the wear of the card", true, n.board.Wear.Save)
	saves.Save("the losses of readers", true, n.progress.Losses().Save)
	saves.Save("the events", true, n.board.Events.Save)
	saves.Save("the failed writes", true, n.board.Disk.SaveFailedWrites)
}
