package addrholder

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"syscall"
	"time"
)

const (
	// retryPause separates two tries to reach the node, or to find the network.
	retryPause = 500 * time.Millisecond
	// stopTimeout is how long keepalived may take to give up the address.
	stopTimeout = 5 * time.Second
)

// Config says what a holder holds.
type Config struct {
	Addr   netip.Addr
	Socket string    // It is the path of the node's Unix socket.
	Log    io.Writer // It gets the lines of the holder and of keepalived.
	// RouterID is the VRRP router id, which must be the same on all nodes. 0 stands for DefaultRouterID.
	RouterID uint8
	// Admit is called before each lease, and returns an error if the node at Socket must stay out. nil admits any node.
	Admit func(context.Context) error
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
	args, err := h.files.prepare(h.network.Name, h.Addr, cmp.Or(h.RouterID, DefaultRouterID(h.Addr)))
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
