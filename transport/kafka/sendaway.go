package kafka

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/internal/progress"
)

// librdkafka and the Java client ask a broker that they are connected to for metadata, again and again, whatever its
// answer. They connect to another broker only if that leads or coordinates for them, or when their connection ends.
// Kafka's error code for this purpose (KIP-1102) needs a recent client, and librdkafka does not act on it (its issue 5605).
//
// So a node that cannot serve refers such a client: where it knows no leader or coordinator, it names a node that may
// serve. The client then has a connection there, and learns the true leader. The node closes a connection only where a
// referral cannot help. A close would hurt a client that reaches no other node: librdkafka would stall the partitions
// that this node still serves, and kcat would end.

const (
	// A connection gets referrals for referralTime in each referralCycle. In between it gets the plain error, so a client
	// that cannot follow a referral keeps asking, and notices soon when this node serves again.
	referralTime  = 10 * time.Second
	referralCycle = time.Minute
	// sendAwayTimeout bounds the wait for the answers that a connection is owed before it is closed.
	sendAwayTimeout = 3 * time.Second
)

// unfitRouter returns the node's Router if the node cannot serve, and otherwise nil.
func (c *conn) unfitRouter() Router {
	if router, ok := c.s.cfg.Elsewhere.(Router); ok && !c.relayed && router.Unfit() {
		return router
	}
	return nil
}

// referrals returns the nodes to which the running request may refer its client. There are none while the node serves.
func (c *conn) referrals(cluster Cluster) []Endpoint {
	router := c.unfitRouter()
	if router == nil {
		c.carry.referredSince = time.Time{}
		return nil
	}
	if c.carry.referredSince.IsZero() {
		c.carry.referredSince = time.Now()
	}
	if time.Since(c.carry.referredSince)%referralCycle >= referralTime {
		return nil
	}
	return slices.DeleteFunc(router.Detours(c.at).Homes, func(e Endpoint) bool {
		_, isListed := cluster.endpoint(e.ID)
		return !isListed
	})
}

// referLeaderless names one of the referrals as the leader of each partition that has no leader and a replica there.
func referLeaderless(t Topic, cluster Cluster, referrals []Endpoint) {
	for i, p := range t.Partitions {
		if _, isLed := cluster.endpoint(p.Leader); isLed {
			continue
		}
		lacksReplica := func(e Endpoint) bool { return !slices.Contains(p.Replicas, e.ID) }
		if replicas := slices.DeleteFunc(slices.Clone(referrals), lacksReplica); len(replicas) > 0 {
			t.Partitions[i].Leader = replicas[rand.IntN(len(replicas))].ID
		}
	}
}

// noteRetriableError closes the connection after the answer, if this node cannot serve and a referral cannot help.
func (q *call) noteRetriableError(e *kerr.Error) {
	c := q.conn
	if c.leaving.Load() || c.unfitRouter() == nil {
		return
	}
	if keeps := c.s.cfg.Keeps; keeps != nil && keeps(c.at) {
		return
	}
	asksAnyBroker := kmsg.Key(q.key) == kmsg.InitProducerID
	namesNoLeader := e == kerr.UnknownTopicOrPartition || e == kerr.KafkaStorageError
	if asksAnyBroker || namesNoLeader || !c.knowsOtherAddress() {
		c.sendAway()
	}
}

// knowsOtherAddress reports whether the nodes have more than one address for the client. Behind a shared address or a
// load balancer they have not, and only a new connection leads to another node.
func (c *conn) knowsOtherAddress() bool {
	nodes := c.s.cfg.Broker.Cluster(c.at).Nodes
	isOther := func(e Endpoint) bool { return !e.sameAddress(nodes[0]) }
	return slices.ContainsFunc(nodes, isOther)
}

// sendAway starts no more requests of the connection, answers those that it has started, and closes it. It does not
// block, and may be called again.
func (c *conn) sendAway() {
	if !c.leaving.CompareAndSwap(false, true) {
		return
	}
	go func() { // The goroutine ends with the connection.
		timeout := sendAwayTimeout
		if c.s.cfg.DiskDelay != nil {
			timeout += c.s.cfg.DiskDelay()
		}
		ctx, cancel := context.WithTimeout(c.ctx, timeout)
		defer cancel()
		c.drain(ctx)
		progress.Sleep(ctx, lingerTime) // A reset could destroy the answer.
		c.Abort()
	}()
}

// SendAway closes the connections that chosen selects, each after its answers, and after a time at the latest. It does
// not wait. chosen must not block.
func (s *Server) SendAway(within time.Duration, chosen func(Listener) bool) {
	for _, c := range s.connsAt(chosen) {
		c.sendAway()
		time.AfterFunc(within, c.Abort)
	}
}

// DrainSome is Drain for the connections that chosen selects, and then closes them. The server serves all others on.
// chosen must not block.
func (s *Server) DrainSome(ctx context.Context, chosen func(Listener) bool) {
	// Each round looks at all connections, because one may have been on its way into the server.
	for progress.Sleep(ctx, drainPoll) {
		leaving := s.connsAt(chosen)
		for _, c := range leaving {
			c.sendAway()
		}
		if !slices.ContainsFunc(leaving, (*conn).needsDrain) {
			break
		}
	}
	for _, c := range s.connsAt(chosen) {
		c.Abort()
	}
}

// connsAt returns the connections of clients that chosen selects.
func (s *Server) connsAt(chosen func(Listener) bool) (conns []*conn) {
	s.clients.Each(func(c *conn) {
		if !c.relayed && chosen(c.at) {
			conns = append(conns, c)
		}
	})
	return conns
}
