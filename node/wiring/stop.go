package wiring

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"edged/node/board"
	"edged/node/membership/join"
	"edged/node/membership/placement"
	"edged/node/metadata"
	"edged/node/repair/resync"
	"edged/node/security/pairer"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// shutdownTimeout bounds each step of a graceful stop.
const shutdownTimeout = placement.StopTimeout

// shutdownState is the state of a node that stops or has failed.
type shutdownState struct {
	stopping  atomic.Bool           // it refuses new requests
	failed    atomic.Pointer[error] // why it can no longer write
	hasFailed chan struct{}         // closed when failed is set
	frozen    chan struct{}         // closed when the store has stopped writing
	freeze    sync.Once             // closes frozen
	reopen    atomic.Bool           // the disk takes writes again, so the process should make a new Node
}

// stop undoes the start in the opposite order: give up the shared address, hand over, leave, answer the requests in
// hand, close.
func (n *Node) stop() error {
	n.admission.Stop()
	n.reach.EndLeases() // while the whole node still works for the requests there
	n.opts.Status("handing leadership over")
	n.placement.AwaitPartner(n.ctx)
	n.bridges.Close() // while this node still takes their last checkpoints
	n.shutdown.stopping.Store(true)
	n.mqtt.close() // while the cluster can still store sessions and wills
	if n.failure() != nil {
		_ = n.peers.Close() // a node that must not go on, such as a clone, must not vote while it stops
	} else if h := n.view.Host(); h != nil {
		n.handOver(h)
		n.placement.LeaveToPartner(n.ctx, h)
	}
	// While gossip informs the others, this node still redirects clients to the new leaders.
	n.opts.Status("leaving")
	_ = n.gossip.Leave(time.Second) // Without this notice, the others find out by the silence.
	n.opts.Status("stopping")
	if n.failure() == nil { // A failed node has closed its links, so no answer would come.
		n.drainClients()
	}
	n.cancel()
	failed := n.failure()
	n.uplink.Close()
	n.store.EndWaits() // the log writer may be waiting for disk space, and Close waits for the log writer
	_ = n.ports.http.Close()
	_ = n.ports.accept.Close()
	n.closeLocal()
	_ = n.ports.wire.Close()
	n.closeKafka()
	n.closeRouter()
	_ = n.gossip.Close()
	_ = n.peers.Close()
	n.wg.Wait()
	if h := n.view.Host(); h != nil {
		h.CheckpointAll()
		_ = h.Close()
	}
	if err := n.stopError(n.split.Settle(context.Background())); err != nil {
		failed = err
	}
	n.audit.Summarize(true)
	n.board.Events.Add(board.EventStop, "stopped")
	err := n.closeData()
	if n.pairer.Joining() {
		return &ReopenError{errors.Join(pairer.ErrJoining, err)}
	}
	diskIsBack := failed != nil && n.shutdown.reopen.Load()
	if diskIsBack || errors.Is(failed, resync.ErrRestart) {
		return &ReopenError{failed}
	}
	if failed != nil {
		return failed
	}
	if err == nil {
		err = n.markClean()
	} else if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, record.ErrDiskFull) {
		return err
	}
	if err != nil {
		n.log.Warn("stopped, but that could not be written down; "+
			"the next start takes this for a stop that was cut off, and recovers", "err", inLine(err))
	}
	return nil
}

// closeData closes the store, and saves the small state files at the same time. Each file costs two syncs.
//
// A power cut may leave any of the files old and the others new, and the next start accepts each such mix:
//
//   - Each file is replaced atomically under its own name, and has its own owner, which loads it without the others.
//   - A running node saves each file on its own schedule, so a power cut at any other time leaves such a mix too.
//   - No file needs the store's last sync. Every acknowledged record was synced before, or belongs to a relaxed topic.
//
// The mark of a clean stop does vouch for the store's last sync, so that mark follows closeData.
func (n *Node) closeData() error {
	n.lastStoreMetrics.Store(new(n.store.Metrics()))
	var saves sync.WaitGroup
	defer saves.Wait()
	// An error of a save costs no records, and a node that stops cannot retry.
	logFailure := func(err error) {
		if err != nil {
			n.log.Warn("a file was not saved at the stop; that costs no records", "err", inLine(err))
		}
	}
	saves.Go(func() { logFailure(n.retention.SaveArrivals(true)) })
	saves.Go(func() { logFailure(n.retention.SaveTombstones()) })
	saves.Go(func() { logFailure(n.board.Clock.Save(true)) })
	saves.Go(func() { logFailure(n.board.Wear.Save(true)) })
	saves.Go(func() { logFailure(n.board.Disk.SaveFailedWrites(true)) })
	saves.Go(func() { logFailure(n.stamps.Close()) })
	saves.Go(func() { logFailure(n.ports.devices.Save()) })
	saves.Go(func() {
		// The ledger announces its last losses as events, so it comes first.
		logFailure(n.progress.Losses().Save(true))
		logFailure(n.board.Events.Save(true))
	})
	return n.store.Close()
}

// markClean records that this run ended in good order. On a full disk it uses the room of the reserve file.
//
// A run that has not recovered from the power cut before it records nothing, so that the next start does that.
func (n *Node) markClean() error {
	h := n.view.Host()
	isInDoubt := h != nil && h.InDoubt()
	hasNotLooked := h == nil && strings.HasPrefix(n.ident.Get().State, stateRunning)
	if isInDoubt || hasNotLooked {
		return nil
	}
	storage.GiveUpReserve(n.cfg.DataDir, n.fs(), startRoom)
	return n.ident.Update(func(id *storage.Identity) { id.State = stateClean })
}

// handOver hands over all leadership, and waits for that, but not longer than shutdownTimeout.
func (n *Node) handOver(h *partition.Host) {
	h.Resign()
	deadline := time.NewTimer(shutdownTimeout)
	defer deadline.Stop()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		movable := 0
		h.Inspect(func(c *partition.Core) { movable = c.Transferring() })
		if movable == 0 {
			return
		}
		select {
		case <-tick.C:
		case <-deadline.C:
			n.log.Warn("stopping although not all leadership was handed over", "groups", movable)
			return
		}
	}
}

// fail records why the node can no longer write. The node is not ready from then on; reads go on.
func (n *Node) fail(err error) {
	if err == nil {
		err = errors.New("unknown fault")
	}
	if n.shutdown.failed.CompareAndSwap(nil, &err) {
		close(n.shutdown.hasFailed)
		kind := board.EventDisk
		if join.IsTwin(err) || errors.Is(err, metadata.ErrNodeIDTaken) || errors.Is(err, metadata.ErrNodeBanned) {
			kind = board.EventMembership
		}
		n.board.Events.Add(kind, "this node can no longer take part: "+err.Error())
		if errors.Is(err, metadata.ErrNodeBanned) { // The owner has ordered this end.
			n.log.Warn("this node can no longer take part: " + err.Error())
		} else {
			n.log.Error("this node can no longer take part: it writes nothing more; others take over", "err", err)
		}
		n.opts.Status("failed: " + err.Error())
	}
}

func (n *Node) failure() error {
	if p := n.shutdown.failed.Load(); p != nil {
		return *p
	}
	return nil
}
