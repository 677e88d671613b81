package node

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

// reportRepair adds events for what edgectl repair has given up, at the first start after it.
func (n *Node) reportRepair() {
	lines, err := storage.RepairReport(n.cfg.DataDir, n.fs())
	if err == nil && len(lines) == 0 {
		return
	}
	if restore.IsReport(lines) {
		n.reportRestore(lines)
		return
	}
	for _, line := range firstLines(lines, repairEvents) {
		n.warnEvent(board.EventDisk, line)
	}
	n.health.repaired.lines = lines
	if err == nil {
		err = n.board.Events.Save(true)
	}
	if err == nil {
		err = storage.RepairReported(n.cfg.DataDir, n.fs())
	}
	if err != nil {
		n.log.Warn("the report of the repair could not be saved as events; the next start tries again", "err", err)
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
func (n *Node) repairProblems() (out []string) {
	if users := n.view.Picture().Policy().Users; len(users) == 1 && users[0].Name == repair.LockUser {
		out = append(out, repair.LockedText)
	}
	r := &n.health.repaired
	r.mu.Lock()
	defer r.mu.Unlock()
	if out = append(out, n.restoreProblems()...); len(r.lines) == 0 {
		return out
	}
	if _, err := n.fs().Stat(n.fs().PathJoin(n.cfg.DataDir, repair.AsideIn(r.lines[0]))); errors.Is(err, fs.ErrNotExist) {
		r.lines = nil
	}
	r.lines = slices.DeleteFunc(r.lines, func(line string) bool { return line == repair.LockedText || n.lossEnded(line) })
	return append(out, firstLines(r.lines, maxRepairProblems)...)
}

// lossEnded reports whether a line of the report names offsets that are deleted.
func (n *Node) lossEnded(line string) bool {
	at, last, ok := repair.LossIn(line)
	if !ok || !n.view.CaughtUp() {
		return false
	}
	t := n.view.Picture().Topic(at.Topic)
	if t == nil || int(at.Partition) >= len(t.Partitions) {
		return true
	}
	base, _, next, ok := n.store.Bounds(t.Partitions[at.Partition].Group)
	return ok && (base.LogStart > last || next <= last) // a shorter log is of a new topic with that name
}

func firstLines(lines []string, most int) []string {
	if len(lines) <= most {
		return lines
	}
	return append(lines[:most:most], fmt.Sprintf("%d more losses are listed in store/repaired.txt in the data directory", len(lines)-most))
}
