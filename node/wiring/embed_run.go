package wiring

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"edged/internal/network/bind"
	"edged/internal/progress"
	"edged/node/config"
	"edged/node/repair/resync"
	"edged/record"
)

const (
	// openRetryPause is the pause between two tries to open the next node.
	openRetryPause = 2 * time.Second
	// openRetryTimeout is how long those tries may fail for another cause than the disk, such as a port that is taken.
	openRetryTimeout = 30 * time.Second
)

// Runner runs the nodes of one Embedded, one after the other, with the same data and ports.
//
// Goroutines: run, and what Prepare leaves for later. close ends them.
type Runner struct {
	cfg       Config   // It has the real port of gossip.
	keptPorts []uint16 // It has the other real ports.
	log       *slog.Logger

	current    atomic.Pointer[Node] // It is nil between two nodes.
	hasStarted atomic.Bool          // The first start is over, so a fault of the disk is waited out.

	ctx    context.Context // It ends with close, or after a lasting failure.
	cancel context.CancelFunc
	wg     sync.WaitGroup
	done   chan struct{} // It is closed when err is set.
	err    error
}

// embeddedVersion is Options.Version of an embedded node.
const embeddedVersion = "embedded"

// EmbeddedConfig returns the default settings of an embedded node.
func EmbeddedConfig(dir string) Config {
	const free = "127.0.0.1:0"
	cfg := config.Default()
	cfg.DataDir, cfg.NodeName = dir, "embedded"
	cfg.Cluster = "embedded" // another cluster may still dial a port that one of its nodes had
	cfg.NativeAddr, cfg.GossipAddr, cfg.KafkaAddr, cfg.HTTPAddr, cfg.MQTTAddr = free, free, free, free, free
	cfg.OpenTo = []string{config.OpenToLAN} // Other machines reach only a port that the program has moved off loopback.
	cfg.MemoryLimit = "256MiB"              // it sizes the queues and caches, alike on every machine
	return cfg
}

// StartRunner makes a node from cfg, and runs it and its successors.
func StartRunner(cfg Config, log *slog.Logger, start FirstStart) (*Runner, Addrs, error) {
	first, err := New(cfg, Options{
		Logger: log, Version: embeddedVersion, Reopen: true,
		embedded: true, expectsAdmin: start.User != "" && !cfg.ExpectsPeers(),
	})
	if err != nil {
		return nil, Addrs{}, withEmbedAdvice(err)
	}
	addrs := first.Addrs()
	r := &Runner{cfg: cfg, log: first.log, done: make(chan struct{})}
	host, _, _ := net.SplitHostPort(cfg.GossipAddr) // Gossip has accepted both addresses.
	_, port, _ := net.SplitHostPort(first.gossip.Addr())
	r.cfg.GossipAddr = net.JoinHostPort(host, port)
	for _, ln := range first.watched {
		r.keptPorts = append(r.keptPorts, bind.PortOf(ln.Addr()))
	}
	r.current.Store(first)
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.wg.Go(r.run)
	return r, addrs, nil
}

// Done returns a channel that is closed when the last node has stopped.
func (r *Runner) Done() <-chan struct{} { return r.done }

// Err returns the failure of the last node. It is nil until Done is closed.
func (r *Runner) Err() error {
	select {
	case <-r.done:
		return r.err
	default:
		return nil
	}
}

func (r *Runner) run() {
	defer close(r.done)
	defer r.cancel()
	err := RunAndReopen(r.ctx, r.runNode, r.goesOn)
	isClosed := r.ctx.Err() != nil
	if isClosed && errors.As(err, new(*ReopenError)) {
		return // The fault had passed.
	}
	if !isClosed {
		r.log.Error("the embedded node has stopped, and does not reopen", "err", err)
	}
	r.err = err
}

// Close stops the node, and returns its failure.
func (r *Runner) Close() error {
	r.cancel()
	r.wg.Wait()
	return r.err
}

// runNode runs the first node, or opens and runs the next node.
func (r *Runner) runNode(ctx context.Context) error {
	if r.current.Load() == nil {
		if err := r.openWithRetries(ctx); err != nil {
			return err
		}
	}
	defer r.current.Store(nil)
	return r.current.Load().Run(ctx)
}

// goesOn reports whether another node follows a node that has ended with err.
func (r *Runner) goesOn(err error) bool {
	if !r.hasStarted.Load() {
		return errors.Is(err, resync.ErrRestart)
	}
	return errors.As(err, new(*ReopenError)) || isDiskFault(err)
}

// openWithRetries opens the next node. After the first start, it waits for the disk as long as that takes.
func (r *Runner) openWithRetries(ctx context.Context) error {
	deadline := time.Now().Add(openRetryTimeout)
	for {
		err := r.open()
		switch {
		case err == nil:
			return nil
		case r.goesOn(err):
			deadline = time.Now().Add(openRetryTimeout)
		case isBeyondRestart(err), time.Now().After(deadline):
			return err
		}
		r.log.Warn("the node cannot reopen yet, and tries again", "err", inLine(err))
		if !progress.Sleep(ctx, openRetryPause) {
			return err
		}
	}
}

func (r *Runner) open() error {
	// Where a disk was unmounted, New would make an empty node without users.
	if _, err := os.Stat(filepath.Join(r.cfg.DataDir, identityFile)); err != nil {
		return fmt.Errorf("the data of the node is missing: %w", err)
	}
	n, err := New(r.cfg, Options{
		Logger: r.log, Version: embeddedVersion, Reopen: true, embedded: true, keptPorts: r.keptPorts,
	})
	if err != nil {
		return withEmbedAdvice(err)
	}
	r.current.Store(n)
	return nil
}

// diskFaults are the errors of a disk that may take writes again.
var diskFaults = []error{syscall.EIO, syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, record.ErrDiskFull}

func isDiskFault(err error) bool {
	isCause := func(fault error) bool { return errors.Is(err, fault) }
	return !isBeyondRestart(err) && slices.ContainsFunc(diskFaults, isCause)
}

func isBeyondRestart(err error) bool { return errors.As(err, new(*config.Error)) }

// withEmbedAdvice replaces the advice of New about a port, which names flags and variables.
func withEmbedAdvice(err error) error {
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "listen" && op.Net != "unix" {
		return fmt.Errorf("%w; choose another address in EmbedOptions.Configure, port 0 takes a free one", op)
	}
	return err
}
