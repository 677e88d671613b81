package serve

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"edged/internal/login"
	"edged/internal/quorum"
	"edged/node/board"

	"edged/node/cluster"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/kafka"
)

// kafkaBroker serves Kafka's protocol; see kafka.Broker.
type kafkaBroker Native

// Kafka returns the handler of Kafka requests, except those for consumer groups.
func (srv *Server) Kafka() kafka.Broker { return kafkaBroker(srv.Native()) }

func (b kafkaBroker) Caller(nc net.Conn) login.Caller         { return b.srv.Node.Caller(nc) }
func (b kafkaBroker) Keeps(at kafka.Listener) bool            { return b.srv.Node.Keeps(at) }
func (b kafkaBroker) DiskDelay() time.Duration                { return b.srv.Node.DiskDelay() }
func (b kafkaBroker) NodeText(node record.NodeID) string      { return b.srv.View.NodeText(node) }
func (b kafkaBroker) LargestBatch(topic string) int32         { return b.srv.Node.LargestBatch(topic) }
func (b kafkaBroker) Flush(ctx context.Context, topic string) { b.srv.Node.Flush(ctx, topic) }

// Cluster returns the cluster as a client of the listener should see it.
func (b kafkaBroker) Cluster(at kafka.Listener) kafka.Cluster {
	srv := b.srv
	self := srv.Node.Identity()
	c := kafka.Cluster{Self: self.Node, Controller: self.Node, Outdated: srv.Node.Outdated(), Joining: srv.Node.Member() != nil}
	if !self.Cluster.IsZero() {
		c.ID = self.Cluster.String()
	}
	up := srv.View.Up()
	// Clients forget the brokers that an answer leaves out, and would then have only this node to ask.
	mayBeCutOff := !srv.View.MayElect(record.MetadataGroup)
	for _, node := range srv.View.Members(srv.View.Picture()) {
		if !up[node.ID] && !mayBeCutOff && !srv.View.IsHiddenLeader(node.ID) {
			continue
		}
		listeners := node.KafkaAddr
		if node.ID == self.Node {
			listeners = srv.Node.KafkaAddr() // the metadata may lag behind
		}
		if e, ok := srv.endpoint(at, node.ID, listeners); ok {
			e.Rack = node.Zone
			c.Nodes = append(c.Nodes, e)
		}
	}
	if len(c.Nodes) == 0 {
		if e, ok := srv.endpoint(at, self.Node, srv.Node.KafkaAddr()); ok {
			c.Nodes = []kafka.Endpoint{e}
		}
	}
	if leader := srv.View.MetadataLeader(); slices.ContainsFunc(c.Nodes, func(e kafka.Endpoint) bool { return e.ID == leader }) {
		c.Controller = leader
	}
	return c
}

// endpoint is endpointFor with the node's address on the client's network. In a container a loopback address that was
// set stays. It is that of the container's host, whose clients come through a published port and only seem to be elsewhere.
func (srv *Server) endpoint(at kafka.Listener, id record.NodeID, listeners string) (kafka.Endpoint, bool) {
	listeners = srv.Node.Readdress(at, id, listeners)
	if (at.Name != "" || srv.Settings.KafkaAdvertise != "") && board.InContainer() {
		at.Remote = "127.0.0.1:0"
	}
	return endpointFor(at, id, listeners)
}

// endpointFor picks the address of a node for a client that is connected to one of our listeners. A node with an
// address on loopback is on this machine: a client elsewhere reaches it at the address that it used for this node.
func endpointFor(at kafka.Listener, id record.NodeID, listeners string) (kafka.Endpoint, bool) {
	for _, l := range cluster.KafkaListeners(listeners) {
		if l.Name != at.Name {
			continue
		}
		host, port, err := net.SplitHostPort(l.Addr)
		p, err2 := strconv.ParseUint(port, 10, 16)
		if err != nil || err2 != nil {
			return kafka.Endpoint{}, false
		}
		if isLoopback(host) && !isLoopback(hostOf(at.Remote)) {
			host = hostOf(at.Local)
		}
		return kafka.Endpoint{ID: id, Host: host, Port: int32(p)}, true
	}
	return kafka.Endpoint{}, false
}

