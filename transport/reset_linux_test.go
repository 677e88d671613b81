package transport

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"time"
)

// overTCP returns a connection to a server that hands it to handle, and what closes the server.
func overTCP(t *testing.T, handle Handler) (nc net.Conn, closeServer func()) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := New(Config{Logger: slog.New(slog.DiscardHandler), Route: func([4]byte) Handler { return handle }})
	served := make(chan error, 1)
	go func() { served <- s.Serve(ln) }()
	if nc, err = net.Dial("tcp", ln.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	if _, err := nc.Write([]byte("ping")); err != nil {
		t.Fatal(err)
	}
	return nc, func() {
		t.Helper()
		if err := errors.Join(s.Close(), <-served); err != nil {
			t.Error(err)
		}
	}
}

// A client that keeps a connection for later writes into it without reading first. After Close that write must
// fail: one that succeeds and gets no answer may have been worked on, and costs the client a pause.
func TestServer_writesFailOnConnectionsThatItClosed(t *testing.T) {
	nc, closeServer := overTCP(t, echo)
	if _, err := io.ReadFull(nc, make([]byte, 4)); err != nil {
		t.Fatal(err)
	}
	time.Sleep(100 * time.Millisecond) // TCP may take 40 to acknowledge the answer
	closeServer()
	time.Sleep(10 * time.Millisecond) // the reset is on its way over loopback
	if n, err := nc.Write([]byte("ping")); n != 0 || !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		t.Errorf("a write after Close: %d, %v", n, err)
	}
}

// What the client has not taken yet still reaches it.
func TestServer_closeLosesNoAnswer(t *testing.T) {
	const size = 8 << 20 // more than the buffers of both sides hold
	sent := make(chan int, 1)
	nc, closeServer := overTCP(t, func(nc net.Conn) {
		_ = nc.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
		n, _ := nc.Write(make([]byte, size))
		sent <- n
		_, _ = io.Copy(io.Discard, nc)
	})
	want := <-sent
	closeServer()
	if got, err := io.Copy(io.Discard, nc); err != nil || got != int64(want) {
		t.Errorf("%d bytes of %d came: %v", got, want, err)
	}
}
