package wiring

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"time"

	"edged/node/config"
	"edged/partition"
	"edged/record"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/memberlist"
)

// Config is the settings of a node.
type Config = config.Config

// Options is what the process around a node provides. Zero fields stand for the real thing.
type Options struct {
	// Logger gets all log messages; nil drops them.
	Logger *slog.Logger
	// Version of the program, for other nodes and for people; at most 32 bytes.
	Version string
	// Built is when the program was built: no right clock shows an earlier time.
	Built time.Time
	// Status, if set, gets one line about what the node is doing, for each change and each step while it starts and
	// stops. It must not block.
	Status func(line string)
	// DataOpen, if set, is called by New when the data is open, and before any port is.
	DataOpen func()
	// Ready, if set, is called once during Run: when the node accepts records, or when the start is over and Status has
	// said why the node does not. A full disk ends the start at once, and other nodes get some seconds.
	Ready func()
	// Quiet, if set, is called soon after the start, and now and then while nothing is stored, so that the process can
	// return memory to the system.
	Quiet func()
	// Reopen lets Run return a *ReopenError when a store that had stopped writing could go on. The caller then makes a
	// new Node.
	Reopen bool
	// EndWithoutDisk lets Run return the failure of a store whose disk has left the machine. It is for a process that a
	// supervisor starts again, and needs Reopen. Such a process has its own copy of the mounts, and never sees the disk again.
	EndWithoutDisk bool
	// Reload, if set, serves edged reload: it loads the settings and returns the result of Node.Reload.
	Reload func() error
	// LoadConfig, if set, returns the settings that Reload would apply, and applies nothing. With it, edged reload can
	// warn of a change that costs records.
	LoadConfig func() (Config, error)
	// Profiles, if set, serves /debug/pprof/ on the HTTP port, to admins who connect through loopback.
	Profiles http.Handler

	// The rest lets a simulator replace the machine.
	FS     vfs.FS
	Listen func(addr string) (net.Listener, error)
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Gossip memberlist.Transport
	Rand   *rand.Rand
	Timing partition.Timing
	Limits partition.Limits
	// Wall is the wall clock. Only what depends on dates may use it, such as retention by time.
	Wall func() time.Time
	// ClockSynced reports whether Wall is synchronised, and how that is known. If it is nil, the kernel is asked, but a
	// replaced Wall is trusted.
	ClockSynced func() (bool, string)
	// Resumed returns when the last pause of the process of over 300 ms ended, and the present time during such a
	// pause. It must not block. If it is nil, the Kafka proxy finds pauses by a timer and by its sockets.
	Resumed func() time.Time
	// MemTable is storage.Options.MemTableSize.
	MemTable int64
	// Features are known beside those of this release.
	Features []record.Feature
	// network replaces the network of the machine in tests.
	network config.Network
	// boot replaces the boot of the machine in tests.
	boot machineBoot

	// embedded is set by Embed. The program has then chosen every port, and its cluster.
	embedded bool
	// keptPorts has the ports of the node that this node replaces, in the order of base.watched.
	keptPorts []uint16
	// expectsAdmin holds clients back while a single node has no user, because Embed is about to make the first user.
	expectsAdmin bool
}
