package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestNextFlight_followsTheDelay(t *testing.T) {
	for _, c := range []struct {
		flight  int
		current uint32
		want    int
	}{{0, 0, minFlight}, {1 << 20, 1000, 5 << 18}, {1 << 20, 42_000, 1 << 19}, {minFlight, 1e6, minFlight}, {maxFlight, 1000, maxFlight}} {
		if got := nextFlight(c.flight, 1000, c.current); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestWritePieces_pacesOnlyWhileItWritesALargeBatch(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	read := make(chan int64)
	go func() {
		var n int64
		if c, err := l.Accept(); err == nil {
			n, _ = io.Copy(io.Discard, c)
			_ = c.Close()
		}
		read <- n
	}()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	var buffers []int
	sample := func(int64) {
		_ = newPacer(nc).raw.Control(func(fd uintptr) {
			size, _ := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF)
			buffers = append(buffers, size)
		})
	}
	err = WritePieces(nc, net.Buffers{make([]byte, 2<<20)}, 128<<10, time.Minute, sample)
	sample(0)
	_ = nc.Close()
	if n := <-read; err != nil || n != 2<<20 || buffers[0] != minFlight || buffers[len(buffers)-1] <= minFlight {
		t.Errorf("%d bytes arrived, %v; send buffers %v", n, err, buffers)
	}
}

// A chunk's timeout must not include the time that a full send buffer takes to drain.
func TestWritePieces_leavesFewChunksInTheKernel(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	nc, err := net.Dial("tcp", l.Addr().String()) // the other side never reads
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = nc.Close() }()
	const chunk = 64 << 10
	pieces := slices.Repeat(net.Buffers{make([]byte, 1<<20)}, 64)
	if err := WritePieces(nc, pieces, chunk, 100*time.Millisecond, func(int64) {}); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the write ended with %v", err)
	}
	unsent := 0
	if e := newPacer(nc).raw.Control(func(fd uintptr) { unsent, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD) }); e != nil || err != nil {
		t.Fatal(e, err)
	}
	if unsent > 4*chunk {
		t.Errorf("%d bytes wait in the kernel", unsent)
	}
}
