package split

import (
	"slices"
	"time"

	"edged/metadata"
	"edged/record"
)

// Party is what a node says of itself and its cluster.
type Party struct {
	Member
	Name       string           `json:"name"`
	Cluster    record.ClusterID `json:"cluster"`
	Members    []Member         `json:"members"`
	Recoveries int32            `json:"recoveries"` // including one that has only begun
	Serving    bool             `json:"serving"`    // it is connected with a majority
	Uptime     time.Duration    `json:"uptime"`
}

// Verdict says that a cluster has left nodes behind.
type Verdict struct {
	By      Party            `json:"by"`
	Cluster record.ClusterID `json:"cluster"` // of those nodes
	Nodes   []Member         `json:"nodes"`
	// Orphans are the partitions whose replicas were all removed, and that no recovery has continued yet.
	Orphans []record.GroupID `json:"orphans"`
}

func (v *Verdict) isRestore() bool { return v.Cluster != v.By.Cluster }

func (v *Verdict) names(p Party) bool {
	return v != nil && v.Cluster == p.Cluster && has(v.Nodes, p.Node)
}

// uncounted stands for a number of stranded records that is not known.
const uncounted = -1

// Message is a request or a response between two nodes.
type Message struct {
	From    Party
	Verdict *Verdict // about the receiver
	History History  // with a verdict, and for a member of the sender's cluster
	Stopped bool     // the sender has stopped permanently
	Forked  bool     // because of an old image
	Records int64    // that are stranded on it, or uncounted
}

// judge returns the verdict of self about another node and its fellows, or nil if that node was not left behind.
func judge(self, other Party, h History, removed func(record.NodeID) bool) *Verdict {
	restored := h.replaces(other.Cluster)
	if !restored && (other.Cluster != self.Cluster || !removed(other.Node)) {
		return nil
	}
	v := &Verdict{By: self, Cluster: other.Cluster, Nodes: []Member{other.Member}}
	for _, m := range other.Members {
		joinedThere := self.Serving && !has(self.Members, m.Node)
		if m.Node != other.Node && (restored || removed(m.Node) || joinedThere) {
			v.Nodes = append(v.Nodes, m)
		}
	}
	return v
}

// disputed reports whether the receiver of a verdict has removed a node of the half that gave it.
func (v *Verdict) disputed(removed func(record.NodeID) bool) bool {
	return removed(v.By.Node) || slices.ContainsFunc(v.By.Members, func(m Member) bool { return removed(m.Node) })
}

func orphans(p *metadata.Picture) (groups []record.GroupID) {
	stays := func(r record.ReplicaID) bool { return !p.Banned(r.Node()) }
	for _, t := range p.Topics() {
		for _, part := range t.Partitions {
			if !slices.ContainsFunc(part.VotersBeforeMove(), stays) {
				groups = append(groups, part.Group)
			}
		}
	}
	return groups
}
