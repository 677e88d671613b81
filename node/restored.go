package node

import (
	"slices"

	"edged/internal/restore"
	"edged/node/board"
	"edged/storage"
)

// reportRestore adds events for what edged restore has done. Each start repeats them until nothing is paused by it.
func (n *Node) reportRestore(lines []string) {
	for _, line := range lines[:min(len(lines), repairEvents)] {
		n.infoEvent(board.EventStart, line)
	}
	n.health.repaired.restored = lines
}

// restoreProblems names the upstream topics and bridges that are paused since a restore. repaired.mu is held.
func (n *Node) restoreProblems() []string {
	r := &n.health.repaired
	if len(r.restored) == 0 || !n.view.CaughtUp() {
		return nil
	}
	p := n.view.Picture()
	r.restored = slices.DeleteFunc(r.restored, func(line string) bool { return !restore.StillPaused(line, p) })
	if len(r.restored) > maxRepairProblems {
		return append(slices.Clone(r.restored[:maxRepairProblems]), "more are paused since the restore; see `edgectl upstream status`")
	}
	if len(r.restored) == 0 {
		if err := storage.RepairReported(n.cfg.DataDir, n.fs()); err != nil {
			n.log.Warn("the next start repeats the events of the restore", "err", err)
		}
	}
	return r.restored
}
