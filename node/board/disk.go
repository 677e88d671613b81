package board

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"edged/internal/finding"
)

// Disk is what the store last reported about its disk.
type Disk struct {
	// changing is held while full changes and the change is announced, so that the last event says what holds.
	changing sync.Mutex
	full     atomic.Bool

	// slowSince has the beginnings of the slow syncs that are in progress, oldest first. The syncs of a log and of a
	// data file may overlap. slowMu guards the list.
	slowMu    sync.Mutex
	slowSince []time.Time
	slowSyncs atomic.Int64

	failed failedWrites
}

// ReportFull notes whether the disk is full, and calls announce if that has changed. The announcements have the order
// of the changes. announce must not block, nor call ReportFull.
func (d *Disk) ReportFull(full bool, announce func()) {
	d.changing.Lock()
	defer d.changing.Unlock()
	if d.full.Swap(full) != full {
		announce()
	}
}

// Full reports whether the disk is full.
func (d *Disk) Full() bool { return d.full.Load() }

// SyncSlow notes that a slow sync of the log is in progress.
func (d *Disk) SyncSlow() {
	d.slowMu.Lock()
	defer d.slowMu.Unlock()
	d.slowSince = append(d.slowSince, time.Now())
	d.slowSyncs.Add(1)
}

// SyncDone notes that a slow sync has ended. The store does not say which sync, so the oldest counts as ended, and
// Stalled never overstates.
func (d *Disk) SyncDone() {
	d.slowMu.Lock()
	defer d.slowMu.Unlock()
	if len(d.slowSince) > 0 {
		d.slowSince = d.slowSince[1:]
	}
}

// Stalled returns for how long the disk has not answered.
func (d *Disk) Stalled() time.Duration {
	d.slowMu.Lock()
	defer d.slowMu.Unlock()
	if len(d.slowSince) == 0 {
		return 0
	}
	return time.Since(d.slowSince[0])
}

// SlowSyncs returns how many syncs of the log took long.
func (d *Disk) SlowSyncs() int64 { return d.slowSyncs.Load() }

// volatileKinds names the file systems whose files may not outlast a boot, by their numbers in statfs(2).
var volatileKinds = map[uint32]string{0x01021994: "tmpfs", 0x858458f6: "ramfs", 0x794c7630: "overlay"}

// IsInMemory reports whether a directory lies on a file system that a reboot erases.
func IsInMemory(dir string) bool {
	kind := volatileKinds[fileSystemOf(dir)]
	return kind == "tmpfs" || kind == "ramfs"
}

// VolatileText returns a warning if dir is on a volatile file system, and "" otherwise. The node still starts: a trial
// may run in memory.
func VolatileText(dir string) string { return strings.Join(finding.Lines(VolatileFindings(dir)), "") }

// VolatileFindings is VolatileText as a finding. It returns one at most.
func VolatileFindings(dir string) []finding.Finding {
	kind := volatileKinds[fileSystemOf(dir)]
	if kind == "" {
		return nil
	}
	const format = "the data directory %s is on %s: all that this node holds may be gone after a power cut or the " +
		"next boot"
	what := fmt.Sprintf(format, dir, kind)
	do := "put data-dir on a disk"
	if kind == "overlay" && !InContainer() {
		do += "; with raspi-config's overlay, also set overlayroot=tmpfs:recurse=0 in /boot/firmware/cmdline.txt"
	}
	return []finding.Finding{finding.Failed(finding.DiskVolatile, what, do)}
}
