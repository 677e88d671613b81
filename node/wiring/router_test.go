package wiring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

// dhcpSite has three nodes whose native addresses a test changes, and the topic "one".
type dhcpSite struct {
	nodes []*testNode // by id

	mu    sync.Mutex
	given map[string]string // from the real address of a listener to the address that the node has now
}

// dhcpListener shows the address that its node has now.
type dhcpListener struct {
	net.Listener
	site *dhcpSite
}

func (l dhcpListener) Addr() net.Addr {
	l.site.mu.Lock()
	defer l.site.mu.Unlock()
	bound := l.Listener.Addr().String()
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(cmp.Or(l.site.given[bound], bound)))
}

// dhcpConn shows the address that was dialed.
type dhcpConn struct {
	net.Conn
	dialed netip.AddrPort
}

func (c dhcpConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.dialed) }

func (s *dhcpSite) listenerAt(addr string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for bound, given := range s.given {
		if given == addr {
			return bound
		}
	}
	return addr
}

func startDHCPSite(t *testing.T) *dhcpSite {
	t.Helper()
	s := &dhcpSite{}
	var join []string
	for range 3 {
		n := newNodeWith(t, t.TempDir(), func(_ *Config, o *Options) {
			dial := o.Dial
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				nc, err := dial(ctx, s.listenerAt(addr))
				if err != nil {
					return nil, err
				}
				return dhcpConn{nc, netip.MustParseAddrPort(addr)}, nil
			}
		}, 3, join...)
		n.ports.native = dhcpListener{n.ports.native, s}
		n.runInBackground()
		s.nodes = append(s.nodes, n)
		join = []string{s.nodes[0].Addrs().Gossip}
	}
	awaitSettled(t, s.nodes)
	_, err := s.nodes[0].Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "one", Partitions: 1})
	noErrors(t, err)
	awaitSettled(t, s.nodes)
	slices.SortFunc(s.nodes, func(a, b *testNode) int { return cmp.Compare(a.view.Self(), b.view.Self()) })
	return s
}

// give changes addresses, and waits until the nodes have registered them.
func (s *dhcpSite) give(t *testing.T, given map[string]string) {
	t.Helper()
	s.move(given)
	s.register(t)
}

// move changes addresses. The nodes have not noticed that yet.
func (s *dhcpSite) move(given map[string]string) {
	s.mu.Lock()
	s.given = given
	s.mu.Unlock()
	for _, n := range s.nodes {
		n.ports.forwarder.Renew() // No TCP connection outlasts its address.
	}
}

// register waits until the nodes have registered their addresses.
func (s *dhcpSite) register(t *testing.T) {
	t.Helper()
	for _, n := range s.nodes {
		n.wake()
		await(t, "the new address", func() bool {
			return n.view.Picture().Node(n.view.Self()).NativeAddr == n.Addrs().Native
		})
	}
}

// writeEveryWay writes through each node to each leader.
func (s *dhcpSite) writeEveryWay(t *testing.T) {
	t.Helper()
	for _, leader := range s.nodes {
		leadOn(t, s.nodes, "one", leader)
		for _, n := range s.nodes {
			one := record.TopicPartition{Topic: "one"}
			if _, err := n.ports.router.Write(t.Context(), one, plainBatch("x"), 5*time.Second); err != nil {
				t.Fatalf("through node %d to node %d: %v", n.view.Self(), leader.view.Self(), err)
			}
		}
	}
}

func TestRouter_reachesEveryLeaderAfterTwoNodesSwapAddresses(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startDHCPSite(t)
		s.writeEveryWay(t)
		a, b := s.nodes[0].Addrs().Native, s.nodes[1].Addrs().Native
		s.give(t, map[string]string{a: b, b: a})
		s.writeEveryWay(t)
		s.give(t, nil) // Each node loses an address that it did not have at its start.
		s.writeEveryWay(t)
	})
}

