package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"edged/gossip"
	"edged/internal/resync"
	"edged/internal/split"
	"edged/internal/unread"
	"edged/metadata"
	"edged/node/board"
	"edged/node/serve"
	"edged/node/trust"
	"edged/partition"
	"edged/record"
	"edged/transport/peer"
	"edged/transport/wire"

	"github.com/vmihailenco/msgpack/v5"
)

// callTimeout bounds most calls to another node.
const callTimeout = 2 * time.Second

// Calls between nodes, by the first byte. Bodies are msgpack. The peer transport bounds their size.
const (
	opInfo      byte = 1  // -> infoAnswer
	opForm      byte = 2  // a formation message -> a formation message
	opJoin      byte = 3  // metadata.NodeInfo -> welcome
	opPropose   byte = 4  // a metadata command -> proposeAnswer
	opTransfer  byte = 5  // serve.Transfer -> serve.Transferred
	opDescribe  byte = 6  // nothing -> wire.NodeDescription
	opTrim      byte = 7  // retention.TrimRequest -> nothing
	opEvents    byte = 8  // wire.EventsRequest -> []wire.NodeEvent
	opNetwork   byte = 9  // networkCall -> []wire.Reach
	opReadmit   byte = 10 // nothing -> readmission
	opLagging   byte = 11 // lagCall -> nothing
	opFeature   byte = 12 // record.Feature -> nothing
	opClient    byte = 13 // a Kafka client -> time.Duration
	opForward   byte = 14 // serve.ForwardedSwap -> serve.Forwarded; of record.UpstreamTopics
	opSegment   byte = 15 // retention.SegmentRequest -> retention.SegmentPart; of record.CompactedTopics
	opProofs    byte = 16 // nothing -> trust.Proofs; of record.Users
	opCompacted byte = 17 // record.GroupID -> retention.CompactionProgress; of record.CompactedTopics
	opKeys      byte = 20 // trust.KeysCall -> metadata.RevokedCertificate; of record.Revocations
	opShortage  byte = 24 // retention.Shortage -> retention.Relief; older software refuses it
)

// infoAnswer is what a node reports beside its identity.
type infoAnswer struct {
	Expect int
	Now    int64 // of its clock, ms
}

// joinAnswer is the answer to a node that has joined: the cluster, and the voters of the metadata.
type joinAnswer struct {
	Cluster record.ClusterID
	Voters  []record.NodeID
}

// proposeAnswer has the result of a command. Most results are empty: the other node finds the change in its own copy.
type proposeAnswer struct {
	Index int64 // log index that the answering node has applied
	First int64 // of a producer id block
	Count int32
}

func encodeCall(op byte, body any) ([]byte, error) {
	b, err := msgpack.Marshal(body)
	if err != nil {
		return nil, err
	}
	return append([]byte{op}, b...), nil
}

// decodeBody decodes what another node sent. It skips over the whole body first, because the library allocates as many
// elements as a list claims to have.
func decodeBody(b []byte, into any) error {
	err := msgpack.NewDecoder(bytes.NewReader(b)).Skip()
	if err == nil {
		err = msgpack.Unmarshal(b, into)
	}
	if err != nil {
		return fmt.Errorf("a call between nodes: %v: %w", err, record.ErrInvalidRequest)
	}
	return nil
}

// peerHandler handles what the connections to other nodes report.
type peerHandler struct{ n *Node }

func (h peerHandler) PeerUp(id peer.Identity) {
	if host := h.n.view.Host(); host != nil {
		host.PeerUp(id.Node, id.Boot)
	}
	h.n.board.Events.Add(board.EventMembership, h.n.view.NodeText(id.Node)+" is connected")
	h.n.health.refusals.forget(id.Node)
	h.n.view.NodeConnected(id.Node)
	h.n.resync.Connected()
	_ = h.n.split.Rejoined(id.Node) // after an error the problem stays until the next connection
	h.n.ports.trust.NoteCertificate(id.Node)
	h.n.wake()
}

