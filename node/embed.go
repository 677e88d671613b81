package node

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
	"time"

	"edged/client"
	"edged/internal/access/pairer"
	"edged/internal/access/pairing"
	"edged/internal/env"
	"edged/node/config"
	"edged/record"
)

// EmbedOptions changes what Embed starts. The zero value works.
type EmbedOptions struct {
	// Dir keeps the data from one start to the next. If it is empty, the data is in a temporary directory that Close
	// removes.
	Dir string
	// Logger gets the node's log; nil drops it.
	Logger *slog.Logger
	// Configure may change the settings, such as MQTTAddr for a fixed port.
	Configure func(*Config)
}

// Embedded is a node that runs inside another program. One goroutine runs it, until Close.
type Embedded struct {
	// Addrs has the addresses, as HOST:PORT, in its fields Kafka, MQTT, HTTP and Native.
	Addrs
	// Client is a client of the node that does not sign in. Close closes it.
	Client *client.Client

	temporary string // the directory that Close removes
	stop      context.CancelFunc
	stopped   chan struct{} // closed when Run has returned err
	err       error
	closing   sync.Once
}

// readyPoll is how often Embed checks a node that starts.
const readyPoll = 5 * time.Millisecond

// Embed starts a cluster of one node on free loopback ports, and returns when it is ready. ctx bounds only the start.
// The caller must call Close.
//
// The node reads no settings from files or variables, looks for no other node, and leaves the signals, the default logger
// and the memory limit of the process alone. Several may run at once. docs/reference/embed.md has an example.
func Embed(ctx context.Context, opts EmbedOptions) (_ *Embedded, err error) {
	e := &Embedded{}
	defer func() {
		if err != nil {
			err = errors.Join(err, e.Close())
		}
	}()
	cfg := embeddedConfig(opts.Dir)
	if opts.Configure != nil {
		opts.Configure(&cfg)
	}
	if cfg.DataDir == "" {
		if e.temporary, err = os.MkdirTemp("", "edged-"); err != nil {
			return nil, fmt.Errorf("cannot make a temporary directory: %w; correct TMPDIR, or set EmbedOptions.Dir", err)
		}
		cfg.DataDir = e.temporary
	}
	if cfg.DataDir, err = filepath.Abs(cfg.DataDir); err != nil { // the program may change its working directory
		return nil, err
	}
	if err := errors.Join(ctx.Err(), cfg.Validate(), checkAlone(cfg)); err != nil {
		return nil, err
	}
	n, err := New(cfg, Options{Logger: opts.Logger, Version: "embedded"})
	if op := new(net.OpError); errors.As(err, &op) && op.Op == "listen" && op.Net != "unix" { // New's advice names flags and variables
		return nil, fmt.Errorf("%w; choose another address in EmbedOptions.Configure, port 0 takes a free one", op)
	}
	if err != nil {
		return nil, err
	}
	running, stop := context.WithCancel(context.Background())
	e.Addrs, e.stop, e.stopped = n.Addrs(), stop, make(chan struct{})
	go func() {
		defer close(e.stopped)
		e.err = n.Run(running)
	}()
	if err := e.awaitReady(ctx, n); err != nil {
		return nil, err
	}
	if e.Client, err = client.New(client.Config{Nodes: []string{e.Native}}); err != nil {
		return nil, err
	}
	return e, nil
}

func embeddedConfig(dir string) Config {
	const free = "127.0.0.1:0"
	cfg := config.Default()
	cfg.DataDir, cfg.NodeName = dir, "embedded"
	cfg.Cluster = "embedded" // another cluster may still dial a port that one of its nodes had
	cfg.NativeAddr, cfg.GossipAddr, cfg.KafkaAddr, cfg.HTTPAddr, cfg.MQTTAddr = free, free, free, free, free
	cfg.MemoryLimit = "256MiB" // it sizes the queues and caches, alike on every machine
	return cfg
}

// checkAlone refuses the data of a cluster's member, which would dial the others, unless the settings ask for that.
func checkAlone(cfg Config) error {
	members, _ := pairer.ReadMembers(env.OnDisk(cfg.DataDir)) // New reports a directory that cannot be read
	paired, _, _ := pairing.Read(env.OnDisk(cfg.DataDir))
	others := slices.Concat(members, paired.Settings["join"])
	if len(others) == 0 || cfg.ExpectsPeers() {
		return nil
	}
	return fmt.Errorf("%s belongs to a cluster with other nodes, such as %.80q; an embedded node needs a directory of its own",
		cfg.DataDir, others[0])
}

func (e *Embedded) awaitReady(ctx context.Context, n *Node) error {
	tick := time.NewTicker(readyPoll)
	defer tick.Stop()
	for {
		why := n.stillStarting()
		if failed := n.failure(); failed != nil || why == nil {
			return failed
		}
		select {
		case <-tick.C:
		case <-e.stopped:
			return errors.New("the node stopped while it started") // Close has the cause
		case <-ctx.Done():
			return fmt.Errorf("the node is not ready (%s): %w", inLine(why), ctx.Err())
		}
	}
}

// stillStarting returns what a client's first request could fail for. A full disk is not that: it does not pass by waiting,
// and the node serves reads.
func (n *Node) stillStarting() error {
	if err := n.unready(); err != nil && !errors.Is(err, record.ErrDiskFull) {
		return err
	}
	if !n.view.CaughtUp() || n.whyUnknown() != nil {
		return errors.New("the metadata has the ports of its last start")
	}
	return n.features.Pending()
}

// Close closes Client, stops the node, waits for its goroutines and removes a temporary directory. It returns the cause
// if the node had failed. It may be called again.
func (e *Embedded) Close() error {
	e.closing.Do(func() {
		if e.Client != nil {
			_ = e.Client.Close() // it returns nil
		}
		if e.stop != nil {
			e.stop()
			<-e.stopped
		}
		if e.temporary != "" {
			e.err = errors.Join(e.err, os.RemoveAll(e.temporary))
		}
	})
	return e.err
}
