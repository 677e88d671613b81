package wiring

import (
	"context"
	"net"
	"time"

	"edged/internal/login"
	"edged/internal/rights"
	"edged/node/board"
	"edged/node/health/verdict"
	"edged/node/metadata"
	"edged/node/security/users"
	"edged/node/serve"
	"edged/partition"
	"edged/record"
	"edged/transport/kafka"
	"edged/transport/peer"
	"edged/transport/wire"
)

// nativeBroker serves the native protocol. Package serve has the requests about the cluster and its records; those about
// single nodes are in describe.go, events.go and network.go. The other embedded parts answer their own.
type nativeBroker struct {
	serve.Native
	wire.UpstreamAdmin
	wire.BridgeAdmin
	wire.TopicSizer
	*users.Registry
	n *Node
}

func (b nativeBroker) WhyUnknown() error                       { return b.n.admission.WhyUnknown() }
func (b nativeBroker) MustWait(nc net.Conn) bool               { return b.n.admission.MustAwaitCatchUp(nc) }
func (b nativeBroker) Caller(nc net.Conn) login.Caller         { return b.n.ports.trust.Caller(nc) }
func (b nativeBroker) NodesHaveCertificates() bool             { return b.n.ports.trust.Proofs().TLS }
func (b nativeBroker) CheckClientWrite(topic string) error     { return serve.CheckClientWrite(topic) }
func (b nativeBroker) LargestBatch(topic string) int32         { return b.n.largestBatch(topic) }
func (b nativeBroker) Flush(ctx context.Context, topic string) { b.n.mqtt.flush(ctx, topic) }

func (b nativeBroker) Readdress(nc net.Conn, node wire.Node) wire.Node {
	return b.n.reach.Guide().ReaddressNative(nc, node)
}

func (b nativeBroker) Relay(ctx context.Context, addr string) (net.Conn, error) {
	return b.n.reach.Guide().DialRelay(ctx, addr)
}

// Revoke makes the whole cluster refuse certificates or the present gossip key; see wire.Broker.
func (b nativeBroker) Revoke(ctx context.Context, req wire.RevokeRequest) (resp wire.RevokeResponse, err error) {
	if err := b.n.notReady(); err != nil {
		return resp, err
	}
	return b.n.ports.trust.Revoke(ctx, req)
}

// Hello names the cluster of a restarting node before its Raft groups run; see wire.Broker.
func (b nativeBroker) Hello() wire.HelloInfo {
	hello := b.Native.Hello()
	if hello.ClusterID != "" {
		return hello
	}
	hello.Ready = false
	if stored := b.n.ident.Get().Cluster; !stored.IsZero() {
		hello.ClusterID = stored.String()
	}
	return hello
}

// RemoveNode keeps a copy of the authority's key in the cluster; see wire.Broker.
func (b nativeBroker) RemoveNode(ctx context.Context, req wire.RemoveNodeRequest) (resp wire.RemoveNodeResponse, err error) {
	if !req.Cancel { // A refusal of only the last step would leave the node drained.
		if err := b.n.proposer.CheckRequester(ctx, &metadata.RemoveNode{ID: req.Node}); err != nil {
			return resp, err
		}
	}
	if !req.Stolen && !req.Cancel {
		if err := b.n.pairer.MayRemove(ctx, req.Node); err != nil {
			return resp, err
		}
	}
	return b.Native.RemoveNode(ctx, req)
}

// brokerDeps implements serve.Node and trust.Node.
type brokerDeps struct{ n *Node }

func (s brokerDeps) Identity() peer.Identity { return s.n.identity() }
func (s brokerDeps) Member() error           { return s.n.notMember() }
func (s brokerDeps) Ready() error            { return s.n.notReady() }
func (s brokerDeps) Failure() error          { return s.n.failure() }
func (s brokerDeps) Outdated() bool          { return s.n.health.outdated.text() != "" }
func (s brokerDeps) KafkaAddr() string       { return s.n.kafkaAddr() }
func (s brokerDeps) AddProblem(text string)  { s.n.problems.add(text) }
func (s brokerDeps) Note(kind, text string)  { s.n.warnEvent(kind, text) }

func (s brokerDeps) Propose(ctx context.Context, cmd metadata.Command) (metadata.ProducerIDBlock, error) {
	return s.n.proposer.Propose(ctx, cmd)
}

func (s brokerDeps) PutUser(ctx context.Context, user rights.User) error {
	return s.n.users.Add(ctx, user)
}

func (s brokerDeps) Change(ctx context.Context, cmd metadata.Command) error {
	return s.n.users.Change(ctx, cmd)
}

// Status adds what the site outlasts; see wire.Broker. The metrics do without it, because it may ask other nodes.
func (b nativeBroker) Status(ctx context.Context) (wire.Status, error) {
	status, err := b.Native.Status(ctx)
	if err != nil {
		return status, err
	}
	status.Outlasts = b.n.outlast.Outlasts(ctx)
	return status, nil
}

func (s brokerDeps) Verdict() verdict.Verdict          { return s.n.reach.Verdict() }
func (s brokerDeps) Full(node record.NodeID) bool      { return s.n.retention.IsFull(node) }
func (s brokerDeps) Limited(who rights.Who, err error) { s.n.ports.auth.Limited(who, err) }
func (s brokerDeps) CheckpointsRefused(err error)      { s.n.ports.refusedCheckpoints(err) }
func (s brokerDeps) GroupWaits(text string)            { s.n.warnEvent(board.EventLimit, text) }

func (s brokerDeps) CheckpointsReset(ctx context.Context, partitions []record.TopicPartition) {
	s.n.uplink.AnnounceReset(ctx, partitions)
}

func (s brokerDeps) Readdress(at kafka.Listener, node record.NodeID, listeners string) string {
	return s.n.reach.Guide().ReaddressKafka(at, node, listeners)
}

func (s brokerDeps) RoomForValues(t *metadata.Topic, part *partition.Partition) error {
	return s.n.retention.RoomForValues(t, part)
}

func (s brokerDeps) MoveLogStart(ctx context.Context, r *partition.LogStartRequest, cause string) {
	s.n.losses.MoveLogStart(ctx, r, cause)
}

func (s brokerDeps) Caller(nc net.Conn) login.Caller         { return s.n.ports.trust.Caller(nc) }
func (s brokerDeps) Keeps(at kafka.Listener) bool            { return s.n.reach.KeepsKafkaClient(at) }
func (s brokerDeps) DiskDelay() time.Duration                { return s.n.diskDelay() }
func (s brokerDeps) LargestBatch(topic string) int32         { return s.n.largestBatch(topic) }
func (s brokerDeps) Flush(ctx context.Context, topic string) { s.n.mqtt.flush(ctx, topic) }
