package wiring

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"edged/internal/finding/subject"
	"edged/internal/progress"
	"edged/node/board"
	"edged/node/datadir"
	"edged/node/repair/resync"
	"edged/node/retention"
	"edged/node/security/pairer"
	"edged/storage"
)

// reopenEvery is the pause between two tries whether the disk takes writes again.
const reopenEvery = 5 * time.Second

// freezeDelay is how long a store may take after a failed write to report that it has stopped writing.
const freezeDelay = time.Second

// identityFile is a file that every data directory has.
const identityFile = "identity"

// ReopenError is the result of Run when the store had stopped writing, because the disk failed or reported late that it
// is full, and the disk takes writes again. The process should make a new Node. Acknowledged records are on the disk. Of
// later ones the store keeps what it finds there, and writes it once more.
//
// It is also the result after edgectl join: the new Node sets the data aside, and joins the other cluster. And it is
// the result if the disk is an old image: the new Node catches up.
type ReopenError struct{ Cause error }

func (e *ReopenError) Error() string {
	if errors.Is(e.Cause, pairer.ErrJoining) {
		return e.Cause.Error() + " at its next start"
	}
	if errors.Is(e.Cause, resync.ErrRestart) {
		return e.Cause.Error()
	}
	return "the disk takes writes again; the node restarts after: " + e.Cause.Error()
}

func (e *ReopenError) Unwrap() error { return e.Cause }

// runReopen stops a node whose store has stopped writing as soon as the disk takes writes again, or is gone.
func (n *Node) runReopen(ctx context.Context) {
	select {
	case <-n.shutdown.frozen:
	case <-ctx.Done():
		return
	}
	loop := n.progress.Loop(progress.Disk, "the restart of the store", "free space, or check the disk: dmesg")
	loop.About(subject.None())
	defer loop.Progress()
	for {
		if !progress.Sleep(ctx, reopenEvery) {
			return
		}
		err := n.tryDisk()
		if err == nil {
			n.shutdown.reopen.Store(true)
			n.eventLog().Nameless().Info(board.EventDisk, "the disk takes writes again: the node restarts")
			n.cancel()
			return
		}
		if gone := n.diskGone(); gone != nil {
			n.log.Error("the disk of the data directory is gone: the process ends, so that a new one can find it again",
				"err", inLine(gone))
			n.cancel()
			return
		}
		loop.Blocked(err)
	}
}

// stopAfterLastingFailure stops a node that has failed in a way that runReopen does not mend, so that Run returns the
// cause. The node first gets the time that a halted node needs to inform the others.
func (n *Node) stopAfterLastingFailure(ctx context.Context) {
	select {
	case <-n.shutdown.hasFailed:
	case <-ctx.Done():
		return
	}
	select {
	case <-time.After(haltDelay + freezeDelay):
		n.cancel()
	case <-n.shutdown.frozen:
	case <-ctx.Done():
	}
}

// tryDisk writes and syncs a file, if there is enough room for a node.
func (n *Node) tryDisk() error {
	if free, _, err := n.store.FreeSpace(); err != nil {
		return err
	} else if free < retention.MinFree {
		return fmt.Errorf("%d MiB are free, %d are needed", free>>20, retention.MinFree>>20)
	}
	return storage.Probe(n.cfg.DataDir, n.fs())
}

// diskGone returns an error if the process should end because its disk has left the machine.
func (n *Node) diskGone() error {
	if !n.opts.EndWithoutDisk || n.stateDir() == "" {
		return nil
	}
	return datadir.DiskGone(filepath.Join(n.stateDir(), identityFile))
}
