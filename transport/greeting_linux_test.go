package transport

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"
)

// hello is the first record of a TLS handshake, with a body of two bytes.
const hello = "\x16\x03\x01\x00\x02hi"

// greeter is a server with one turn, whose handshakes compute until the test lets them answer.
type greeter struct {
	t    *testing.T
	addr string
	// computes gets a value from each handshake that has read its hello, and answer lets one of them go on.
	computes, answer chan struct{}
	failures         chan error
}

func newGreeter(t *testing.T) *greeter {
	const most = 8
	g := &greeter{
		t: t, computes: make(chan struct{}, most), answer: make(chan struct{}), failures: make(chan error, most),
	}
	route := func([4]byte) Handler { return echo }
	s := New(Config{Logger: slog.New(slog.DiscardHandler), Secure: g.secure, Route: route})
	s.turns = make(chan struct{}, 1)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g.addr = ln.Addr().String()
	served := make(chan error, 1)
	go func() { served <- s.Serve(ln) }()
	t.Cleanup(func() {
		close(g.answer)
		if err := errors.Join(s.Close(), <-served); err != nil {
			t.Error(err)
		}
	})
	return g
}

// secure reads a hello, answers, and reads the client's last byte.
func (g *greeter) secure(_ context.Context, _ [4]byte, nc net.Conn) (net.Conn, error) {
	_, err := io.ReadFull(nc, make([]byte, len(hello)))
	if err == nil {
		g.computes <- struct{}{}
		<-g.answer
		_, err = io.WriteString(nc, "!")
	}
	if err == nil {
		_, err = io.ReadFull(nc, make([]byte, 1))
	}
	if err != nil {
		g.failures <- err
	}
	return nc, err
}

func (g *greeter) send(text string) net.Conn {
	g.t.Helper()
	nc, err := net.Dial("tcp", g.addr)
	if err == nil {
		g.t.Cleanup(func() { _ = nc.Close() })
		_, err = io.WriteString(nc, text)
	}
	if err != nil {
		g.t.Fatal(err)
	}
	return nc
}

// next returns the next value of a channel.
func next[T any](t *testing.T, what string, values chan T) (value T) {
	t.Helper()
	select {
	case value = <-values:
	case <-time.After(5 * time.Second):
		t.Fatal("there is no ", what)
	}
	return value
}

// staysIdle fails if a further handshake begins to compute within a time.
func (g *greeter) staysIdle(within time.Duration) {
	g.t.Helper()
	select {
	case <-g.computes:
		g.t.Fatal("a further handshake computes")
	case <-time.After(within):
	}
}

func TestGreeting_computesInTurnsAndNotForClientsThatHaveLeft(t *testing.T) {
	g := newGreeter(t)
	g.send(hello)
	next(t, "first handshake", g.computes)
	_ = g.send(hello).Close()
	g.send(hello)
	g.staysIdle(100 * time.Millisecond)
	g.answer <- struct{}{}
	next(t, "third handshake", g.computes)
	g.answer <- struct{}{}
	if err := next(t, "failure", g.failures); !errors.Is(err, ErrGaveUp) {
		t.Error(err)
	}
	g.staysIdle(50 * time.Millisecond)
}

func TestGreeting_slowAndSilentClientsHoldNoTurn(t *testing.T) {
	g := newGreeter(t)
	for _, part := range []int{4, 5, 6} {
		g.send(hello[:part])
	}
	g.staysIdle(50 * time.Millisecond)
	for range 2 { // The first of the two clients stays silent after the answer.
		g.send(hello)
		next(t, "handshake", g.computes)
		g.answer <- struct{}{}
	}
}

func TestGreeting_onlyALongWaitExplainsWhyAClientLeavesAfterTheAnswer(t *testing.T) {
	g := newGreeter(t)
	first := g.send(hello)
	next(t, "first handshake", g.computes)
	second := g.send(hello)
	g.staysIdle(longWait + longWait/2)
	g.answer <- struct{}{}
	next(t, "second handshake", g.computes)
	g.answer <- struct{}{}
	for _, nc := range []net.Conn{first, second} {
		_, _ = nc.Read(make([]byte, 1)) // After the answer the client leaves in any case.
		_ = nc.Close()
		if err := next(t, "failure", g.failures); errors.Is(err, ErrGaveUp) != (nc == second) {
			t.Error(err)
		}
	}
}
