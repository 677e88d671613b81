package wiring

import (
	"edged/internal/system/statefile"
	"edged/node/metadata"
	"edged/record"
)

// A Kafka consumer keeps its offset when its topic is deleted and created again, and checks that offset only if the
// leader epoch has risen. So a new partition starts above the epochs of all deleted partitions.
//
// Each node keeps its own figure. The voters need not agree, because the highest term of any voter spreads to the
// others.

// deletedEpochFile keeps deletedEpochs.highest across restarts.
var deletedEpochFile = statefile.File[record.Epoch]{Name: "deleted-epoch.json", MaxBytes: 64}

// maxDeletedEpoch leaves half of all epochs to the elections and recoveries of a new partition.
const maxDeletedEpoch record.Epoch = 1 << 30

// deletedEpochs is what the reconciler knows of the epochs of deleted partitions.
type deletedEpochs struct {
	seen    *metadata.Picture // the picture of the last call of noteDeleted
	highest record.Epoch
	saved   record.Epoch // what deletedEpochFile holds
}

// noteDeleted notes the epochs of the partitions that were deleted since its last call. Call it before their replicas
// are removed, and before gossip forgets their leaders.
func (r *reconciler) noteDeleted(p *metadata.Picture) {
	d := &r.deleted
	if d.seen == nil {
		d.saved, _ = deletedEpochFile.Load(r.n.dataDir()) // A missing or damaged file counts as 0.
		d.highest = min(d.saved, maxDeletedEpoch)
	}
	if d.seen != p {
		for _, g := range deletedGroups(d.seen, p, r.n.view.Self()) {
			_, epoch := r.n.view.Leader(g)
			epoch = max(epoch, r.n.view.AnnouncedEpoch(g)) // The replica of a node that was away has missed elections.
			d.highest = min(max(d.highest, epoch), maxDeletedEpoch)
		}
		d.seen = p
	}
	// On a full disk the next round tries again, and the deletion is what makes room.
	if d.highest > d.saved && deletedEpochFile.Save(r.n.dataDir(), d.highest) == nil {
		d.saved = d.highest
	}
}

// deletedGroups returns the partitions that have been deleted between two pictures, and the deleted partitions of which
// a node still has a replica. before is nil after a start.
func deletedGroups(before, now *metadata.Picture, node record.NodeID) (deleted []record.GroupID) {
	for _, t := range now.Tombstones(node) {
		if _, exists := now.Group(t.Group); !exists {
			deleted = append(deleted, t.Group)
		}
	}
	if before == nil {
		return deleted
	}
	for _, t := range withoutSharedEnds(before.Topics(), now.Topics()) {
		if now.TopicByID(t.ID) != nil {
			continue
		}
		for _, part := range t.Partitions {
			deleted = append(deleted, part.Group)
		}
	}
	return deleted
}

// withoutSharedEnds returns a list of topics without the beginning and the end that another list shares. Most changes
// touch one topic, so few remain to be looked up.
func withoutSharedEnds(topics, other []*metadata.Topic) []*metadata.Topic {
	for len(topics) > 0 && len(other) > 0 && topics[0] == other[0] {
		topics, other = topics[1:], other[1:]
	}
	for len(topics) > 0 && len(other) > 0 && topics[len(topics)-1] == other[len(other)-1] {
		topics, other = topics[:len(topics)-1], other[:len(other)-1]
	}
	return topics
}