func (h peerHandler) PeerDown(node record.NodeID, boot record.BootID, refused bool) {
	if host := h.n.view.Host(); host != nil {
		host.PeerDown(node, boot, refused)
	}
	h.n.board.Events.Add(board.EventMembership, h.n.view.NodeText(node)+" is lost")
	h.n.view.NodeLost(node)
	h.n.wake()
}

func (h peerHandler) PeerFrame(node record.NodeID, boot record.BootID, class peer.Class, payload []byte) {
	if host := h.n.view.Host(); host != nil {
		c := partition.Control
		if class == peer.Data {
			c = partition.Data
		}
		host.PeerFrame(node, boot, c, payload)
	}
}

func (h peerHandler) PeerRefused(node record.NodeID, addr string, err error) {
	if errors.Is(err, peer.ErrSelf) || errors.Is(err, peer.ErrWrongNode) {
		return // the address belongs to another node now; gossip will bring the new one
	}
	var theirs *peer.RemoteRefusal
	if errors.As(err, &theirs) && h.n.keepsOut(node) {
		return // lost nodes may have gone on as a cluster, and removed this node there
	}
	if h.n.health.refusals.add(node, addr, err) {
		h.n.warnEvent(board.EventMembership, "peer refused: "+err.Error(), "addr", addr)
	}
	if errors.As(err, &theirs) {
		h.n.onTwin(node, err)
	}
	h.n.onRefusal(split.Member{Node: node, Addr: addr}, err)
}

// PeerCall answers a call of another node.
func (h peerHandler) PeerCall(ctx context.Context, from peer.Identity, payload []byte) ([]byte, error) {
	if len(payload) == 0 {
		return nil, record.ErrInvalidRequest
	}
	op, body := payload[0], payload[1:]
	var answer any
	var err error
	switch op {
	case opInfo:
		answer = infoAnswer{Expect: h.n.cfg.BootstrapExpect, Now: h.n.opts.Wall().UnixMilli()}
	case opForm:
		return h.n.handleForm(from, body)
	case resync.OpShow, resync.OpReport, resync.OpTakeover:
		return h.n.resync.Answer(from.Node, op, body)
	case opJoin:
		answer, err = h.n.handleJoin(ctx, from, body)
	case opPropose:
		answer, err = h.n.handlePropose(ctx, from, body)
	case opAwaited:
		answer, err = h.n.handleAwaited(body)
	case opTransfer:
		var call serve.Transfer
		if err = decodeBody(body, &call); err == nil {
			answer, err = h.n.serve.Transfer(ctx, call)
		}
	case opDescribe:
		answer, err = h.n.describeSelf(), nil
	case opNetwork:
		answer, err = h.n.handleNetwork(ctx, body)
	case opEvents:
		answer, err = h.n.handleEvents(ctx, from, body)
	case opReadmit:
		answer, err = h.n.readmit(from)
	case opStandAside:
		answer, err = h.n.handleStandAside(from, body)
	case opLagging:
		answer, err = h.n.handleLagReport(from, body)
	case opTrim, opShortage, opSegment, opCompacted, opRetentionSurvey:
		answer, err = h.n.retentionCall(from.Node, op, body)
	case opQueueSave, opQueueSurvey:
		answer, err = h.n.ports.mqttQueues.Load().answer(ctx, op, body)
	case opForward:
		var call serve.ForwardedSwap
		if err = decodeBody(body, &call); err == nil {
			answer, err = h.n.serve.SwapForwardedHere(ctx, call)
		}
	case opCoordinate:
		answer, err = h.n.handleCoordinate(ctx, body)
	case opTransact:
		err = h.n.handleStep(ctx, body)
	case opReload:
		err = h.n.handleReload(body)
	case opBridge:
		answer, err = h.n.handleBridge(ctx, body)
	case opReplicas:
		answer, err = h.n.handleReplicas(body)
	case opMeasure:
		answer, err = h.n.handleMeasure(ctx, body)
	case opSplit:
		answer, err = h.n.handleSplit(body)
	case opSalvage:
		answer, err = h.n.handleSalvage(body)
	case opLosses, unread.OpCommits, unread.OpTally:
		answer, err = h.n.lossCall(ctx, op, body)
	case opProofs:
		answer = h.n.ports.trust.Proofs()
	case opUpgrade:
		answer = h.n.upgrade.Progress()
	case opFeature:
		answer, err = h.n.handlePrepareFeature(body)
	case opKeys:
		var call trust.KeysCall
		if err = decodeBody(body, &call); err == nil {
			answer, err = h.n.ports.trust.AnswerKeys(ctx, call)
		}
	case opClient:
		var client string
		if err = decodeBody(body, &client); err == nil {
			answer = h.n.ports.kafkaServer.ClientAge(client)
		}
	default:
		return h.n.calls.Answer(ctx, from, payload)
	}
	if err != nil {
		return nil, err
	}
	return msgpack.Marshal(answer)
}

