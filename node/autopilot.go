package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"edged/metadata"
	"edged/partition"
	"edged/record"
)

// bootstrapTimeout is how long the founders of a cluster have to register.
const bootstrapTimeout = 30 * time.Second

// replaceVoterAfter is how long a voter of the metadata may be away before it is replaced.
const replaceVoterAfter = 5 * time.Minute

// autopilot is the work of the node that leads the metadata: it names the cluster, keeps the number of voters, and moves
// replicas step by step. more is true while there is more to do.
func (r *reconciler) autopilot(p *metadata.Picture) (more bool) {
	n := r.n
	h := n.view.Host()
	v := h.Partition(record.MetadataGroup).View()
	if v.Role != partition.RoleLeader || !v.Serving {
		return v.Leader == record.NoNode || v.Role == partition.RoleLeader // nothing announces when it begins to serve
	}
	ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
	defer cancel()
	cluster := n.member.cluster.Load()
	if cluster == nil {
		return true // startHost has not finished
	}
	if p.ClusterID().IsZero() {
		_, err := n.propose(ctx, &metadata.InitCluster{Cluster: *cluster, Name: n.cfg.Cluster, Created: n.opts.Wall().UnixMilli()})
		r.report("the founding of the cluster", err, askDoctor)
		return true
	}
	up := n.view.Up()
	alive := n.view.AliveLately(p, up)
	if more = n.configureVoters(p, h, v, up); more {
		r.report("the change of the metadata's members", errNewMembers, askDoctor)
	}
	r.endLoan(ctx, p, v)
	enabled, err := n.enableFeatures(ctx, p)
	r.report("the enabling of new features", err, askDoctor)
	obstacles := n.moves.obstacles()
	obstacles.Full = n.fullNodes(p)
	for _, cmd := range metadata.PlanAround(p, alive, up, n.deadNodes(p, up), obstacles) {
		more = true
		_, err := n.propose(ctx, cmd)
		if step, ok := cmd.(*metadata.SetReplicas); ok {
			n.moves.proposed(step.Group, err)
		}
		if ctx.Err() != nil {
			break
		}
	}
	return n.leadElsewhere(p, v, up) || more || enabled
}

var errNewMembers = errors.New("it waits for a node to register, or to catch up")

// deadNodes returns the nodes that have been away for so long that others should take over their replicas.
func (n *Node) deadNodes(p *metadata.Picture, up map[record.NodeID]bool) map[record.NodeID]bool {
	after := n.live.Load().ReplaceDelay()
	if after <= 0 || time.Since(n.started) < after {
		return nil
	}
	gone := map[record.NodeID]bool{}
	for _, node := range p.NodesSorted() {
		gone[node.ID] = !up[node.ID] && n.view.AwayFor(node.ID) > after
	}
	return gone
}

// configureVoters sets the members of the metadata group: 1, 3 or 5 voters, and every other registered node as a learner.
func (n *Node) configureVoters(p *metadata.Picture, h *partition.Host, v *partition.View, up map[record.NodeID]bool) (more bool) {
	self := n.ident.Get().Node
	current := []record.NodeID{self}
	for _, r := range v.Voters {
		if r.Node() != self {
			current = append(current, r.Node())
		}
	}
	if n.foundersMissing(p, v) {
		return true
	}
	want := metadata.DesiredVoters(p, current, up, n.mayReplaceVoter(current, up))
	want = metadata.VoterOfTwo(p, self, want, up, n.shutdown.lending.Load())
	a := &partition.Assignment{Group: record.MetadataGroup, Machine: partition.MetadataLog, Epoch: v.Epoch}
	for _, id := range want {
		a.Voters = append(a.Voters, metadata.MetadataReplica(id))
	}
	for _, node := range p.NodesSorted() {
		if r := metadata.MetadataReplica(node.ID); !slices.Contains(a.Voters, r) {
			a.Learners = append(a.Learners, r)
		}
	}
	// Founders that have not registered yet stay members.
	for _, r := range slices.Concat(v.Voters, v.Learners) {
		if !slices.Contains(a.Voters, r) && !slices.Contains(a.Learners, r) && !p.Banned(r.Node()) {
			a.Learners = append(a.Learners, r)
		}
	}
	n.heal.LeaveOutDamaged(a)
	if sameReplicas(a.Voters, v.Voters) && sameReplicas(a.Learners, v.Learners) {
		return false
	}
	h.Configure(a)
	return true
}

// foundersMissing reports whether a voter has not registered yet. The autopilot waits for it. Otherwise a founder that
// is a moment slower would lose its vote, and leave the cluster with a single voter.
func (n *Node) foundersMissing(p *metadata.Picture, v *partition.View) bool {
	return time.Since(n.started) < bootstrapTimeout && slices.ContainsFunc(v.Voters, func(r record.ReplicaID) bool {
		return p.Node(r.Node()) == nil && !p.Banned(r.Node())
	})
}

// mayReplaceVoter reports whether a voter of the metadata has been away for so long that another node should replace
// it. A reboot or a short network outage does not count.
func (n *Node) mayReplaceVoter(voters []record.NodeID, up map[record.NodeID]bool) bool {
	if time.Since(n.started) < replaceVoterAfter {
		return false
	}
	return slices.ContainsFunc(voters, func(v record.NodeID) bool { return !up[v] && n.view.AwayFor(v) > replaceVoterAfter })
}

func sameReplicas(a, b []record.ReplicaID) bool {
	a, b = slices.Clone(a), slices.Clone(b)
	slices.Sort(a)
	slices.Sort(b)
	return slices.Equal(a, b)
}
