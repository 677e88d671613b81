package sim

import (
	"net"
	"sync"
	"time"
)

// noticedPause is the longest pause that wiring.Options.Resumed leaves out.
const noticedPause = 300 * time.Millisecond

// pauseClock tells a node of its pauses. A real node finds them by a timer, but timers go on in a simulated pause.
//
// A pause counts from its first moment. Otherwise a timer could send a batch early in the pause, whereas a real process
// would look at that batch only after the pause.
type pauseClock struct {
	mu        sync.Mutex
	isPaused  bool
	resumedAt time.Time
}

func (c *pauseClock) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isPaused = true
}

func (c *pauseClock) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isPaused {
		c.resumedAt = time.Now()
	}
	c.isPaused = false
}

// resumed is wiring.Options.Resumed.
func (c *pauseClock) resumed() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isPaused {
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
