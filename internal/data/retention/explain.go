package retention

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"edged/internal/base/resource"
	"edged/internal/data/keep"
	"edged/internal/mqtt/queue"
	"edged/metadata"
	"edged/node/board"
	"edged/partition"
	"edged/record"
)

// explainTimeout is how long a status report waits for other nodes.
const explainTimeout = 500 * time.Millisecond

// Survey is what one node says of its replicas, as they would be after a change.
type Survey struct {
	Reaches []keep.Reach
	Effects map[record.GroupID]keep.Effect // on the partitions of the changed topic that the node leads
}

// Explain serves keep.Explain.
func (m *Manager) Explain(ctx context.Context, _ struct{}) (lines []keep.Line, err error) {
	for _, r := range m.surveyAll(ctx, keep.Change{}, explainTimeout).Reaches {
		lines = append(lines, r.Line())
	}
	return lines, nil
}

// Preview serves keep.Preview.
func (m *Manager) Preview(ctx context.Context, c keep.Change) (sum keep.Effect, err error) {
	t, after, err := m.changed(c)
	if err != nil {
		return sum, err
	}
	before, all := policyOf(m.node, t), m.surveyAll(ctx, c, callTimeout)
	sum.Compacts, sum.Unknown = after.Compacts && !before.Compacts, max(len(t.Partitions)-len(all.Effects), 0)
	for _, e := range all.Effects {
		sum.Add(e)
	}
	for _, r := range all.Reaches {
		if r.Topic == t.Name && (after != before || c.Set[metadata.RetentionMs] != "") {
			sum.Notes = r.Notes(before)
		}
	}
	return sum, nil
}

// PreviewPercent says what a retention-percent would delete on this node.
func (m *Manager) PreviewPercent(_ context.Context, percent int64) (sum keep.Effect, err error) {
	if percent < 0 || percent > 100 {
		return sum, fmt.Errorf("%w: %d is no percentage", record.ErrInvalidRequest, percent)
	}
	if m.view.Host() == nil {
		return sum, record.ErrNotReady
	}
	if now := m.node.RetentionPercent(); percent == 0 || now > 0 && percent >= now {
		return sum, nil
	}
	oldest, err := m.crowded(percent)
	if err != nil {
		return sum, err
	}
	replicas, parts := m.replicas()
	for i, part := range parts {
		p := keep.Policy{Ms: keep.Unlimited, Bytes: keep.Unlimited, CompactOnly: replicas[i].Policy.CompactOnly}
		l := keep.Log{Start: part.LogStart(), End: part.Readable(), Crowded: oldest[part.Group]}
		e, err := effectOn(m.store, part.Group, p, l, m.wall().UnixMilli())
		if err != nil {
			return sum, err
		}
		sum.Add(e)
	}
	return sum, nil
}

// changed returns the topic of a change as it is, and its policy afterwards.
func (m *Manager) changed(c keep.Change) (t *metadata.Topic, p keep.Policy, err error) {
	if m.view.Host() == nil {
		return nil, p, record.ErrNotReady
	}
	if t = m.view.Picture().Topic(c.Topic); t == nil {
		return nil, p, m.view.UnknownTopic(c.Topic)
	}
	if m.node.Mapped(t.Name) {
		c = c.ByOwner(t.Settings)
	}
	after := *t
	after.Settings = c.Apply(t.Settings)
	after.Configs, err = metadata.ParseConfigs(after.Settings)
	return t, policyOf(m.node, &after), err
}