func hostOf(addr string) string {
	if ap, err := netip.ParseAddrPort(addr); err == nil {
		return ap.Addr().Unmap().WithZone("").String()
	}
	return ""
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.Unmap().IsLoopback()
}

// Topics returns all topics by name. kafka-go keeps this answer for seconds, and fails each write to a partition that
// has no leader in it. So Topics waits for elections, and for a started node to catch up. It does not wait for a
// partition that has lost its majority: that may take long, and would hold up all clients.
func (b kafkaBroker) Topics(ctx context.Context) (out []kafka.Topic) {
	if b.srv.Node.Member() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, electionWaitTimeout)
	defer cancel()
	_ = b.srv.View.Await(ctx, func(p *metadata.Picture) bool {
		out = nil
		settled, up := b.srv.View.CaughtUp(), b.srv.View.Up()
		for _, t := range p.Topics() {
			if !t.Internal() {
				topic := b.srv.kafkaTopic(t, up)
				out = append(out, topic)
				settled = settled && !inElection(topic, up)
			}
		}
		return settled
	})
	return out
}

// inElection reports whether a partition of a topic has no connected leader, but a majority that can elect one.
func inElection(t kafka.Topic, up map[record.NodeID]bool) bool {
	return slices.ContainsFunc(t.Partitions, func(p kafka.Partition) bool {
		online := len(p.Replicas) - len(p.Offline)
		return !up[p.Leader] && online >= quorum.Majority(len(p.Replicas))
	})
}

// Topic returns the topic of a name.
func (b kafkaBroker) Topic(name string) (kafka.Topic, error) {
	t := b.srv.View.Picture().Topic(name)
	if err := b.usable(t, func() string { return name }); err != nil {
		return kafka.Topic{}, err
	}
	return b.srv.kafkaTopic(t, b.srv.View.Up()), nil
}

// TopicName returns the name of the topic with an id.
func (b kafkaBroker) TopicName(id record.TopicID) (string, error) {
	t := b.srv.View.Picture().TopicByID(id)
	if err := b.usable(t, id.String); err != nil {
		return "", err
	}
	return t.Name, nil
}

// usable returns an error if clients cannot use a topic. t is nil for an unknown topic.
func (b kafkaBroker) usable(t *metadata.Topic, asked func() string) error {
	if err := b.srv.Node.Member(); err != nil {
		return err
	}
	if t == nil {
		return b.srv.View.UnknownTopic(asked())
	}
	return checkNotInternal(t.Name)
}

func (srv *Server) kafkaTopic(t *metadata.Topic, up map[record.NodeID]bool) kafka.Topic {
	out := kafka.Topic{Name: t.Name, ID: t.ID, Internal: t.Internal(), Partitions: make([]kafka.Partition, len(t.Partitions))}
	for i, mp := range t.Partitions {
		d := srv.View.Describe(mp, up)
		p := kafka.Partition{Leader: d.Leader, Epoch: d.Epoch, Replicas: d.Replicas, ISR: d.InSync, Adding: cluster.NodesOf(mp.Adding), Removing: cluster.NodesOf(mp.Removing)}
		p.Target = srv.View.Picture().MoveTarget(mp.Group)
		if p.Leader == record.NoNode {
			if hidden, ok := srv.View.HiddenLeader(mp.Group); ok {
				p.Leader, p.Epoch, p.ISR = hidden.Leader, hidden.Epoch, []record.NodeID{hidden.Leader}
			}
		}
		for _, r := range d.Replicas {
			if !up[r] {
				p.Offline = append(p.Offline, r)
			}
		}
		out.Partitions[i] = p
	}
	return out
}
