package heal

import (
	"edged/node/board"
	"edged/storage"
)

// reportRestore adds events for what edged restore has done. Each start repeats them until nothing is paused by it.
func (h *Healer) reportRestore(lines []string) {
	for _, line := range lines[:min(len(lines), repairEvents)] {
		h.Events.Info(board.EventStart, line)
	}
}

// restoreProblems names the upstream topics and bridges that are paused since a restore. repaired.mu is held.
func (h *Healer) restoreProblems() []string {
	r := &h.repaired
	if r.restored == nil || !h.View.CaughtUp() {
		return nil
	}
	lines := r.restored.StillPaused(h.View.Picture())
	if len(lines) > maxRepairProblems {
		return append(lines[:maxRepairProblems], "more are paused since the restore; see `edgectl upstream status`")
	}
	if len(lines) == 0 {
		r.restored = nil
		if err := storage.RepairReported(h.Dir.Path, h.Dir.FS); err != nil {
			h.Log.Warn("the next start repeats the events of the restore", "err", err)
		}
	}
	return lines
}
