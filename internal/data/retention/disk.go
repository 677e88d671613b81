package retention

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"edged/internal/progress"
	"edged/node/board"
)

// MinFree is how many bytes of the disk stay free. They are for writes in flight, for tables that are written before
// their write-ahead logs are deleted, and for the writes that free space.
const MinFree = 16 << 20

// TightFree is how many bytes stay free even for records that remote leaders sent before they learned of the shortage.
const TightFree = 4 << 20

// lastFree is how many bytes stay free even while a compacted segment is written.
const lastFree = 1 << 20

// FullText says why no records are taken while the disk is full.
func (m *Manager) FullText() string {
	text := fmt.Sprintf("the disk has less than %d MiB free: no records are taken", MinFree>>20)
	if need := m.compactor.room(); need >= 1<<20 {
		text += fmt.Sprintf("; the compaction of a topic needs %d MiB more, to rewrite its newest records", need>>20)
	}
	return text
}

// Room reports whether the disk has room for more records. A running pass of the compactor may borrow from MinFree,
// because it returns that space when it ends.
func (m *Manager) Room() bool {
	c := m.compactor
	ok := m.store.Room(max(MinFree-c.written.Load(), TightFree+lastFree))
	if m.board.Disk.SetFull(!ok) {
		if ok {
			const text = "the disk has room again: records are taken"
			m.board.Events.Add(board.EventDisk, text)
			m.log.Info(text)
		} else {
			text := m.FullText() + "; leadership goes to others that have room"
			m.board.Events.Add(board.EventDisk, text)
			m.log.Warn(text)
		}
	}
	filling := ok && m.pace.due(m.freeSpace()-MinFree)
	if cramped := c.measure(); filling || (!ok || cramped) && !m.shortages.sharing.Load() {
		m.node.WakeJanitor()
	}
	return ok
}

// reclaiming is the state of freeing disk space.
type reclaiming struct {
	sync.Mutex
	err   error // of the last Reclaim
	freed bool  // since the last call of SpaceBlocked
}

// Reclaim returns the space of deleted records to the file system.
func (m *Manager) Reclaim() (freed int64) {
	freed, err := m.store.Reclaim()
	if freed > 0 {
		m.log.Info("space given back", "bytes", freed)
	}
	s := &m.reclaiming
	s.Lock()
	defer s.Unlock()
	if err != nil && s.err == nil && m.ctx.Err() == nil {
		m.log.Warn("space could not be given back; it is tried again", "err", err)
	}
	s.err, s.freed = err, s.freed || freed > 0
	return freed
}

// reclaimNow calls Reclaim and waits up to FullInterval until the space is free: the engine removes its files in the
// background.
func (m *Manager) reclaimNow() {
	before := m.freeSpace()
	freed := m.Reclaim()
	for began := time.Now(); m.freeSpace() < before+freed/2 && time.Since(began) < FullInterval; {
		if m.sleep(retryPause/5) != nil {
			return
		}
	}
}

var errNothingToFree = errors.New("the disk is full, and none of its records may be deleted yet")

// SpaceBlocked returns why the node could free no space since the last call, if it has to.
func (m *Manager) SpaceBlocked() []progress.Blocked {
	const task = "freeing disk space"
	s := &m.reclaiming
	s.Lock()
	defer s.Unlock()
	freed := s.freed
	s.freed = false
	switch {
	case s.err != nil:
		return []progress.Blocked{{Task: task, Err: s.err, Advice: checkDisk}}
	case m.board.Disk.Full() && !freed:
		return []progress.Blocked{{Task: task, Err: errNothingToFree,
			Advice: "free space, lower the retention of a topic, or set retention-percent"}}
	}
	return nil
}

// ReserveSize returns the size of the reserve file for a disk of total bytes. The file helps when other programs fill
// the disk at once.
func ReserveSize(total int64) int64 { return min(8<<20, total/16) }
