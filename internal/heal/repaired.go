package heal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"edged/internal/repair"
	"edged/internal/restore"
	"edged/node/board"
	"edged/storage"
)

// The report of a repair has a line for each partition that lost something. So many become events, and problems.
const repairEvents, maxRepairProblems = 64, 8

// AnnounceRepair adds events for what edgectl repair has given up, at the first start after it.
func (h *Healer) AnnounceRepair() {
	lines, err := storage.RepairReport(h.Dir.Path, h.Dir.FS)
	if err == nil && len(lines) == 0 {
		return
	}
	if restore.IsReport(lines) {
		h.reportRestore(lines)
		return
	}
	for _, line := range firstLines(lines, repairEvents) {
		h.Events.Warn(board.EventDisk, line)
	}
	h.repaired.lines = lines
	if err == nil {
		err = h.Board.Events.Save(true)
	}
	if err == nil {
		err = storage.RepairReported(h.Dir.Path, h.Dir.FS)
	}
	if err != nil {
		h.Log.Warn("the report of the repair could not be saved as events; the next start tries again", "err", err)
	}
}

// repaired holds the lines of a repair's report that are still problems.
type repaired struct {
	mu    sync.Mutex
	lines []string
	// restored is the same for the report of a restore.
	restored []string
}

// repairProblems returns what is left of a repair. The loss of a partition ends with its offsets, and every line ends
// when the damaged store is deleted. Lost users are a problem until a user is added, also in later runs.
func (h *Healer) repairProblems() (out []string) {
	if users := h.View.Picture().Policy().Users; len(users) == 1 && users[0].Name == repair.LockUser {
		out = append(out, repair.LockedText)
	}
	r := &h.repaired
	r.mu.Lock()
	defer r.mu.Unlock()
	if out = append(out, h.restoreProblems()...); len(r.lines) == 0 {
		return out
	}
	if _, err := h.Dir.FS.Stat(h.Dir.FS.PathJoin(h.Dir.Path, repair.AsideIn(r.lines[0]))); errors.Is(err, fs.ErrNotExist) {
		r.lines = nil
	}
	r.lines = slices.DeleteFunc(r.lines, func(line string) bool { return line == repair.LockedText || h.lossEnded(line) })
	return append(out, firstLines(r.lines, maxRepairProblems)...)
}

// lossEnded reports whether a line of the report names offsets that are deleted.
func (h *Healer) lossEnded(line string) bool {
	at, last, ok := repair.LossIn(line)
	if !ok || !h.View.CaughtUp() {
		return false
	}
	t := h.View.Picture().Topic(at.Topic)
	if t == nil || int(at.Partition) >= len(t.Partitions) {
		return true
	}
	base, _, next, ok := h.Store.Bounds(t.Partitions[at.Partition].Group)
	return ok && (base.LogStart > last || next <= last) // a shorter log is of a new topic with that name
}

func firstLines(lines []string, most int) []string {
	if len(lines) <= most {
		return lines
	}
	return append(lines[:most:most], fmt.Sprintf("%d more losses are listed in store/repaired.txt in the data directory", len(lines)-most))
}
