package cluster

import (
	"slices"
	"sync"
	"time"

	"edged/metadata"
	"edged/partition"
	"edged/record"
)

// lagReportTTL is how long a leader's report of lagging replicas stays valid. Leaders repeat it every few seconds.
const lagReportTTL = 15 * time.Second

// lags holds the reports of other leaders, by node. Only nodes that have been connected send one.
type lags struct {
	mu sync.Mutex
	of map[record.NodeID]lagReport
}

type lagReport struct {
	at time.Time
	by map[record.GroupID][]record.ReplicaID
}

// Lagging stores another leader's report: all out-of-sync replicas of the partitions that it leads.
func (v *View) Lagging(leader record.NodeID, all []partition.Lag) {
	r := lagReport{time.Now(), map[record.GroupID][]record.ReplicaID{}}
	for _, l := range all {
		r.by[l.Group] = l.Replicas
	}
	v.lags.mu.Lock()
	defer v.lags.mu.Unlock()
	if v.lags.of == nil {
		v.lags.of = map[record.NodeID]lagReport{}
	}
	for id, old := range v.lags.of {
		if time.Since(old.at) > lagReportTTL {
			delete(v.lags.of, id)
		}
	}
	v.lags.of[leader] = r
}

// LaggingIn returns the replicas of a group that its leader found not to be in sync.
func (v *View) LaggingIn(g record.GroupID, leader record.NodeID) []record.ReplicaID {
	if leader == v.self {
		if part := v.replica(g); part != nil {
			return part.View().Lagging
		}
		return nil
	}
	v.lags.mu.Lock()
	defer v.lags.mu.Unlock()
	if r := v.lags.of[leader]; time.Since(r.at) <= lagReportTTL {
		return r.by[g]
	}
	return nil
}

// Partition describes a partition as this node knows it.
type Partition struct {
	Leader        record.NodeID // NoNode if none is known
	Epoch         record.Epoch
	LogStart      record.Offset // -1 if this node does not know it
	HighWatermark record.Offset // the same
	Replicas      []record.NodeID
	Voters        []record.NodeID
	// InSync has the nodes whose replicas count: they vote, are meant to stay, are connected and not far behind.
	InSync []record.NodeID
}

// Describe returns what this node knows of a partition. up is what Up returned.
func (v *View) Describe(mp *metadata.Partition, up map[record.NodeID]bool) Partition {
	d := Partition{LogStart: -1, HighWatermark: -1, Replicas: NodesOf(mp.Replicas), Voters: NodesOf(mp.Replicas), InSync: []record.NodeID{}}
	d.Leader, d.Epoch = v.Leader(mp.Group)
	if part := v.replica(mp.Group); part != nil {
		now := part.View()
		if len(now.Voters) > 0 {
			d.Voters = NodesOf(now.Voters)
		}
		// A replica that is damaged, stale or still being copied has an older view than this node had before.
		if now.Role != partition.RoleDamaged && slices.Contains(now.Voters, now.Replica) && now.Replica != mp.Mark.Stale {
			d.LogStart, d.HighWatermark = part.LogStart(), part.HighWatermark()
		} else if d.Leader == record.NoNode {
			d.Epoch = record.NoEpoch
		}
	}
	if mp.Marked() { // only the winner's own view shows that it votes alone
		d.Voters = slices.DeleteFunc(d.Voters, func(n record.NodeID) bool { return n == mp.Mark.Stale.Node() })
	}
	lagging := NodesOf(v.LaggingIn(mp.Group, d.Leader))
	for _, n := range d.Voters {
		if (up[n] || n == d.Leader) && slices.Contains(d.Replicas, n) && !slices.Contains(lagging, n) {
			d.InSync = append(d.InSync, n)
		}
	}
	return d
}

// UnderReplicated reports whether a partition has fewer replicas in sync than it should.
func (d *Partition) UnderReplicated(t *metadata.Topic, p *metadata.Picture) bool {
	return len(d.InSync) < max(len(d.Replicas), wantedReplicas(t, p))
}

// wantedReplicas returns how many replicas the setting of a topic asks for now.
func wantedReplicas(t *metadata.Topic, p *metadata.Picture) int {
	if t.Configs.Replication == metadata.AutoReplication {
		return metadata.AutoReplicas(len(p.DataNodes()))
	}
	return int(t.Configs.Replication)
}

// UnderReplicatedHere returns how many partitions led by this node have too few replicas in sync.
func (v *View) UnderReplicatedHere() (count int) {
	p, up := v.Picture(), v.Up()
	for _, held := range p.ReplicasOn(v.self) {
		part := v.replica(held.Partition.Group)
		if part == nil || part.View().Role != partition.RoleLeader {
			continue
		}
		if d := v.Describe(held.Partition, up); d.UnderReplicated(held.Topic, p) {
			count++
		}
	}
	return count
}

// NodesOf returns the nodes of replicas.
func NodesOf(rs []record.ReplicaID) []record.NodeID {
	out := make([]record.NodeID, len(rs))
	for i, r := range rs {
		out[i] = r.Node()
	}
	return out
}
