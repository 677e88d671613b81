package wiring

import (
	"errors"
	"syscall"

	"edged/node/board"
	"edged/record"
	"edged/storage"
)

// startRoom is how many bytes a start may write before the store is open.
const startRoom = 1 << 20

// isLackOfSpace reports whether an error comes from a full disk, which says nothing about the health of that disk.
func isLackOfSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, record.ErrDiskFull)
}

// onStorage handles a report of the store about the disk. It must not block or call the store.
func (n *Node) onStorage(e storage.Event) {
	text := e.Text
	if e.Err != nil {
		text += ": " + inLine(e.Err)
	}
	switch e.Kind {
	case storage.EventFatal:
		n.eventLog().Nameless().Warn(board.EventDisk, text)
		if e.Err != nil && !isLackOfSpace(e.Err) {
			n.board.Disk.WriteFailed(inLine(e.Err))
		}
		n.fail(e.Err)
		n.shutdown.freeze.Do(func() { close(n.shutdown.frozen) })
	case storage.EventSlowDisk:
		if e.Took == 0 {
			n.board.Disk.SyncSlow()
		} else {
			n.board.Disk.SyncDone()
		}
		n.warnEvent(board.EventSlow, text)
	case storage.EventDiskFull:
		n.board.Disk.ReportFull(true, func() { n.eventLog().Nameless().Warn(board.EventDisk, text) })
		n.janitor.wake()
	case storage.EventWriteError:
		if n.board.Disk.WriteFailed(inLine(e.Err)) {
			n.eventLog().Nameless().Warn(board.EventDisk, text)
		}
	case storage.EventCorruption:
		n.reportCorruption(e)
		n.wake() // reconcile replaces damaged replicas
	default:
		n.log.Warn("storage: " + text)
	}
}
