package bridges

import (
	"context"
	"slices"

	"edged/internal/loss"
	"edged/node/metadata"
	"edged/node/mqtt/route"
	"edged/record"
	packets "edged/transport/mqtt"
	"edged/transport/wire"
)

// A new rule of mqtt-map moves a bridge's topics to another log, while its backlog waits in the former log. So the
// bridge's setup in the metadata keeps each log that the bridge has read, as long as MQTT uses that log. Retention then
// waits for the bridge there, and the bridge reads that log first. A log that has left the setup is not read again.

// formerTopics returns the logs that a bridge reads beside those that its rules need now.
func (m *Manager) formerTopics(p *metadata.Picture, name string, needed []string) []string {
	known := p.Bridge(name)
	if known == nil {
		return nil
	}
	rules, _ := m.Settings.MQTTRules() // The node does not start with invalid rules.
	inUse, _ := route.LogTopics("#", rules)
	return slices.DeleteFunc(topicsOf(*known), func(topic string) bool {
		isInUse := topic == packets.DefaultTopic || slices.Contains(inUse, topic)
		return !isInUse || slices.Contains(needed, topic)
	})
}

// noteEnds remembers where the logs of a bridge end when its settings change. Manager.mu is held.
func (m *Manager) noteEnds(b *localBridge) {
	known := m.View.Picture().Bridge(b.spec.Name)
	if known == nil || m.View.Host() == nil {
		return
	}
	for _, name := range topicsOf(*known) {
		for number := int32(0); ; number++ {
			_, part, err := m.View.Locate(name, number)
			if err != nil || part == nil {
				break
			}
			m.endsAtReload[record.TopicPartition{Topic: name, Partition: number}] = part.HighWatermark()
		}
	}
}

// backlogIn returns an upper bound of the messages that a bridge has left in a log. The messages that have come since
// the change of the settings are no backlog.
func (m *Manager) backlogIn(ctx context.Context, name, topic string) (count int64, _ error) {
	t := m.View.Picture().Topic(topic)
	if t == nil {
		return 0, nil
	}
	for number := range int32(len(t.Partitions)) {
		tp := record.TopicPartition{Topic: topic, Partition: number}
		stored, err := m.Checkpoint(ctx, name, tp)
		if err != nil {
			return 0, err
		}
		now, err := m.Router.Offsets(ctx, topic, number, wire.AtStart)
		if err != nil {
			return 0, err
		}
		m.mu.Lock()
		end, isReloaded := m.endsAtReload[tp]
		m.mu.Unlock()
		if !isReloaded {
			first, _ := m.MQTT().FirstAppended(tp)
			end = min(now.HighWatermark, first)
		}
		if stored.Offset >= 0 {
			count += int64(max(end-stored.Offset, 0))
		}
	}
	return count, nil
}

// droppedBacklogs returns what the bridges would lose if this node's setups changed from was to now.
func (m *Manager) droppedBacklogs(
	ctx context.Context, was, now []metadata.BridgeSetup,
) (dropped []loss.Loss, _ error) {
	for _, old := range was {
		for _, topic := range old.Topics {
			reads := func(s metadata.BridgeSetup) bool { return s.Name == old.Name && slices.Contains(s.Topics, topic) }
			if slices.ContainsFunc(now, reads) {
				continue
			}
			if !m.hasEnded(old.Name) { // The last checkpoints are still on their way.
				return nil, record.ErrNotReady
			}
			count, err := m.backlogIn(ctx, old.Name, topic)
			if err != nil {
				return nil, err
			}
			dropped = append(dropped, loss.Loss{
				Kind: loss.Bridge, Reader: old.Name, Topic: topic, Count: count, AtMost: true,
				Cause: "they were still waiting when the bridge was removed or renamed, or the topic left mqtt-map",
			})
		}
	}
	return dropped, nil
}