// handleForm answers a message of a node that forms a cluster. These messages have an encoding of their own.
func (n *Node) handleForm(from peer.Identity, body []byte) ([]byte, error) {
	m, err := metadata.DecodeMessage(body)
	if err != nil {
		return nil, err
	}
	if m, err = n.member.Answer(from, m); err != nil {
		return nil, err
	}
	return m.Encode(), nil
}

// handleJoin registers a node that wants to join. Any member may do it; the leader of the metadata decides.
func (n *Node) handleJoin(ctx context.Context, from peer.Identity, body []byte) (joinAnswer, error) {
	var info metadata.NodeInfo
	if err := decodeBody(body, &info); err != nil {
		return joinAnswer{}, err
	}
	c := n.member.cluster.Load()
	p := n.view.Picture()
	if c == nil || p.ClusterID().IsZero() {
		return joinAnswer{}, record.ErrNotReady
	}
	if info.ID != from.Node || info.Instance != from.Instance {
		return joinAnswer{}, fmt.Errorf("node %d asks for node %d: %w", from.Node, info.ID, record.ErrRefused)
	}
	if _, err := n.propose(ctx, &metadata.RegisterNode{NodeInfo: info}); err != nil {
		return joinAnswer{}, err
	}
	w := joinAnswer{Cluster: *c}
	var witnesses []record.NodeID
	for _, v := range n.view.Host().Partition(record.MetadataGroup).View().Voters {
		if p.IsWitness(v.Node()) { // the first voter is the preferred leader
			witnesses = append(witnesses, v.Node())
		} else {
			w.Voters = append(w.Voters, v.Node())
		}
	}
	w.Voters = append(w.Voters, witnesses...)
	return w, nil
}

func (n *Node) askInfo(ctx context.Context, addr string) (peer.Identity, infoAnswer, error) {
	var a infoAnswer
	id, b, err := n.peers.CallAddr(ctx, addr, []byte{opInfo})
	if err == nil {
		err = decodeBody(b, &a)
	}
	return id, a, err
}

// call sends a call to a connected node and decodes the answer.
func (n *Node) call(ctx context.Context, to record.NodeID, op byte, body, into any) error {
	call, err := encodeCall(op, body)
	if err != nil {
		return err
	}
	b, err := n.peers.Call(ctx, to, call)
	if err != nil {
		return err
	}
	return decodeBody(b, into)
}

func nativeAddr(m gossip.Member) string {
	return net.JoinHostPort(m.Host, strconv.Itoa(int(m.NativePort)))
}

// describeNode asks another node to describe itself.
func (n *Node) describeNode(ctx context.Context, id record.NodeID) (wire.NodeDescription, error) {
	var d wire.NodeDescription
	return d, n.call(ctx, id, opDescribe, struct{}{}, &d)
}
