package wiring

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"edged/internal/finding"
	"edged/internal/finding/detail"
	"edged/node/board"
	"edged/node/cluster/known"
	"edged/node/health/crash"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"
)

// notReady returns why this node takes no requests that change something, nil if it does.
func (n *Node) notReady() error {
	if n.shutdown.stopping.Load() {
		return record.ErrShuttingDown
	}
	return n.notMember()
}

// notMember returns why this node cannot serve cluster metadata yet, nil if it can. A stopping node still can. Its
// clients need to find the new leaders, and would take a refusal for a missing topic.
func (n *Node) notMember() error {
	if text := n.health.outdated.text(); text != "" {
		return fmt.Errorf("%w (%s)", record.ErrNotReady, text)
	}
	if n.admission.Missing() <= known.Topics {
		if h := n.view.Host(); h != nil {
			if found := n.heal.MetadataFindings(h.Partition(record.MetadataGroup).View()); len(found) > 0 {
				err := &record.Error{Code: record.ErrNotReady.Code, Message: found[0].Line(), Retriable: true}
				return detail.Add(err, detail.DamagedReplica)
			}
		}
		if text := n.resync.Waiting(); text != "" {
			return &record.Error{Code: record.ErrNotReady.Code, Message: text, Retriable: true}
		}
		if text := n.member.Text(); text != "" {
			return &record.Error{Code: record.ErrNotReady.Code,
				Message: "the node is not part of a cluster yet: " + text, Retriable: true}
		}
		return record.ErrNotReady
	}
	return nil
}

// DescribeNode describes this node or another that is connected.
func (b nativeBroker) DescribeNode(ctx context.Context, id record.NodeID) (wire.NodeDescription, error) {
	n := b.n
	if id == record.NoNode || id == n.ident.Get().Node {
		return n.describeSelf(), nil
	}
	if n.view.Picture().Node(id) == nil {
		return wire.NodeDescription{}, fmt.Errorf("node %d: %w", id, record.ErrUnknownNode)
	}
	return n.describeNode(ctx, id)
}

// stateName returns the state of this node in the words of the protocol.
func (n *Node) stateName() string {
	if n.shutdown.stopping.Load() {
		return "stopping"
	}
	return n.member.State().String()
}

func (n *Node) describeSelf() wire.NodeDescription {
	id := n.ident.Get()
	d := wire.NodeDescription{
		Instance: id.Instance.String(), State: n.stateName(), Zone: n.cfg.Zone, BootCounter: id.BootCounter,
		UptimeMs: time.Since(n.started).Milliseconds(), DataBytes: n.store.Metrics().DiskBytes, DiskFree: -1,
		MQTT: n.mqtt.access(), Ports: n.describePorts(), Warnings: n.warnings(),
		Findings: finding.AsSent(n.findings()), KafkaAutoCreate: strconv.Itoa(n.cfg.KafkaAutoCreate),
	}
	d.Problems = finding.Lines(finding.WithoutAdvice(d.Findings))
	info := n.info()
	d.Node = wire.Node{ID: info.ID, Name: info.Name, Native: info.NativeAddr, Kafka: info.KafkaAddr,
		HTTP: info.HTTPAddr, Version: info.Version, Alive: true, Witness: info.Witness}
	if free, _, err := n.store.FreeSpace(); err == nil {
		d.DiskFree = free
	}
	d.Device = n.describeDevice()
	d.CrashFile, d.CrashedAtMs = crash.Last(n.stateDir())
	for _, s := range n.peers.Peers() {
		ps := wire.PeerStatus{ID: s.Node, Addr: s.Addr, Up: s.Up}
		if !s.Up {
			ps.Problem = cmp.Or(n.resync.WhyAway(s.Node), s.LastError)
		} else {
			ps.PauseMs = n.health.pausing.of(s.Node).Milliseconds()
		}
		d.Peers = append(d.Peers, ps)
	}
	if h := n.view.Host(); h != nil {
		n.describeReplicas(&d, h)
	}
	return d
}

// describeReplicas adds the replicas of this node.
func (n *Node) describeReplicas(d *wire.NodeDescription, h *partition.Host) {
	if part := h.Lookup(record.MetadataGroup); part != nil && part.View().Role == partition.RoleDamaged {
		d.OutOfService++
	}
	for _, held := range n.view.Picture().ReplicasOn(d.ID) {
		part := h.Lookup(held.Partition.Group)
		if part == nil {
			continue
		}
		v := part.View()
		np := wire.NodePartition{
			Topic: held.Topic.Name, Partition: held.Number, Role: v.Role.String(), Leader: v.Leader, Epoch: v.Epoch,
			LogStart: part.LogStart(), HighWatermark: part.HighWatermark(),
		}
		if v.Role == partition.RoleDamaged {
			d.OutOfService++
		}
		np.Bytes, np.BytesPerDay = n.retention.Size(part)
		switch {
		case v.Role == partition.RoleLeader:
			if !held.Topic.Internal() {
				d.Leaders++
			}
		case slices.Contains(v.Learners, held.Replica):
			np.Role = "learner"
		}
		if held.Topic.Internal() {
			d.Internal++
		} else {
			d.Replicas++
		}
		d.Partitions = append(d.Partitions, np)
	}
}

// describeDevice describes the machine.
func (n *Node) describeDevice() wire.DeviceStatus {
	budget := n.cfg.Budget()
	f := n.board.Wear.Figures(time.Since(n.started))
	d := wire.DeviceStatus{
		MemoryBudget: budget.Bytes, MemoryFrom: budget.Source, MemoryUsed: -1, DiskTotal: -1,
		DiskLow: n.board.Disk.Full(), DiskStalledMs: n.board.Disk.Stalled().Milliseconds(),
		Written: f.Written, WrittenPerDay: f.PerDay, Amplification: int64(f.Amplification * 100), WearDays: f.Days,
		Now: n.opts.Wall().UnixMilli(), RetentionPercent: int32(n.live.Load().RetentionPercent),
	}
	d.LastBackupRun = n.backups.LastRun()
	d.NoDevice = f.NoDevice
	d.MemoryLimitIgnored = budget.OverridesSetting
	d.CardFlushesPerDay = f.CardFlushesPerDay
	d.CardTBW = n.live.Load().CardBytes()
	d.CPUWaitMicros = n.cpu.Wait().Microseconds()
	if took := n.syncs.Recent(); len(took) > 0 {
		d.RecentSyncs = int32(len(took))
		d.SyncMedianMicros = took[len(took)/2].Microseconds()
		d.SyncSlowestMicros = slices.Max(took).Microseconds()
	}
	d.ClockTrusted, d.Clock = n.board.Clock.Status()
	if used := board.ResidentMemory(); used > 0 && n.opts.FS == nil { // simulated nodes share one process
		d.MemoryUsed = used
	}
	if _, total, err := n.store.FreeSpace(); err == nil {
		d.DiskTotal = total
	}
	return d
}
