package gossip

import (
	"testing"
	"time"
)

// A fault is noted under the address that it came from, and only an answer from that address ends the fault.
func TestListen_aStreamOnLoopbackComesFromTheNodesAddress(t *testing.T) {
	from, err := listen("127.0.0.2:0")
	if err != nil {
		t.Skipf("this machine has a single loopback address: %v", err)
	}
	defer func() { _ = from.Shutdown() }()
	to, err := listen("127.0.0.3:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = to.Shutdown() }()

	stream, err := from.DialTimeout(to.Addr().String(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stream.Close() }()
	if source := hostOf(stream.LocalAddr().String()); source != "127.0.0.2" {
		t.Errorf("the stream comes from %s", source)
	}
}
