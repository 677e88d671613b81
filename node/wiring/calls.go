package wiring

import (
	"context"
	"time"

	"edged/internal/refusals"
	"edged/node/metadata"
	"edged/node/mqtt/queuekeeper"
	"edged/node/repair/split"
	"edged/node/upgrade"
	"edged/record"
	"edged/transport/rpc"
	"edged/transport/wire"
)

// The calls about membership and diagnosis.
const (
	callInfo     = rpc.Call[rpc.Raw, infoAnswer](rpc.Info) // the request is empty
	callForm     = rpc.Call[rpc.Raw, rpc.Raw](rpc.Form)    // a metadata.Message each way
	callJoin     = rpc.Call[metadata.NodeInfo, joinAnswer](rpc.Join)
	callDescribe = rpc.Call[rpc.Nothing, wire.NodeDescription](rpc.Describe)
	callEvents   = rpc.Call[wire.EventsRequest, []wire.NodeEvent](rpc.Events)
	callNetwork  = rpc.Call[networkCall, []wire.Reach](rpc.Network)
)

// callTable lists the calls of other nodes that this node answers. All parts must exist.
func (n *Node) callTable() rpc.Table {
	return rpc.NewTable(
		n.features.Calls(),
		n.proposer.Calls(),
		n.reach.Calls(),
		n.recovery.Calls(),
		n.placement.Calls(),
		n.marker.Calls(),
		n.heal.Calls(),
		n.ownCalls(),
		n.resync.Calls(),
		n.gate.Calls(),
		n.retention.Calls(n.placement.SegmentFetched),
		n.losses.Calls(),
		queuekeeper.Calls(n.ports.mqttQueues.Load),
		n.uplink.Calls(),
		n.bridges.Calls(),
		n.sizes.Calls(),
		n.mqttClients.Calls(),
		n.pairer.Calls(),
		n.finder.Calls(),
		n.drift.Calls(),
		n.ports.devices.Calls(),
		n.ports.trust.Calls(),
		n.serve.Calls(func(client string) time.Duration { return n.ports.kafkaServer.ClientAge(client) }),
	)
}

// ownCalls answers the calls that this package declares.
func (n *Node) ownCalls() []rpc.Handler {
	return []rpc.Handler{
		callGroupUse.Handle(n.handleGroupUse),
		callInfo.Report(func(rpc.Raw) infoAnswer {
			return infoAnswer{Expect: n.cfg.BootstrapExpect, Now: n.opts.Wall().UnixMilli()}
		}),
		callForm.HandleFrom(n.handleForm),
		callJoin.HandleFrom(n.handleJoin),
		callUpgrade.Report(func(rpc.Nothing) upgrade.Progress { return n.upgrade.Progress() }),
		callSplit.Handle(func(_ context.Context, m split.Message) (split.Message, error) { return n.split.Receive(m) }),

		callDescribe.Report(func(rpc.Nothing) wire.NodeDescription { return n.describeSelf() }),
		callEvents.Handle(func(ctx context.Context, req wire.EventsRequest) ([]wire.NodeEvent, error) {
			return n.awaitEvents(ctx, req), nil
		}),
		callNetwork.Handle(n.handleNetwork),
		callCertificates.Report(n.ownCertificates),
		callRefusals.Report(n.ownRefusals),
		callSignIns.Report(func(asked []refusals.Question) []refusals.Reply { return n.ports.auth.Replies(asked) }),
		callLock.Report(n.ownLock),
		callKafkaClients.Report(n.ownKafkaClients),
	}
}

// Call implements rpc.Peers, also for parts that are made before the peer transport.
func (h peerHandler) Call(ctx context.Context, to record.NodeID, payload []byte) ([]byte, error) {
	return h.n.peers.Call(ctx, to, payload)
}
