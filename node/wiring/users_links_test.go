package wiring

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"edged/record"
	"edged/transport/peer"
)

// heldConn reads nothing until release is closed.
type heldConn struct {
	net.Conn
	release <-chan struct{}
}

func (c heldConn) Read(b []byte) (int, error) {
	<-c.release
	return c.Conn.Read(b)
}

// sessionCounter is a peer that only counts its sessions.
type sessionCounter struct{ ups, downs atomic.Int32 }

func (c *sessionCounter) PeerUp(peer.Identity)                                     { c.ups.Add(1) }
func (c *sessionCounter) PeerDown(record.NodeID, record.BootID, bool)              { c.downs.Add(1) }
func (*sessionCounter) PeerFrame(record.NodeID, record.BootID, peer.Class, []byte) {}
func (*sessionCounter) PeerBroadcast(record.NodeID, []byte)                        {}
func (*sessionCounter) PeerRefused(record.NodeID, string, error)                   {}

func (*sessionCounter) PeerCall(context.Context, peer.Identity, []byte) ([]byte, error) {
	return nil, record.ErrUnsupported
}

func TestUsers_theFirstOneEndsALinkWhoseHandshakeWasUnderWay(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClusterWith(t, 1, withUsers(writeSecret(t, "s")))[0]
		id := n.identity()
		id.Node = 1 // the lower id dials
		held, release := context.WithCancel(t.Context())
		defer release()
		var sessions sessionCounter
		other := peer.New(peer.Config{
			Identity: func() peer.Identity { return id }, Handler: &sessions, Logger: n.log,
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				nc, err := dialContext(ctx, "tcp", addr)
				return heldConn{nc, held.Done()}, err
			},
		})
		t.Cleanup(func() { _ = other.Close() })
		noErrors(t, other.SetPeer(n.view.Self(), n.Addrs().Native))
		time.Sleep(200 * time.Millisecond) // the node has answered the hello
		noErrors(t, addUser(t, n, "ann", "secret"))
		time.Sleep(200 * time.Millisecond) // the node has checked its connections
		release()
		time.Sleep(time.Second)
		if ups, downs := sessions.ups.Load(), sessions.downs.Load(); ups != 0 || downs != 0 {
			t.Errorf("%d sessions without the secret began and %d ended, want none", ups, downs)
		}
	})
}
