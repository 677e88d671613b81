package sim

import (
	"net"
	"sync"
	"time"
)

// noticedPause is the longest pause that node.Options.Resumed leaves out.
const noticedPause = 300 * time.Millisecond

// pauseClock tells a node of its pauses. A real node finds them by a timer, but timers go on in a simulated pause.
type pauseClock struct {
	mu sync.Mutex
	// pausedAt is zero while the process runs. resumedAt is the end of the last pause that counts.
	pausedAt, resumedAt time.Time
}

func (c *pauseClock) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pausedAt = time.Now()
}

func (c *pauseClock) end() {
	resumedAt := c.resumed()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resumedAt = resumedAt
	c.pausedAt = time.Time{}
}

// resumed is node.Options.Resumed.
func (c *pauseClock) resumed() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.pausedAt.IsZero() && time.Since(c.pausedAt) > noticedPause {
		return time.Now()
	}
	return c.resumedAt
}

// pausingConn is a connection whose reads do not return while its machine's process is paused.
type pausingConn struct {
	net.Conn
	m *machine
}

func (c pausingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.m.w.mu.RLock()
	l := c.m.life
	c.m.w.mu.RUnlock()
	if l != nil {
		l.hears(time.Hour) // Every pause ends before that.
	}
	return n, err
}

// pausing wraps a new connection of the machine, if the profile wants that.
func (m *machine) pausing(conn net.Conn, err error) (net.Conn, error) {
	if err != nil || !m.w.pausesReads {
		return conn, err
	}
	return pausingConn{conn, m}, nil
}

type pausingListener struct {
	net.Listener
	m *machine
}

func (l pausingListener) Accept() (net.Conn, error) { return l.m.pausing(l.Listener.Accept()) }
