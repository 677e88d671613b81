package givenup

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"edged/test/kit/testrun"
	"edged/transport"
)

func TestStateOf_seesACloseBehindUnreadBytes(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for network, addr := range map[string]string{"tcp": "127.0.0.1:0", "unix": filepath.Join(t.TempDir(), "s")} {
		ln, err := net.Listen(network, addr)
		must(err)
		client, err := net.Dial(network, ln.Addr().String())
		must(err)
		raw, err := ln.Accept()
		must(err)
		nc := &transport.Conn{Conn: tls.Server(&transport.Conn{Conn: raw}, nil)}
		await := func(cond func(State) bool) {
			t.Helper()
			for began := time.Now(); !cond(StateOf(nc)); runtime.Gosched() {
				if time.Since(began) > 10*time.Second {
					t.Fatalf("%s: %+v", network, StateOf(nc))
				}
			}
		}
		_, err = client.Write([]byte("request"))
		if must(err); Abandoned(nc, time.Now()) {
			t.Errorf("%s: an open connection counts as abandoned", network)
		}
		must(client.Close())
		await(func(s State) bool { return s.Closed })
		// QEMU passes on only the first four bytes of TCP_INFO, which have the state but none of the times.
		if tellsTimes := network == "tcp" && !testrun.In(testrun.Emulated); tellsTimes {
			await(func(s State) bool { return min(s.SinceArrived, s.SinceSent) > 20*time.Millisecond })
		}
		must(raw.Close())
		await(func(s State) bool { return s.Closed })
		must(ln.Close())
	}
}