// surveyAll joins the surveys of the nodes that answer.
func (m *Manager) surveyAll(ctx context.Context, c keep.Change, timeout time.Duration) Survey {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	nodes := slices.Sorted(maps.Keys(m.view.Up()))
	answers := make([]Survey, len(nodes))
	var calls sync.WaitGroup
	for i, to := range nodes {
		calls.Go(func() {
			var err error
			if to == m.view.Self() {
				answers[i], err = m.HandleSurvey(c)
			} else {
				answers[i], err = callSurvey.Send(ctx, m.peers, to, c)
			}
			if err != nil { // a preview counts its partitions as unknown
				m.log.Debug("a node did not report its retention", "node", to, "err", err)
			}
		})
	}
	calls.Wait()
	all := Survey{Effects: map[record.GroupID]keep.Effect{}}
	for _, a := range answers {
		all.Reaches = append(all.Reaches, a.Reaches...)
		maps.Copy(all.Effects, a.Effects)
	}
	all.Reaches = keep.ByTopic(all.Reaches)
	return all
}

// HandleSurvey returns this node's Survey. A change without a topic changes nothing.
func (m *Manager) HandleSurvey(c keep.Change) (s Survey, err error) {
	if m.view.Host() == nil {
		return s, record.ErrNotReady
	}
	replicas, parts := m.replicas()
	if c.Topic != "" {
		_, after, err := m.changed(c)
		if err != nil {
			return s, err
		}
		s.Effects = map[record.GroupID]keep.Effect{}
		for i, part := range parts {
			r := &replicas[i]
			if r.Topic != c.Topic {
				continue
			}
			if part.View().Role == partition.RoleLeader {
				l := keep.Log{Start: part.LogStart(), End: part.Readable()}
				e, err := previewOn(m.store, part.Group, after.Stricter(r.Policy), l, m.wall().UnixMilli())
				if err != nil {
					return s, err
				}
				s.Effects[part.Group] = e
			}
			r.Policy = after
		}
	}
	disk, err := m.disk()
	if err == nil {
		s.Reaches = m.forecast(disk, replicas, parts)
	}
	return s, err
}

// replicas returns this node's replicas of the topics of users, without their age. It reads memory only.
func (m *Manager) replicas() (all []keep.Replica, parts []*partition.Partition) {
	for _, t := range m.view.Picture().Topics() {
		if t.Internal() || queue.IsOwn(t.Name) || resource.IsSummaries(t.Name) {
			continue
		}
		policy := policyOf(m.node, t)
		for _, p := range t.Partitions {
			part := m.view.Host().Lookup(p.Group)
			if part == nil {
				continue
			}
			r := keep.Replica{Topic: t.Name, Policy: policy, Bytes: m.store.Size(p.Group)}
			if records := part.HighWatermark() - part.LogStart(); records > 0 {
				// At a limit only the offsets grow. After a restore they have a gap, and only the size tells.
				_, grown := m.Size(p.Group)
				arrived := float64(m.appends.perDay(p.Group, m.sampleEnd(part))) * float64(r.Bytes) / float64(records)
				r.PerDay, r.AgeMs = max(grown, int64(arrived)), -1
			}
			all, parts = append(all, r), append(parts, part)
		}
	}
	return all, parts
}

// forecast reads the age of the replicas, and returns the reach of their topics.
func (m *Manager) forecast(disk keep.Disk, replicas []keep.Replica, parts []*partition.Partition) []keep.Reach {
	for i, part := range parts {
		// After an error the age stays unknown.
		if _, ms, found, _ := m.store.OffsetForTime(part.Group, board.EarliestTime.UnixMilli(), part.HighWatermark()); found {
			replicas[i].AgeMs = max(m.wall().UnixMilli()-ms, 1)
		}
	}
	return keep.ByTopic(keep.Forecast(disk, replicas))
}

func (m *Manager) sampleEnd(part *partition.Partition) sizeSample {
	return sizeSample{time.Since(m.started), int64(part.HighWatermark())}
}

func (m *Manager) disk() (keep.Disk, error) {
	free, total, err := m.store.FreeSpace()
	live, percent := m.store.LiveBytes(), m.node.RetentionPercent()
	return keep.Disk{Live: live, Spare: spareBytes(live, free, total, percent, MinFree+m.compactor.room()), Trims: percent > 0}, err
}
