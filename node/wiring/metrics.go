package wiring

import (
	"time"

	"edged/internal/finding"
	"edged/node/metadata"
	"edged/node/metrics"
	"edged/record"
	"edged/transport/wire"
)

// openMetrics registers the metrics. All servers must exist.
func (n *Node) openMetrics() {
	p := &n.ports
	n.metrics = metrics.New(metrics.Sources{
		Node: metricsDeps{n}, Started: n.started, View: n.view, Store: n.store, Board: &n.board, Retention: n.retention,
		Progress: n.progress, Audit: n.audit, Trust: p.trust, Serve: n.serve, Version: n.opts.Version, Syncs: n.syncs,
		Native: p.accept, Wire: p.wire, Kafka: p.kafkaServer, MQTT: n.mqtt.server(), Upstream: n.uplink.Forwarder(),
		SetAside: n.uplink.SetAsideCount, BackupAge: func() int64 { return n.backups.State().AgeSeconds },
		BackupInTrouble: func() bool { return len(n.backups.Findings()) > 0 },
		SharedInTrouble: func() bool { return len(n.reach.Guide().Findings()) > 0 },
		DeadDevices:     func() int { return len(p.devices.Dead()) },
		LimitUses:       n.limitUses,
	})
}

// metricsDeps implements metrics.Node.
type metricsDeps struct{ n *Node }

func (d metricsDeps) Ready() bool       { return d.n.unready() == nil }
func (d metricsDeps) Outdated() bool    { return d.n.health.outdated.text() != "" }
func (d metricsDeps) PausingLinks() int { return d.n.pausingLinks() }

func (d metricsDeps) CPUWait() time.Duration { return d.n.cpu.Wait() }

func (d metricsDeps) Findings() []finding.Finding  { return d.n.findings() }
func (d metricsDeps) Status() (wire.Status, error) { return d.n.serve.Native().Status(d.n.ctx) }

func (d metricsDeps) Damage() metrics.Damage { return metrics.Damage(d.n.heal.Stats()) }

func (d metricsDeps) ArrivedUpstream(t *metadata.Topic, number int) record.Offset {
	return d.n.uplink.Arrived(t, number)
}

func (d metricsDeps) Bridges() []metrics.Bridge    { return d.n.bridges.Figures(d.n.ctx) }
func (d metricsDeps) TopicBytes() map[string]int64 { return d.n.sizes.TopicBytes() }

func (d metricsDeps) Lags(keep func(group, topic string) bool) []metrics.Lag {
	return d.n.sizes.Lags(d.n.ctx, keep)
}
