package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"edged/record"
	"edged/transport/wire"
)

// ErrClosed is returned by every call on a closed Client, Producer or Consumer.
var ErrClosed = errors.New("the client is closed")

// MaxNodes bounds the addresses that a client remembers.
const MaxNodes = 1024

// Config says where the cluster is. Zero fields but Nodes get defaults.
type Config struct {
	// Nodes are addresses to begin with: a host, or host:port if the native port is not 7400. An IPv6 address needs
	// brackets only before a port. One node that answers is enough; the others are learned.
	Nodes []string
	// User and Password are needed by a cluster that has users. The password is proved to the nodes, and not sent.
	User, Password string
	// Name is how the client calls itself in the logs of nodes. Default: program name.
	Name string
	// Dial makes connections, for TLS and tests. Default: TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Local is the node in this process, for a client that is part of one. Default: none.
	Local *LocalNode
	// Silence is the connection timeout: how long no byte may move while a request is pending. Default: DefaultSilence.
	// It doubles, up to 8 s, on a link that proves slow.
	Silence time.Duration
	// StopAtWrongNodes ends a request when every address is wrong: it does not resolve, or its server speaks another
	// protocol. Otherwise a request retries until its deadline. That suits a service that starts at boot, before names
	// resolve and nodes listen.
	StopAtWrongNodes bool
	// PreferConnected begins each request that any node can answer at the first node that the client is connected to.
	// The requests of a report then get one node's view, and wait for no node that is away. By default the nodes take
	// turns, as they always do for retries.
	PreferConnected bool
	// GiveUp, if set, is called with each error that would be retried. If it returns true, the request ends with that
	// error. It may call the client.
	GiveUp func(error) bool
	// Logger gets what an operator should see. nil: nothing.
	Logger *slog.Logger
}

// Client holds the connections to a cluster and caches its metadata. It is safe for concurrent use and connects on
// first use.
//
// Goroutines: one per node that it is connected to, plus the reader and writer of that
// connection. Close ends them, and those of producers and consumers, and waits.
type Client struct {
	cfg    Config
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	stats  counters
	// arriving is how many connections are reading a large answer.
	arriving atomic.Int32
	// throttle gets the quota notices about all requests.
	throttle throttle
	// knowsCluster is true once mu.cluster is set.
	knowsCluster atomic.Bool
	// stranger notices when only another cluster answers.
	stranger strangerWatch
	// losses has the failed records that Shutdown reports.
	losses shutdownLosses

	// mu may be held when a peer's is taken, never the other way round.
	mu struct {
		sync.Mutex
		peers  map[string]*peer // by address
		addrs  []string         // all known addresses, Config.Nodes first; at most MaxNodes
		next   int              // where the next pick begins
		topics map[string]*topic
		// producers are those that are not closed.
		producers map[*Producer]struct{}
		// cluster is the first cluster id that a node has named. Nodes of another cluster are refused.
		cluster string
	}
	life struct {
		sync.Mutex
		closed  bool
		running sync.WaitGroup // added to only under the lock and only while not closed
	}
}

// Stats counts since New.
type Stats struct {
	Redirects int64 // not_leader answers that named another node
	Retries   int64 // requests repeated for any reason
	Dials     int64
	Lost      int64 // connections that ended, after they had been made
}

type counters struct{ redirects, retries, dials, lost atomic.Int64 }

// New makes a client without asking any node yet.
func New(cfg Config) (*Client, error) {
	if len(cfg.Nodes) == 0 {
		return nil, fmt.Errorf("no node to connect to: give at least one host:port")
	}
	cfg.Nodes = slices.Clone(cfg.Nodes)
	for i, given := range cfg.Nodes {
		if local := cfg.Local; local != nil && local.HasAddr != nil && given == local.Addr {
			continue // This name need not be an address.
		}
		var err error
		if cfg.Nodes[i], err = nodeAddress(given); err != nil {
			return nil, err
		}
	}
	if cfg.Name == "" {
		cfg.Name = os.Args[0]
	}
	if cfg.Dial == nil {
		cfg.Dial = DialTCP
	}
	if cfg.Silence <= 0 {
		cfg.Silence = DefaultSilence
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Client{cfg: cfg}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.mu.peers = map[string]*peer{}
	c.mu.topics = map[string]*topic{}
	c.mu.producers = map[*Producer]struct{}{}
	for _, addr := range cfg.Nodes {
		c.rememberLocked(addr)
	}
	return c, nil
}

// sendBuffer bounds the kernel's send buffer, in bytes. While that buffer drains the client sees no progress, so a
// large one would make a slow link time out.
const sendBuffer = 256 << 10

// DialTCP is the default of Config.Dial, for callers that wrap it.
func DialTCP(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	nc, err := d.DialContext(ctx, "tcp", addr)
	if tcp, ok := nc.(*net.TCPConn); ok && err == nil {
		_ = tcp.SetWriteBuffer(sendBuffer) // a hint; without it slow links are found silent more often
	}
	return nc, err
}

// Close ends producers, consumers and connections, and waits. What a producer still holds
// fails with ErrClosed: Flush first, or use Shutdown. It may be called again.
func (c *Client) Close() error {
	c.life.Lock()
	c.life.closed = true
	c.life.Unlock()
	c.cancel()
	c.life.running.Wait()
	return nil
}

// goFunc starts a goroutine that Close waits for. False: the client is closed.
func (c *Client) goFunc(f func()) bool {
	c.life.Lock()
	defer c.life.Unlock()
	if c.life.closed {
		return false
	}
	c.life.running.Go(f)
	return true
}

// Stats may be called at any time.
func (c *Client) Stats() Stats {
	return Stats{
		Redirects: c.stats.redirects.Load(), Retries: c.stats.retries.Load(),
		Dials: c.stats.dials.Load(), Lost: c.stats.lost.Load(),
	}
}

func (c *Client) peer(addr string) *peer {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.mu.peers[addr]
	if !ok {
		p = &peer{c: c, addr: addr}
		p.mu.silence = c.cfg.Silence
		c.mu.peers[addr] = p
	}
	return p
}

// connect returns a connection to the node at addr.
func (c *Client) connect(ctx context.Context, addr string) (*conn, error) {
	return c.peer(c.cfg.Local.nameFor(addr)).connect(ctx)
}

// rememberLocked adds an address to those that are tried.
func (c *Client) rememberLocked(addr string) {
	addr = c.cfg.Local.nameFor(addr)
	if addr != "" && len(c.mu.addrs) < MaxNodes && !slices.Contains(c.mu.addrs, addr) {
		c.mu.addrs = append(c.mu.addrs, addr)
	}
}

// resetLocked replaces the known addresses by the configured ones and those of nodes. It drops idle peers at other
// addresses.
func (c *Client) resetLocked(nodes []wire.Node) {
	c.mu.addrs = nil
	for _, addr := range c.cfg.Nodes {
		c.rememberLocked(addr)
	}
	for _, n := range nodes {
		if !n.Witness { // it refuses changes
			c.rememberLocked(n.Native)
		}
	}
	for addr, p := range c.mu.peers {
		if !slices.Contains(c.mu.addrs, addr) && p.idle() {
			delete(c.mu.peers, addr)
		}
	}
}

// pick chooses a node: the local one, or else the next in round-robin order. If it can, it skips those to avoid and
// those that failed recently.
func (c *Client) pick(avoid ...string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pickLocked(c.mu.addrs, avoid)
}

// firstConnected returns the first known address with a connection, or "".
func (c *Client) firstConnected() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, addr := range c.mu.addrs {
		if p := c.mu.peers[addr]; p != nil && p.isConnected() {
			return addr
		}
	}
	return ""
}

