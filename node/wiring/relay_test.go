package wiring

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

// behindNAT returns a client that reaches one node, at an address that the node does not know.
func behindNAT(t *testing.T, n *testNode, user string) *client.Client {
	t.Helper()
	const outside = "203.0.113.1:17400"
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		if addr != outside {
			return nil, syscall.ENETUNREACH
		}
		return dialContext(ctx, "tcp", n.Addrs().Native)
	}
	c, err := client.New(client.Config{Nodes: []string{outside}, User: user, Password: "secret", Dial: dial})
	noErrors(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func writeOne(t *testing.T, c *client.Client) error {
	p := c.NewProducer(client.ProducerConfig{DeliveryTimeout: answeredWithin})
	defer func() { _ = p.Close() }()
	acked := make(chan error, 1)
	told := func(a client.Ack) { acked <- a.Err }
	if err := p.ProduceTo(within(t), 0, client.Record{Topic: "t", Value: []byte("x")}, told); err != nil {
		return err
	}
	return <-acked
}

func TestRelay_clientBehindNATReachesTheLeaderThroughEveryNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		for i, n := range nodes {
			c := behindNAT(t, n, "")
			noErrors(t, writeOne(t, c))
			end, err := c.Offsets(within(t), "t", 0, wire.AtEnd)
			if err != nil || end.Offset != record.Offset(i+1) {
				t.Fatalf("through node %d the log ends at %d: %v", i, end.Offset, err)
			}
		}
	})
}

func TestRelay_givesAClientItsOwnRightsAndNoMore(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, withUsers(writeSecret(t, "s")))
		appendAt(t, nodes, 1000)
		door := nodes[followerOf(nodes)]
		ctx := within(t)
		for _, name := range []string{"ann", "bob"} {
			admin := wire.PutUserRequest{Name: name, New: true, Admin: wire.AdminYes, Keys: userKeys(t, "secret")}
			noErrors(t, door.Broker().PutUser(ctx, admin))
		}
		awaitMetadata(t, nodes)
		bob := behindNAT(t, door, "bob")
		noErrors(t, writeOne(t, bob))

		// The relay stands, and the leader has to judge the same user.
		noErrors(t, door.Broker().PutUser(ctx, wire.PutUserRequest{Name: "bob", Admin: wire.AdminNo}))
		awaitMetadata(t, nodes)
		if _, err := bob.Offsets(ctx, "t", 0, wire.AtEnd); err == nil {
			t.Error("a user without rules reads the offsets")
		}
		if err := writeOne(t, behindNAT(t, door, "")); !errors.Is(err, record.ErrNotSignedIn) {
			t.Errorf("a client that is not signed in: %v", err)
		}
	})
}

func TestRelay_leadsToNodesOnly(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 2)
		for _, addr := range []string{nodes[1].Addrs().HTTP, nodes[1].Addrs().Kafka, ""} {
			if _, err := nodes[0].reach.Guide().DialRelay(within(t), addr); !errors.Is(err, record.ErrUnknownNode) {
				t.Errorf("%q: %v", addr, err)
			}
		}
	})
}

func TestRelay_passesOverANodeThatIsOffAtTheSameAddress(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startDHCPSite(t)
		off, heir, door := s.nodes[0], s.nodes[1], s.nodes[2]
		free := off.Addrs().Native
		off.stop()
		s.nodes = s.nodes[1:]
		await(t, "the loss of the node", func() bool { return !door.view.Up()[off.view.Self()] })
		if _, err := door.reach.Guide().DialRelay(within(t), free); !errors.Is(err, record.ErrNotReady) {
			t.Errorf("while only the node that is off has the address: %v", err)
		}

		s.give(t, map[string]string{heir.Addrs().Native: free})
		awaitMetadata(t, s.nodes)
		nc, err := door.reach.Guide().DialRelay(within(t), free)
		noErrors(t, err)
		noErrors(t, nc.Close())
	})
}
