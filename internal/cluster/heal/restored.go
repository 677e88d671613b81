package heal

import (
	"slices"

	"edged/internal/data/restore"
	"edged/node/board"
	"edged/storage"
)

// reportRestore adds events for what edged restore has done. Each start repeats them until nothing is paused by it.
func (h *Healer) reportRestore(lines []string) {
	for _, line := range lines[:min(len(lines), repairEvents)] {
		h.Events.Info(board.EventStart, line)
	}
	h.repaired.restored = lines
}

// restoreProblems names the upstream topics and bridges that are paused since a restore. repaired.mu is held.
func (h *Healer) restoreProblems() []string {
	r := &h.repaired
	if len(r.restored) == 0 || !h.View.CaughtUp() {
		return nil
	}
	p := h.View.Picture()
	r.restored = slices.DeleteFunc(r.restored, func(line string) bool { return !restore.StillPaused(line, p) })
	if len(r.restored) > maxRepairProblems {
		return append(slices.Clone(r.restored[:maxRepairProblems]), "more are paused since the restore; see `edgectl upstream status`")
	}
	if len(r.restored) == 0 {
		if err := storage.RepairReported(h.Dir.Path, h.Dir.FS); err != nil {
			h.Log.Warn("the next start repeats the events of the restore", "err", err)
		}
	}
	return r.restored
}