// pickFrom is pick among some nodes; there is at least one.
func (c *Client) pickFrom(addrs []string, avoid ...string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pickLocked(addrs, avoid)
}

// allAddressesWrong reports whether StopAtWrongNodes ends a request after err.
func (c *Client) allAddressesWrong(err error) bool {
	if !c.cfg.StopAtWrongNodes || !wrongAddress(err) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, addr := range c.mu.addrs {
		if p := c.mu.peers[addr]; p == nil || !p.isWrong() {
			return false
		}
	}
	return true
}

// failurePause is how long pick prefers other nodes to one that has failed.
const failurePause = time.Second

func (c *Client) pickLocked(from []string, avoid []string) string {
	if node := c.cfg.Local; node != nil && slices.Contains(from, node.Addr) && !slices.Contains(avoid, node.Addr) {
		return node.Addr
	}
	c.mu.next++
	var longestAgo *peer
	for i := range from {
		addr := from[(c.mu.next+i)%len(from)]
		p := c.mu.peers[addr]
		switch {
		case slices.Contains(avoid, addr):
		case p == nil || !p.failedWithin(failurePause):
			return addr
		case longestAgo == nil || p.failedAt().Before(longestAgo.failedAt()):
			longestAgo = p
		}
	}
	if longestAgo != nil { // All requests share the counter, so by the counter alone a node might never get its turn.
		return longestAgo.addr
	}
	return from[c.mu.next%len(from)]
}

// areSilent reports whether the dials to all these addresses have lately failed slowly.
func (c *Client) areSilent(addrs []string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !slices.ContainsFunc(addrs, func(addr string) bool {
		p := c.mu.peers[addr]
		return p == nil || !p.failedWithin(0)
	})
}

// Metadata describes the cluster and the named topics; nil is all of them. It updates the cached leaders.
func (c *Client) Metadata(ctx context.Context, topics []string) (wire.Metadata, error) {
	var md wire.Metadata
	err := c.ask(ctx, &anyNodeRoute{c: c}, &wire.MetadataRequest{Topics: topics}, &md)
	if err == nil {
		c.learnMetadata(md)
	}
	return md, err
}

// Offsets asks the leader of a partition: wire.AtEnd, wire.AtStart, or ms since 1970.
func (c *Client) Offsets(ctx context.Context, topic string, partition int32, at int64) (wire.OffsetsResponse, error) {
	return c.offsets(ctx, wire.OffsetsRequest{Topic: topic, Partition: partition, At: at}, record.NoEpoch)
}

// staleFor is how long offsets from an earlier leader epoch are rejected. A leader that is cut off steps down within
// that time. After it, the lower epoch must be that of a new topic with the same name.
const staleFor = 5 * time.Second

// offsets asks the leader of a partition. epoch is the newest leader epoch that the caller has seen.
func (c *Client) offsets(
	ctx context.Context, req wire.OffsetsRequest, epoch record.Epoch,
) (resp wire.OffsetsResponse, err error) {
	tp := record.TopicPartition{Topic: req.Topic, Partition: req.Partition}
	route, began := &leaderRoute{c: c, tp: tp}, time.Now()
	err = route.atCurrentLeader(ctx, wire.APIOffsets, func() (bool, error) {
		err := c.ask(ctx, route, &req, &resp)
		return err == nil && resp.Epoch < c.newestEpoch(tp, epoch) && time.Since(began) <= staleFor, err
	})
	return resp, err
}

func (c *Client) producerID(ctx context.Context) (producerIdentity, error) {
	var resp wire.ProducerIDResponse
	err := c.ask(ctx, &anyNodeRoute{c: c}, &wire.ProducerIDRequest{}, &resp)
	return producerIdentity{resp.ID, resp.Epoch}, err
}
