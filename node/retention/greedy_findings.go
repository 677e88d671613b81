package retention

import (
	"fmt"
	"slices"

	"edged/internal/finding"
	"edged/internal/finding/subject"
	"edged/node/board"
	"edged/node/cluster"
	"edged/node/retention/keeprule"
	"edged/partition"
	"edged/record"
)

// greedText says why a topic gets no more space on a node.
func greedText(topic, disk string) string {
	return fmt.Sprintf("topic %s has grown by more than %s has left, and the rest is for the other topics", topic, disk)
}

// watchGreed renews the findings about the topics that fill this disk, or have filled it. Each new finding is an event.
// parts belong to the replicas.
func (m *Manager) watchGreed(disk keeprule.Disk, replicas []keeprule.Replica, parts []*partition.Partition) {
	var found map[string]finding.Finding
	if !m.board.Disk.Full() { // A full disk refuses all topics, and has its own finding.
		found = m.stoppedTopics()
		if len(found) == 0 {
			found = m.fillingTopic(disk, replicas, parts)
		}
	}
	picture := m.view.Picture()
	for name, f := range found {
		t := picture.Topic(name)
		if t == nil {
			delete(found, name)
			continue
		}
		ring := keeprule.Ring{
			Topic: name, Policy: policyOf(m.node, t), Bytes: keeprule.RingBytes(disk, replicas, name),
			HasSiteFile: picture.Site().Revision > 0,
		}
		found[name] = ring.Advise(f)
	}

	m.warnings.mu.Lock()
	before := m.warnings.fillers
	m.warnings.fillers = found
	m.warnings.mu.Unlock()
	for name, f := range found {
		if before[name].Code != f.Code {
			m.board.Events.AddAbout(board.EventDisk, f.Line(), subject.Topic(name))
			m.log.Warn(f.Line())
		}
	}
}

// stoppedTopics returns a finding for each greedy topic, by name.
func (m *Manager) stoppedTopics() map[string]finding.Finding {
	found := map[string]finding.Finding{}
	for g := range m.greed.all() {
		at, known := m.view.Picture().Group(g)
		if !known {
			continue
		}
		effect := "its new records are refused, and none is deleted"
		if len(at.Partition.Replicas) > 1 {
			effect = "this node stores no more of it, " +
				"and its new records are refused unless most of its replicas have room"
		}
		what := greedText(at.Topic.Name, "the disk") + ": " + effect
		if m.isCopying(g) {
			what = "the disk is too small for a copy of topic " + at.Topic.Name +
				", so this node needs a larger card, " +
				"or the topic a smaller limit"
		}
		found[at.Topic.Name] = finding.Failed(finding.TopicStopped, what, "")
	}
	return found
}

// isCopying reports whether the replica on this node is new, and has no vote yet.
func (m *Manager) isCopying(g record.GroupID) bool {
	part := m.view.Host().Lookup(g)
	return part != nil && !slices.Contains(cluster.NodesOf(part.View().Voters), m.view.Self())
}

// fillingTopic returns a finding for the steady stream that will fill the disk, by name, or nil.
func (m *Manager) fillingTopic(
	disk keeprule.Disk, replicas []keeprule.Replica, parts []*partition.Partition,
) map[string]finding.Finding {
	// The ages are on the disk, so they are read only if the rates alone give a warning.
	_, fills := keeprule.FindFiller(disk, replicas)
	if !fills {
		return nil
	}
	m.readAges(replicas, parts)
	f, fills := keeprule.FindFiller(disk, replicas)
	givesWay := !f.Policy.Waits() && (disk.Trims || f.Policy.Lifted())
	if !fills || !f.IsSteady || givesWay {
		return nil
	}
	return map[string]finding.Finding{f.Topic: f.Finding()}
}
