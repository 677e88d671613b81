package wiring

import (
	"slices"

	"edged/node/metadata"
	"edged/node/retention"
	"edged/node/retention/keeprule"
	"edged/record"
)

// openRetention makes the owner of retention, disk room and compaction. The store must be open.
func (n *Node) openRetention() {
	n.retention = retention.New(n.ctx, retention.Config{
		Node: retentionDeps{n}, Peers: peerHandler{n}, View: n.view, Store: n.store, Board: &n.board, Logger: n.log,
		Losses: n.losses, Progress: n.progress,
		Dir: n.dataDir(), Started: n.started, Wall: n.opts.Wall, MemTable: n.memory.MemTable, KeyMemory: n.memory.Keys,
	})
}

// retentionDeps implements retention.Node.
type retentionDeps struct{ n *Node }

func (d retentionDeps) Failure() error { return d.n.failure() }
func (d retentionDeps) WakeJanitor()   { d.n.janitor.wake() }
func (d retentionDeps) Go(f func())    { d.n.wg.Go(f) }

func (d retentionDeps) ArrivedUpstream(t *metadata.Topic, number int) record.Offset {
	return d.n.uplink.Arrived(t, number)
}

func (d retentionDeps) SentByBridges(t *metadata.Topic, number int) record.Offset {
	return d.n.bridges.Sent(t, number)
}

func (d retentionDeps) KeepsForBridges(t *metadata.Topic) bool { return d.n.bridges.Keeps(t) }

func (d retentionDeps) RetentionPercent() int64 { return int64(d.n.live.Load().RetentionPercent) }

func (d retentionDeps) Mapped(topic string) bool {
	rules, _ := d.n.cfg.MQTTRules() // the node does not start with invalid rules
	return slices.Contains(rules.Topics(), topic)
}

// Queued asks the keeper of MQTT's queues.
func (d retentionDeps) Queued(
	t *metadata.Topic, number int, start, want record.Offset, u keeprule.Urgency, diskOf string,
) (record.Offset, bool) {
	return d.n.ports.mqttQueues.Load().Queued(d.n.ctx, t, number, start, want, u, diskOf)
}