// Until the nodes have registered their addresses, the leader finds the wrong node at the coordinator's address.
func TestRelay_aTransactionGoesOnAfterItsNodesSwapAddresses(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startDHCPSite(t)
		id, epoch, err := kafkaClient(t, s.nodes, kgo.TransactionalID("meter")).ProducerID(within(t))
		noErrors(t, err)
		awaitSettled(t, s.nodes)
		view := s.nodes[0].view
		coordinator, _ := view.Leader(view.Picture().GroupLog("meter").Group)
		at := slices.IndexFunc(s.nodes, func(n *testNode) bool { return n.view.Self() == coordinator })
		leader, third := s.nodes[(at+1)%len(s.nodes)], s.nodes[(at+2)%len(s.nodes)]
		leadOn(t, s.nodes, "one", leader)

		batch := plainBatch("x")
		batch.SetProducer(id, epoch, 0)
		batch.SetTransactional(true)
		req := &kmsg.ProduceRequest{TransactionID: new("meter"), Topics: []kmsg.ProduceRequestTopic{
			{Topic: "one", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
		}}
		// In the Produce of Kafka 4.0, the leader adds the partition at the coordinator.
		toLeader := kafkaClient(t, []*testNode{leader}, kgo.MaxVersions(kversion.V4_0_0())).SeedBrokers()[0]
		produce := func() error {
			resp, err := req.RequestWith(within(t), toLeader)
			noErrors(t, err)
			return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		}

		a, b := s.nodes[at].Addrs().Native, third.Addrs().Native
		s.move(map[string]string{a: b, b: a})
		if err := produce(); !errors.Is(err, kerr.NotEnoughReplicas) {
			t.Fatalf("before the nodes have registered their addresses, the answer is %v", err)
		}
		s.register(t)
		await(t, "the batch is stored", func() bool { return produce() == nil })
	})
}

func TestRouter_reachesALeaderAtTheAddressOfANodeThatIsOff(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startDHCPSite(t)
		free := s.nodes[0].Addrs().Native
		s.nodes[0].stop()
		s.nodes = s.nodes[1:]
		s.give(t, map[string]string{s.nodes[0].Addrs().Native: free})
		s.writeEveryWay(t)
	})
}

// The client's connection to its first node outlasts the address, as it does on the Unix socket.
func TestClient_leavesAConnectionWhoseAddressHasMoved(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startDHCPSite(t)
		a, b := s.nodes[0].Addrs().Native, s.nodes[1].Addrs().Native
		dial := func(_ context.Context, addr string) (net.Conn, error) { return dialAt(s.listenerAt(addr)) }
		cl := native(t, client.Config{Nodes: []string{a}, Dial: dial})
		leadOn(t, s.nodes, "one", s.nodes[0])
		noErrors(t, errorOf(cl.Offsets(within(t), "one", 0, 0)))
		s.give(t, map[string]string{a: b, b: a})
		leadOn(t, s.nodes, "one", s.nodes[1])
		noErrors(t, errorOf(cl.Offsets(within(t), "one", 0, 0)))
	})
}

func TestClient_findsTheNodesByTheirNamesInANewSubnet(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startDHCPSite(t)
		names := []string{"pi1:7400", "pi2:7400", "pi3:7400"}
		moved := map[string]string{}
		var former []string
		for i, n := range s.nodes {
			former = append(former, n.Addrs().Native)
			moved[former[i]] = fmt.Sprint("127.0.0.1:", 7001+i)
		}
		oldSubnet, endOldSubnet := context.WithCancel(t.Context())
		defer endOldSubnet()
		hasMoved := make(chan struct{})
		var clients sync.WaitGroup
		for i := range 20 {
			backAt := time.Now().Add(time.Duration(20+i) * time.Second)
			dial := func(ctx context.Context, addr string) (net.Conn, error) {
				isOld := oldSubnet.Err() == nil
				if !isOld && (time.Now().Before(backAt) || slices.Contains(former, addr)) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				if at := slices.Index(names, addr); at >= 0 {
					addr = former[at]
				}
				nc, err := dialAt(s.listenerAt(addr))
				if err == nil && isOld {
					context.AfterFunc(oldSubnet, func() { _ = nc.Close() })
				}
				return nc, err
			}
			cl := native(t, client.Config{Nodes: names, Dial: dial})
			noErrors(t, errorOf(cl.Offsets(within(t), "one", 0, 0)))
			clients.Go(func() {
				<-hasMoved
				ctx, cancel := context.WithDeadline(t.Context(), backAt.Add(15*time.Second))
				defer cancel()
				if _, err := cl.Offsets(ctx, "one", 0, 0); err != nil {
					t.Errorf("client %d, %v after the network's return: %v", i, time.Since(backAt), err)
				}
			})
		}
		endOldSubnet()
		s.give(t, moved)
		close(hasMoved)
		clients.Wait()
	})
}
