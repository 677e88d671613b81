package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"edged/internal/bridge"
	"edged/mqtt"
	"edged/node/serve"
	"edged/record"
	"edged/transport/wire"
)

// bridgeGroup begins the name of the group that holds the checkpoints of a bridge; see consumergroup.HoldsCheckpoints.
const bridgeGroup = "edged-upstream."

// checkpointTimeout bounds a request to the cluster, so that a bridge can report a node that does not answer.
const checkpointTimeout = 20 * time.Second

// bridgeSite implements bridge.Site: this cluster, as one bridge uses it.
type bridgeSite struct {
	mqtt.BridgeEnd
	n      *Node
	topics []string // that it reads
}

func (s bridgeSite) Sources(ctx context.Context) (all []bridge.Source, _ error) {
	if err := s.Open(ctx); err != nil {
		return nil, err
	}
	for _, name := range s.topics {
		id, partitions, err := s.n.localTopic(name)
		if err != nil && !errors.Is(err, record.ErrUnknownTopic) {
			return nil, err
		}
		for i := range partitions {
			all = append(all, bridge.Source{TopicPartition: record.TopicPartition{Topic: name, Partition: i}, ID: id})
		}
	}
	return all, nil
}

func (s bridgeSite) Bounds(ctx context.Context, src bridge.Source, since int64) (first, end record.Offset, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	if since <= 0 {
		since = wire.AtStart
	}
	at, err := s.n.ports.router.Offsets(ctx, src.Topic, src.Partition, since)
	if at.Offset < 0 {
		at.Offset = at.HighWatermark
	}
	return at.Offset, at.HighWatermark, err
}

func (s bridgeSite) SetAside(ctx context.Context, r bridge.Refusal) error {
	source := "bridge " + s.Name
	if r.Source.Topic != "" {
		source = r.Source.TopicPartition.String()
	}
	return s.n.uplink.SetAside(ctx, source, fmt.Sprintf("bridge %s: %s", s.Name, r.Reason), []record.Record{s.Record(r.Message)})
}

// Swap keeps the bridge's own state as the checkpoint of the state log, which no bridge reads.
func (s bridgeSite) Swap(ctx context.Context, tp record.TopicPartition, was, now bridge.Checkpoint) (bridge.Checkpoint, error) {
	if tp == (record.TopicPartition{}) {
		if err := s.Open(ctx); err != nil {
			return was, err
		}
		tp.Topic = mqtt.StateTopic
	}
	return s.n.swapBridge(ctx, s.Name, tp, was, now)
}

// swapBridge is a compare-and-swap of a bridge's checkpoint.
func (n *Node) swapBridge(
	ctx context.Context, name string, tp record.TopicPartition, was, now bridge.Checkpoint,
) (bridge.Checkpoint, error) {
	if err := n.requireFeature(record.MQTTBridges); err != nil { // an older coordinator would take the Kafka upstream's group
		return was, err
	}
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	stored, err := n.serve.SwapForwarded(ctx, serve.ForwardedSwap{Group: bridgeGroup + name,
		Topic: tp.Topic, Partition: tp.Partition, Was: serve.Forwarded(was), Now: serve.Forwarded(now)})
	return bridge.Checkpoint(stored), err
}

// bridgeCheckpoint reads a bridge's checkpoint.
func (n *Node) bridgeCheckpoint(ctx context.Context, name string, tp record.TopicPartition) (bridge.Checkpoint, error) {
	return n.swapBridge(ctx, name, tp, bridge.Checkpoint{}, bridge.Checkpoint{})
}
