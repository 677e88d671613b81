package wiring

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"edged/internal/finding/detail"
	"edged/node/board"
	"edged/node/metadata"
	"edged/node/serve"
	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

const mib, kib = 1 << 20, 1 << 10

// This file decides how large a message may be. The memory budgets bound only the setting max.message.bytes. A node stores
// and serves every batch that a topic has taken, even if its own budget is smaller.

const (
	// messagePart divides a budget to give its largest message. A node holds several copies of a message on its way.
	messagePart = 16
	// batchHeadroom is what a batch may take beside that, for keys and headers.
	batchHeadroom = record.MaxBatchBytes - 16*mib
	// budgetTimeout is how long a change of max.message.bytes waits for the budget of another node.
	budgetTimeout = 2 * time.Second
)

// largestMessage returns the size of the largest value that a budget allows, in whole MiB.
func largestMessage(budget int64) int64 { return min(budget/messagePart/mib*mib, 16*mib) }

// budgetFor returns the smallest budget that allows batches of a size, in whole MiB.
func budgetFor(batch int64) int64 {
	return max((batch-batchHeadroom+mib-1)/mib*mib*messagePart, board.LeastMemory)
}

// checkBudget returns an error unless the budget of a node allows batches of a size.
func checkBudget(batch int64, node string, budget board.Budget) error {
	most := largestMessage(budget.Bytes) + batchHeadroom
	if batch <= most {
		return nil
	}
	return fmt.Errorf("%w: %s of %d needs a memory budget of %d MiB on every node, and %s has %d MiB (%s), which allows %d; "+
		"raise its memory-limit", record.ErrInvalidConfig, metadata.MaxMessageBytes, batch, budgetFor(batch)/mib, node,
		budget.Bytes/mib, budget.Source, most)
}

// checkMessageBytes returns an error if a command raises max.message.bytes beyond what the cluster allows.
func (n *Node) checkMessageBytes(ctx context.Context, cmd metadata.Command) error {
	batch := metadata.LargeMessageBytes(cmd)
	if batch == 0 {
		return nil
	}
	if alter, ok := cmd.(*metadata.AlterTopic); ok && batch <= int64(n.largestBatch(alter.Name)) {
		return nil // Kafka's AlterConfigs repeats the settings that stay
	}
	name, budget := n.smallestBudget(ctx)
	return checkBudget(batch, name, budget)
}

// smallestBudget returns the node with the smallest memory budget. A node that does not answer does not count, so a dead
// node blocks no change.
func (n *Node) smallestBudget(ctx context.Context) (name string, least board.Budget) {
	ctx, cancel := context.WithTimeout(ctx, budgetTimeout)
	defer cancel()
	members := slices.Clone(n.view.Members(n.view.Picture()))
	nodes := slices.DeleteFunc(members, func(o *metadata.Node) bool { return o.Witness })
	devices := make([]wire.DeviceStatus, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		if node.ID != n.ident.Get().Node {
			wg.Go(func() {
				if d, err := n.describeNode(ctx, node.ID); err == nil {
					devices[i] = d.Device
				}
			})
		}
	}
	wg.Wait()
	name, least = n.info().Name, n.cfg.Budget()
	if n.cfg.IsWitness() {
		least.Bytes = math.MaxInt64
	}
	for i, d := range devices {
		if d.MemoryBudget > 0 && d.MemoryBudget < least.Bytes {
			name, least = nodes[i].Name, board.Budget{Bytes: d.MemoryBudget, Source: d.MemoryFrom}
		}
	}
	return name, least
}

// largestBatch returns the size of the largest batch that a topic takes, or the default if there is no such topic.
func (b *base) largestBatch(topic string) int32 {
	p := b.view.Picture()
	if t := p.Topic(topic); t != nil {
		return serve.LargestBatch(p, t)
	}
	return metadata.MessageBytesLimit
}

const (
	// packetHeadroom is what an MQTT packet may take beside the largest message, for its topic and properties.
	packetHeadroom = 4 * kib
	// defaultPacket is the largest MQTT packet without mqtt-max-packet.
	defaultPacket = 4*mib + packetHeadroom
)

// largestPacket returns the size of the largest MQTT packet that the settings and the budget allow. The warning is not
// empty if the budget lowers mqtt-max-packet.
func largestPacket(budget board.Budget, asked int64) (bytes int64, warning string) {
	most := largestMessage(budget.Bytes) + packetHeadroom
	if asked > most {
		warning = fmt.Sprintf("mqtt-max-packet of %d needs a memory budget of %d MiB, and this node has %d MiB (%s); "+
			"it takes packets of up to %d bytes until you raise memory-limit",
			asked, budgetFor(batchFor(asked))/mib, budget.Bytes/mib, budget.Source, most)
	}
	return min(cmp.Or(asked, defaultPacket), most), warning
}

// batchFor returns the max.message.bytes for MQTT packets of a size: whole MiB, and batchHeadroom.
func batchFor(packet int64) int64 { return (packet-packetHeadroom+mib-1)/mib*mib + batchHeadroom }

// followsMQTT reports whether MQTT may raise a topic's max.message.bytes: it is not set, or is a result of batchFor.
func followsMQTT(t *metadata.Topic) bool {
	_, set := t.Settings[metadata.MaxMessageBytes]
	return !set || (t.Configs.MaxMessageBytes > mib && t.Configs.MaxMessageBytes%mib == batchHeadroom)
}

// packetLimit returns the size of the largest MQTT packet, and reports a setting that the budget lowers.
func (f *mqttFront) packetLimit() int {
	bytes, warning := largestPacket(f.cfg.Budget(), f.cfg.MQTTMaxPacketBytes())
	if warning != "" {
		f.log.Warn(warning)
		f.problems.add(warning)
	}
	return int(bytes)
}

// raiseForMQTT makes a log topic take a large batch, or returns why it does not; see mqtt.Config.RaiseLimit. The first
// large message does that, so topics of an older release need no step of their own.
func (n *Node) raiseForMQTT(ctx context.Context, topic string, batch int) error {
	t := n.view.Picture().Topic(topic)
	if t == nil || batch <= int(n.largestBatch(topic)) {
		return nil // the append finds the successor of a deleted topic
	}
	limit := batchFor(int64(n.mqtt.server().LargestPacket()))
	if !followsMQTT(t) || topic == mqtt.StateTopic || int64(batch) > limit {
		err := fmt.Errorf("a batch of %d bytes, topic %s takes %d (max.message.bytes): %w",
			batch, topic, n.largestBatch(topic), record.ErrTooLarge)
		return detail.AddNumber(err, detail.BatchSize, int64(batch))
	}
	name, budget := n.smallestBudget(ctx)
	if err := checkBudget(int64(batch), name, budget); err != nil {
		return fmt.Errorf("%w: topic %s: %w", record.ErrTooLarge, topic, err)
	}
	limit = min(limit, largestMessage(budget.Bytes)+batchHeadroom)
	data, err := n.view.Picture().Encode(&metadata.AlterTopic{Name: t.Name, ID: t.ID,
		Set: map[string]string{metadata.MaxMessageBytes: strconv.FormatInt(limit, 10)}})
	if err == nil {
		_, err = n.proposer.ProposeEncoded(ctx, data)
	}
	if err != nil {
		return fmt.Errorf("raise max.message.bytes of topic %s: %w", topic, err)
	}
	return n.view.Await(ctx, func(p *metadata.Picture) bool { return p.TopicByID(t.ID) != t })
}
