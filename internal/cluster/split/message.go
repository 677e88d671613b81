package split

import (
	"slices"

	"edged/internal/data/stranded"
	"edged/metadata"
	"edged/record"
)

// Party is what a node says of itself and its cluster.
type Party struct {
	Member
	Cluster    record.ClusterID `json:"cluster"`
	Members    []Member         `json:"members"`
	Recoveries int32            `json:"recoveries"` // including one that has only begun
	Serving    bool             `json:"serving"`    // it is connected with a majority
	// RestoredFrom has the id of the original, if the cluster is a restored copy.
	RestoredFrom []record.ClusterID `json:"restored_from,omitempty"`
	// Dir and Socket are the absolute paths of the data directory and the local socket. Older releases send neither.
	Dir    string `json:"dir,omitempty"`
	Socket string `json:"socket,omitempty"`
	// Admin is the user that advice names for signing in. It is empty in a cluster without users, and in a knock.
	Admin string `json:"admin,omitempty"`
}

// AdminOf returns the first admin of a cluster, or else its first user. It returns "" for a cluster without users.
func AdminOf(p *metadata.Picture) string {
	policy := p.Policy()
	if policy == nil || len(policy.Users) == 0 {
		return ""
	}
	for _, user := range policy.Users {
		if user.Admin {
			return user.Name
		}
	}
	return policy.Users[0].Name
}

// withoutAdmin returns what a node says of itself to a node that has shown no credentials.
func (p Party) withoutAdmin() Party {
	p.Admin = ""
	return p
}

// ancestry returns the id of the node's cluster, and then that of its original.
func (p Party) ancestry() []record.ClusterID {
	return append([]record.ClusterID{p.Cluster}, p.RestoredFrom...)
}

// isRelative reports whether two nodes are of an original and its copy, or of two copies of one original.
func (p Party) isRelative(other Party) bool {
	shared := func(c record.ClusterID) bool { return slices.Contains(other.ancestry(), c) }
	return p.Cluster != other.Cluster && slices.ContainsFunc(p.ancestry(), shared)
}

// Verdict says that a cluster has left nodes behind.
type Verdict struct {
	By      Party            `json:"by"`
	Cluster record.ClusterID `json:"cluster"` // of those nodes
	Nodes   []Member         `json:"nodes"`
	// Orphans are the partitions whose replicas were all removed, and that no recovery has continued yet.
	Orphans []record.GroupID `json:"orphans"`
	// GivenUpOn is the node on which the owner has told Nodes to give up in favour of By. It is 0 after a removal.
	GivenUpOn record.NodeID `json:"given_up_on,omitempty"`
}

func (v *Verdict) isSurrender() bool { return v != nil && v.GivenUpOn != 0 }

// isUnasked reports whether no command stands behind a verdict. A restored copy of an older release sends such verdicts.
func (v *Verdict) isUnasked() bool {
	return v != nil && v.isRestore() && !v.isSurrender() && !faultRestoreStopsOriginal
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
	History History  // with a verdict, for a rival, and for a member of the sender's cluster
	Stopped bool     // the sender has stopped permanently
	Forked  bool     // because of an old image; only older releases send it
	Records int64    // that are stranded on it, or uncounted
	// Rival is true if the sender takes the receiver for a rival. Taken then counts the sender's records since the parting.
	Rival bool
	Taken *stranded.Tally
	// Surrenders has that of a sender that has given up. For a member, it has those that the cluster keeps.
	Surrenders []Surrender
}

// judge returns the verdict of self about another node and its fellows, or nil if that node was not removed.
func judge(self, other Party, h History, removed func(record.NodeID) bool) *Verdict {
	restored := faultRestoreStopsOriginal && h.replaces(other.Cluster)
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
	if v.isSurrender() {
		return removed(v.GivenUpOn)
	}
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
