package node

import (
	"context"
	"slices"

	"edged/internal/keep"
	"edged/internal/retention"
	"edged/metadata"
	"edged/record"
)

const opRetentionSurvey byte = 77 // keep.Change -> retention.Survey; older software refuses it

// openRetention makes the owner of retention, disk room and compaction. The store must be open.
func (n *Node) openRetention() {
	n.retention = retention.New(n.ctx, retention.Config{
		Node: retentionDeps{n}, Peers: retentionDeps{n}, View: n.view, Store: n.store, Board: &n.board, Logger: n.log,
		Losses: n.losses,
		Dir:    n.dataDir(), Started: n.started, Wall: n.opts.Wall, MemTable: n.memory.memTable, KeyMemory: n.memory.keys,
	})
}

// retentionDeps implements retention.Node and retention.Peers.
type retentionDeps struct{ n *Node }

func (d retentionDeps) Failure() error { return d.n.failure() }
func (d retentionDeps) WakeJanitor()   { d.n.janitor.wake() }
func (d retentionDeps) Go(f func())    { d.n.wg.Go(f) }

func (d retentionDeps) ArrivedUpstream(t *metadata.Topic, number int) record.Offset {
	return d.n.arrivedUpstream(t, number)
}

func (d retentionDeps) SentByBridges(t *metadata.Topic, number int) record.Offset {
	return d.n.sentByBridges(t, number)
}

func (d retentionDeps) KeepsForBridges(t *metadata.Topic) bool { return d.n.keepsForBridges(t) }

func (d retentionDeps) RetentionPercent() int64 { return int64(d.n.live.Load().RetentionPercent) }

func (d retentionDeps) Mapped(topic string) bool {
	rules, _ := d.n.cfg.MQTTRules() // the node does not start with invalid rules
	return slices.Contains(rules.Topics(), topic)
}

func (d retentionDeps) Survey(ctx context.Context, to record.NodeID, c keep.Change) (s retention.Survey, err error) {
	err = d.n.call(ctx, to, opRetentionSurvey, c, &s)
	return s, err
}

func (d retentionDeps) Trim(ctx context.Context, to record.NodeID, req retention.TrimRequest) error {
	return d.n.call(ctx, to, opTrim, req, &struct{}{})
}

func (d retentionDeps) Shortage(ctx context.Context, to record.NodeID, report retention.Shortage) (r retention.Relief, err error) {
	err = d.n.call(ctx, to, opShortage, report, &r)
	return r, err
}

func (d retentionDeps) Segment(ctx context.Context, to record.NodeID, req retention.SegmentRequest) (p retention.SegmentPart, err error) {
	err = d.n.call(ctx, to, opSegment, req, &p)
	return p, err
}

func (d retentionDeps) Progress(ctx context.Context, to record.NodeID, g record.GroupID) (p retention.CompactionProgress, err error) {
	err = d.n.call(ctx, to, opCompacted, g, &p)
	return p, err
}

// retentionCall serves the calls that retentionDeps sends.
func (n *Node) retentionCall(from record.NodeID, op byte, body []byte) (answer any, err error) {
	switch op {
	case opTrim:
		var req retention.TrimRequest
		if err = decodeBody(body, &req); err == nil {
			answer, err = struct{}{}, n.retention.HandleTrim(req)
		}
	case opShortage:
		var report retention.Shortage
		if err = decodeBody(body, &report); err == nil {
			answer, err = n.retention.HandleShortage(from, report)
		}
	case opSegment:
		var req retention.SegmentRequest
		if err = decodeBody(body, &req); err == nil {
			answer, err = n.retention.HandleSegment(req)
		}
		if err == nil {
			n.catchUp.segmentFetched(from)
		}
	case opRetentionSurvey:
		var c keep.Change
		if err = decodeBody(body, &c); err == nil {
			answer, err = n.retention.HandleSurvey(c)
		}
	case opCompacted:
		var g record.GroupID
		if err = decodeBody(body, &g); err == nil {
			answer, err = n.retention.HandleProgress(g)
		}
	}
	return answer, err
}
