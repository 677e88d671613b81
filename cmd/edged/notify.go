package main

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// extend asks systemd to wait 30 s longer for a start or stop that makes progress. The slowest single step on an SD
// card takes less.
const extend = "EXTEND_TIMEOUT_USEC=30000000"

// notifyTimeout is the write timeout of a message to systemd.
const notifyTimeout = 100 * time.Millisecond

// notifier sends the state of the service to systemd, as datagrams to $NOTIFY_SOCKET. Without a socket it does nothing.
// Nothing depends on its success.
type notifier struct {
	log  *slog.Logger
	mu   sync.Mutex
	conn *net.UnixConn // nil without systemd
	// running is true between ready and stopping. Outside that time systemd waits, and a status line counts as
	// progress.
	running bool
}

// newNotifier connects to a socket. A name that begins with @ is in the abstract namespace, for systemd and for package
// net.
func newNotifier(socket string, log *slog.Logger) *notifier {
	n := &notifier{log: log}
	if socket == "" {
		return n
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		log.Warn("cannot send the state of the node to systemd", "socket", socket, "err", err)
		return n
	}
	n.conn = conn
	return n
}

func (n *notifier) ready() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.running = true
	n.sendLocked("READY=1")
}

func (n *notifier) isRunning() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running
}

// reloading says that the settings are being reloaded, until ready is called. systemd compares the time with that of
// its own request, so that an older READY is not taken for the answer.
func (n *notifier) reloading() {
	n.mu.Lock()
	defer n.mu.Unlock()
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		n.log.Debug("no monotonic clock", "err", err)
		return
	}
	n.sendLocked("RELOADING=1", fmt.Sprintf("MONOTONIC_USEC=%d", now.Nano()/1000))
}

// watchdogEvery returns the interval of watchdog heartbeats, a third of systemd's timeout, or 0 for none. usec and pid
// are $WATCHDOG_USEC and $WATCHDOG_PID.
func watchdogEvery(usec, pid string) time.Duration {
	if pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0 // the variables are for the process that started this one
	}
	n, err := strconv.ParseInt(usec, 10, 64)
	if err != nil || n <= 0 || n > math.MaxInt64/1000 {
		return 0
	}
	return time.Duration(n) * time.Microsecond / 3
}

// watch sends a heartbeat at each interval while alive returns no error. After three missed heartbeats systemd ends the
// process with SIGABRT, which logs its stacks.
func (n *notifier) watch(ctx context.Context, every time.Duration, alive func(context.Context) error) {
	if every == 0 {
		return
	}
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		if err := alive(ctx); err == nil {
			n.mu.Lock()
			n.sendLocked("WATCHDOG=1")
			n.mu.Unlock()
		} else if ctx.Err() == nil {
			n.log.Error("the node does not respond; if this continues, the watchdog ends the process", "err", err)
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func (n *notifier) stopping() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.running = false
	n.sendLocked("STOPPING=1", extend)
}

// status sets the line that `systemctl status` shows.
func (n *notifier) status(line string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	line = "STATUS=" + strings.ReplaceAll(line, "\n", " ")
	if n.running {
		n.sendLocked(line)
	} else {
		n.sendLocked(line, extend)
	}
}

func (n *notifier) sendLocked(lines ...string) {
	if n.conn == nil {
		return
	}
	// A full queue must not hold up the node.
	_ = n.conn.SetWriteDeadline(time.Now().Add(notifyTimeout))
	if _, err := n.conn.Write([]byte(strings.Join(lines, "\n"))); err != nil {
		n.log.Debug("cannot notify systemd", "message", lines[0], "err", err)
	}
}

func (n *notifier) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.conn != nil {
		_ = n.conn.Close()
		n.conn = nil
	}
}
