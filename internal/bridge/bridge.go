// Package bridge connects the MQTT topics of a cluster with those of another broker, with QoS 1 in both directions.
//
// The log is the queue of outgoing messages, and the session at the remote broker is the queue of incoming ones.
//
// The type machine decides, without a clock or I/O: machine.go has the connection, outbox.go and inbox.go the directions,
// refusal.go the messages that are set aside, backlog.go those that wait in the log.
// run.go and local.go carry out its effects.
package bridge

import (
	"context"
	"errors"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"crypto/tls"
	"edged/internal/progress"
	"edged/record"
)

// Config connects a bridge with its node.
type Config struct {
	// Spec needs a ClientID here.
	Spec Spec
	Site Site
	// Dial connects with an address, through the proxy if there is one, and has a timeout. The bridge adds TLS and the rate.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// TLS returns the configuration for one connection. It is called only with Spec.TLS.
	TLS func() (*tls.Config, error)
	// Since is when the node started. A new bridge sends the records from then on, and the older retained values.
	Since time.Time
	// MaxPacket is the largest packet that comes in, in bytes. A larger message is dropped, and an event says so.
	MaxPacket int
	// Event records an event for the operator. ok marks a recovery.
	Event func(text string, ok bool)
	// Progress may be nil.
	Progress *progress.Monitor
}

// Stats counts messages since New.
type Stats struct {
	Connected bool
	Problem   string // why the bridge makes no progress; empty if it does
	Refused   bool   // the remote broker does not take the first message
	Sent      int64  // that the remote broker has acknowledged
	Received  int64  // that are stored here
	Repeated  int64  // that may have arrived twice, in either direction
	Missing   int64  // records that were deleted before they were read, and incoming messages that were dropped
	SetAside  int64
	Expired   int64 // whose Message Expiry Interval ended while they waited
	// Positions has for each source the offset of the first record that is not done. The checkpoint follows it later.
	Positions map[record.TopicPartition]record.Offset
}

// ErrDeposed ends Run when another node has taken over the checkpoints.
var ErrDeposed = errors.New("another node holds the bridge now")

// Bridge is one bridge, on the node that holds it.
type Bridge struct {
	cfg     Config
	changed chan struct{}
	eager   atomic.Bool // it would send a new message at once

	mu    sync.Mutex
	stats Stats
}

// New makes a Bridge, which does nothing before Run.
func New(cfg Config) *Bridge {
	return &Bridge{cfg: cfg, changed: make(chan struct{}, 1), stats: Stats{Positions: map[record.TopicPartition]record.Offset{}}}
}

// TopicsChanged makes the bridge call Site.Sources again. It does not block.
func (b *Bridge) TopicsChanged() {
	select {
	case b.changed <- struct{}{}:
	default:
	}
}

// Awaits reports whether the bridge would send a message of a local topic as soon as the log has it. It does not block.
func (b *Bridge) Awaits(topic string) bool {
	if !b.eager.Load() {
		return false
	}
	_, ok := b.cfg.Spec.Out.ToRemote(topic)
	return ok
}

// Stats may be called at any time.
func (b *Bridge) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	stats := b.stats
	stats.Positions = maps.Clone(stats.Positions)
	return stats
}
