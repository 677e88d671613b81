package transport

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// acceptedConn returns a connection as a Server passes it on, and the client's end.
func acceptedConn(t *testing.T) (*Conn, *net.TCPConn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	far, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	near, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = near.Close(), far.Close() })
	return &Conn{Conn: near, socket: socketOf(near)}, far.(*net.TCPConn)
}

// More is written than the kernel's buffers hold, so that writes stop halfway and continue.
func TestConn_movesEveryByteOnce(t *testing.T) {
	want := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	for _, piece := range []int{1 << 10, len(want)} {
		c, far := acceptedConn(t)
		go func() { _, _ = io.CopyN(far, far, int64(len(want))); _ = far.CloseWrite() }()
		go func() {
			for at := 0; at < len(want); at += piece {
				if n, err := c.Write(want[at : at+piece]); n != piece || err != nil {
					t.Errorf("wrote %d of %d bytes: %v", n, piece, err)
					_ = c.Close()
					return
				}
			}
		}()
		if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, want) {
			t.Errorf("pieces of %d: %d bytes came back, not those written: %v", piece, len(got), err)
		}
	}
}

func TestConn_failsAsTheNetPackageDoes(t *testing.T) {
	b := make([]byte, 8)
	for want, cause := range map[error]func(*Conn){
		os.ErrDeadlineExceeded: func(c *Conn) { _ = c.SetDeadline(time.Unix(1, 0)) },
		net.ErrClosed:          func(c *Conn) { _ = c.Close() },
	} {
		c, _ := acceptedConn(t)
		cause(c)
		for _, op := range []func(net.Conn, []byte) (int, error){net.Conn.Read, net.Conn.Write} {
			n, err := op(c, b)
			_, plain := op(c.Conn, b)
			if n != 0 || !errors.Is(err, want) || err.Error() != plain.Error() || os.IsTimeout(err) != os.IsTimeout(plain) {
				t.Errorf("%d bytes and %v, want %v", n, err, plain)
			}
		}
	}

	c, far := acceptedConn(t)
	_, _ = far.SetLinger(0), far.Close()
	if _, err := c.Read(b); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read after a reset: %v", err)
	}
	if _, err := c.Write(b); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("write after a reset: %v", err)
	}
}
