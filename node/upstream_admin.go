package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"edged/node/board"
	"edged/record"
	"edged/transport/wire"
)

// opReload tells the leader of partitions that their upstream checkpoints were reset. Older software refuses it, and
// notices the reset at its next checkpoint.
const opReload byte = 26 // []record.TopicPartition -> nothing

const (
	// sourceTimeout bounds a question to the upstream cluster for an operator, who gets an answer while the link is down too.
	sourceTimeout = 8 * time.Second
	// maxUpstreamProblem bounds the text for one partition, so that those of a node fit in a frame.
	maxUpstreamProblem = 400
)

var _ wire.UpstreamAdmin = nativeBroker{}

// UpstreamStatus returns the partitions that this node forwards or fetches; see wire.UpstreamAdmin.
func (b nativeBroker) UpstreamStatus(context.Context) (all []wire.UpstreamPartition) {
	if b.n.ports.upstream == nil {
		for tp := range b.n.ledUpstream(b.n.view.Picture()) {
			all = append(all, wire.UpstreamPartition{Topic: tp.Topic, Partition: tp.Partition, Behind: -1, Problem: errNoUpstream.Error()})
		}
		return all
	}
	for _, s := range b.n.ports.upstream.Status() {
		all = append(all, wire.UpstreamPartition{Topic: s.Topic, Partition: s.Partition, Behind: s.Behind,
			ClosedMs: s.Closed.Milliseconds(), Problem: fmt.Sprintf("%.*s", maxUpstreamProblem, s.Problem)})
	}
	return all
}

// UpstreamOffsets asks the upstream cluster for offsets of the source of a topic; see wire.UpstreamAdmin.
func (b nativeBroker) UpstreamOffsets(ctx context.Context, req wire.UpstreamOffsetsRequest) (resp wire.UpstreamOffsetsResponse, _ error) {
	t := b.n.view.Picture().Topic(req.Topic)
	switch {
	case t == nil:
		return resp, b.n.view.UnknownTopic(req.Topic)
	case !upstreamTarget(t).Down || req.At < wire.AtStart:
		return resp, fmt.Errorf("%w: it needs a topic with upstream.from, and a time", record.ErrInvalidRequest)
	case b.n.ports.upstream == nil:
		resp.Problem = "the node that was asked lacks the setting upstream"
		return resp, nil
	}
	timeout := sourceTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	offset, log, err := b.n.ports.upstream.SourceOffset(ctx, upstreamTarget(t).Topic, req.Partition, req.At)
	if err != nil {
		resp.Problem = err.Error()
		return resp, nil
	}
	return wire.UpstreamOffsetsResponse{Offset: offset, Start: log.Start, End: log.End}, nil
}

// announceReset makes the leaders of partitions load their checkpoints, which an operator has changed.
func (n *Node) announceReset(ctx context.Context, partitions []record.TopicPartition) {
	byLeader, topics := map[record.NodeID][]record.TopicPartition{}, map[string]bool{}
	for _, tp := range partitions {
		if !topics[tp.Topic] {
			topics[tp.Topic] = true
			n.infoEvent(board.EventUpstream, fmt.Sprintf("the upstream position of topic %s was reset", tp.Topic))
		}
		if at, _, err := n.view.Locate(tp.Topic, tp.Partition); err == nil {
			leader, _ := n.view.Leader(at.Partition.Group)
			byLeader[leader] = append(byLeader[leader], tp)
		}
	}
	delete(byLeader, record.NoNode) // the next leader loads the checkpoint anyway
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for leader, led := range byLeader {
		if leader == n.view.Self() {
			n.reloadUpstream(led)
			continue
		}
		calls.Go(func() {
			if err := n.call(ctx, leader, opReload, led, new(any)); err != nil {
				n.log.Warn("a node notices the reset of upstream only at its next checkpoint", "node", leader, "err", err)
			}
		})
	}
	calls.Wait()
}

func (n *Node) handleReload(body []byte) error {
	var partitions []record.TopicPartition
	if err := decodeBody(body, &partitions); err != nil {
		return err
	}
	if err := n.serve.Node.Ready(); err != nil {
		return err
	}
	n.reloadUpstream(partitions)
	return nil
}

func (n *Node) reloadUpstream(partitions []record.TopicPartition) {
	for _, tp := range partitions {
		if n.ports.upstream != nil {
			n.ports.upstream.Reload(tp)
		}
	}
}

// growTopic adds partitions to a topic that comes from upstream, if it has fewer than its source.
func (n *Node) growTopic(ctx context.Context, topic string, partitions int32) error {
	t := n.view.Picture().Topic(topic)
	if t == nil || int32(len(t.Partitions)) >= partitions {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	if err := n.Broker().AlterTopic(ctx, wire.AlterTopicRequest{Name: topic, Partitions: partitions}); err != nil {
		return err
	}
	n.infoEvent(board.EventUpstream, fmt.Sprintf("topic %s now has %d partitions instead of %d, like topic %s upstream",
		topic, partitions, len(t.Partitions), t.Configs.UpstreamFrom))
	return nil
}

// checkpointRefusals returns a function that records a refused change of checkpoints, at most once a minute. Kafka's
// responses have no room for the reason, and its clients retry.
func (n *Node) checkpointRefusals() func(error) {
	var last atomic.Pointer[time.Time]
	return func(err error) {
		if at := last.Load(); (at == nil || time.Since(*at) > time.Minute) && last.CompareAndSwap(at, new(time.Now())) {
			n.warnEvent(board.EventUpstream, "a Kafka client was refused: "+err.Error())
		}
	}
}
