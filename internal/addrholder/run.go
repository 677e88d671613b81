package addrholder

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"edged/internal/base/sharedaddr"
)

const (
	// reportTimeout is how long a node may be silent before it loses the address, as when it is frozen.
	reportTimeout = 2 * time.Second
	// retryPause separates two tries to reach the node, or to find the network.
	retryPause = 500 * time.Millisecond
	// exitTime is how long the kernel may take to close the sockets of a killed node. A reset can only leave from an
	// address that the machine still has, and a client without that reset waits for its timeout.
	exitTime = 200 * time.Millisecond
	// stopTimeout is how long keepalived may take to give up the address.
	stopTimeout = 5 * time.Second
)

// Config says what a holder holds.
type Config struct {
	Addr   netip.Addr
	Socket string    // It is the path of the node's Unix socket.
	Log    io.Writer // It gets the lines of the holder and of keepalived.
}

// holder is the state of Run.
type holder struct {
	Config
	network net.Interface
	files   files
	decider decider
	rank    rank
}

// Run takes part in holding the address until ctx ends, and then gives the address up. It waits for the network and
// for the node. It returns an error if keepalived ends by itself.
func Run(ctx context.Context, cfg Config) error {
	program, err := Program()
	if err != nil {
		return err
	}
	h := &holder{Config: cfg, rank: rankNone}
	if err := h.awaitNetwork(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	dir, err := os.MkdirTemp(os.Getenv("RUNTIME_DIRECTORY"), "edged-address")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // What stays is a few bytes of temporary files.
	h.files = files(dir)
	args, err := h.files.prepare(h.network.Name, h.Addr)
	if err != nil {
		return err
	}

	// keepalived outlives ctx, so that the node's clients can leave the address first.
	running, stopKeepalived := context.WithCancel(context.Background())
	defer stopKeepalived()
	cmd := exec.CommandContext(running, program, args...)
	cmd.Stdout = h.Log
	cmd.Stderr = h.Log
	cmd.SysProcAttr = endsWithParent()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stopTimeout
	if err := cmd.Start(); err != nil {
		return err
	}
	following, stopFollowing := context.WithCancel(ctx)
	defer stopFollowing()
	ended := make(chan error, 1)
	go func() {
		ended <- cmd.Wait()
		stopFollowing()
	}()

	err = h.followNode(following)
	stopKeepalived()
	exit := <-ended
	if err == nil && ctx.Err() == nil {
		return fmt.Errorf("keepalived has ended (%v); its lines above say why", exit)
	}
	return err
}

func (h *holder) awaitNetwork(ctx context.Context) (err error) {
	for isFirst := true; ; isFirst = false {
		h.network, err = Interface(h.Addr)
		if !errors.Is(err, ErrNoNetwork) {
			return err
		}
		if isFirst {
			_, _ = fmt.Fprintf(h.Log, "%v; waiting for that network\n", err)
		}
		if !pause(ctx) {
			return nil
		}
	}
}

// pause waits for retryPause, and reports false if ctx ends first.
func pause(ctx context.Context) bool {
	select {
	case <-time.After(retryPause):
		return true
	case <-ctx.Done():
		return false
	}
}

// followNode obeys the node's reports, one lease after the other, until ctx ends.
func (h *holder) followNode(ctx context.Context) error {
	isLogged := false
	for {
		reported, why := h.lease(ctx)
		if reported && !errors.Is(why, os.ErrDeadlineExceeded) {
			time.Sleep(exitTime)
		}
		if err := h.obey(sharedaddr.Report{State: sharedaddr.Unfit}); err != nil {
			return err
		}
		if (reported || !isLogged) && ctx.Err() == nil {
			_, _ = fmt.Fprintf(h.Log, "the node does not report, so this machine does not hold %s: %v\n", h.Addr, why)
			isLogged = true
		}
		if !pause(ctx) {
			return nil
		}
	}
}

// lease obeys the reports of one connection. It returns whether there was any, and why the connection has ended.
func (h *holder) lease(ctx context.Context) (reported bool, _ error) {
	nc, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: h.Socket, Net: "unix"})
	if err != nil {
		return false, err
	}
	defer func() { _ = nc.Close() }() // The node sees the end in any case.
	if err := sharedaddr.Request(nc, h.Addr); err != nil {
		return false, err
	}
	defer context.AfterFunc(ctx, func() { _ = nc.CloseWrite() })() // After a failure the timeout ends the lease.

	lines := bufio.NewScanner(nc)
	for nc.SetReadDeadline(time.Now().Add(reportTimeout)) == nil && lines.Scan() {
		var report sharedaddr.Report
		if err := json.Unmarshal(lines.Bytes(), &report); err != nil {
			return reported, err
		}
		if err := h.obey(report); err != nil {
			return reported, err
		}
		reported = true
	}
	if err := lines.Err(); err != nil {
		return reported, err
	}
	return reported, errors.New("it has closed the connection")
}

func (h *holder) obey(report sharedaddr.Report) error {
	orders := h.decider.step(time.Now(), report)
	if orders.rank != h.rank {
		if err := h.files.setRank(orders.rank); err != nil {
			return err
		}
		h.rank = orders.rank
	}
	isShared := func(own netip.Prefix) bool { return own.Addr() == h.Addr }
	if orders.announce && slices.ContainsFunc(prefixesOf(h.network), isShared) {
		_ = announce(h.network, h.Addr) // It fails while the link is down, and is repeated.
	}
	return nil
}
