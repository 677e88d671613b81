package wiring

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"edged/internal/finding"
	"edged/internal/limits"
	"edged/node/board"
	"edged/node/config"
	"edged/node/health/verdict"
	"edged/node/security/certs"
	"edged/partition"
	"edged/record"
)

// recentFault is how long a fault of other nodes stays a problem here. They repeat it while it lasts.
const recentFault = 5 * time.Minute

// findingList collects the findings of one node.
type findingList struct {
	node record.NodeID
	all  []finding.Finding
}

// add adds what a part of the node has found.
func (l *findingList) add(found ...finding.Finding) {
	for _, f := range found {
		f.Node = l.node
		l.all = append(l.all, f)
	}
}

// fail adds a failure with its next step.
func (l *findingList) fail(code finding.Code, what, do string) { l.add(finding.Failed(code, what, do)) }

// findings returns what is wrong with this node now. What is over is in the events.
func (n *Node) findings() []finding.Finding {
	l := &findingList{node: n.ident.Get().Node}
	for _, text := range n.problems.all() { // These are errors, each with its own next step.
		l.fail(finding.General, text, "")
	}
	l.add(n.crashFindings()...)
	l.add(n.bridges.Findings()...)
	if err := n.failure(); err != nil {
		l.fail(finding.StorageFailed, "storage failed: "+err.Error(), "check the disk")
	}
	if address := n.reach.AdvertisedPlace(); address.Provisional {
		l.fail(finding.Address, address.Why, "bring up the network, or set advertise")
	}
	n.addListenerFindings(l)
	if why := n.health.outdated.why.Load(); why != nil {
		l.add(*why)
	}
	l.add(n.member.Findings()...)
	l.add(n.member.door.Findings()...)
	l.add(n.progress.Findings()...)
	l.add(n.drift.Findings(n.ctx)...)
	l.add(n.reach.VerdictFindings()...)
	n.addPeerFindings(l)
	n.addDiskFindings(l)
	l.add(n.ports.trust.Findings(n.kafkaAt(n.ports.kafka[0]))...)
	if n.view.MetadataLeader() == l.node { // One node speaks for the ledger.
		l.add(certs.ClientFindings(n.clientCertificates(), n.ports.trust.Certificates().Now())...)
	}
	for _, fault := range n.settingsWithoutEffect() {
		l.fail(finding.NoEffect, fault, "then type on the node: sudo edged reload")
	}
	l.add(n.pairer.Findings()...)
	l.add(n.site.Findings()...)
	l.add(n.audit.Findings()...)
	l.add(n.ports.auth.Findings()...)
	l.add(n.progress.Losses().Findings()...)
	n.addReplicaFindings(l)
	l.add(n.backups.Findings()...)
	l.add(n.reach.Guide().Findings()...)
	l.add(n.reach.Guide().MoveFindings()...)
	l.add(n.janitor.flapping.Findings(time.Now())...)
	l.add(n.janitor.link.Findings(time.Now(), n.view.NodeText(l.node))...)
	l.add(n.ports.devices.Findings()...)
	l.add(limits.Findings(n.limitUses())...)
	l.addCPUHint(n.cpuHint())
	return l.all
}

// slownessCodes are the findings that blame a disk or a link for a delay, which a lack of CPU can cause too.
var slownessCodes = []finding.Code{finding.DiskStalled, finding.LeadersFlap, finding.LinkFlaps, finding.SharedMoves}

// addCPUHint appends a result of cpuHint to the findings about delays.
func (l *findingList) addCPUHint(hint string) {
	for i, f := range l.all {
		if slices.Contains(slownessCodes, f.Code) {
			l.all[i].What += hint
		}
	}
}

// settingsWithoutEffect returns a text for each security setting in force that cannot have its effect.
func (n *Node) settingsWithoutEffect() []string {
	if refusal, ok := errors.AsType[*config.Error](n.live.Load().CheckEffects()); ok {
		return refusal.Faults
	}
	return nil
}

// addPeerFindings adds what is wrong between this node and others.
func (n *Node) addPeerFindings(l *findingList) {
	l.add(n.split.Findings()...)
	for _, text := range n.health.refusals.all() { // The error of the refusal ends with its own next step.
		l.fail(finding.PeerRefused, text, "")
	}
	st := n.gossip.Stats()
	if ago := time.Since(st.RefusedAt); ago < recentFault {
		what := fmt.Sprintf("gossip found fault with a member %v ago: %s", ago.Round(time.Second), st.LastRefused)
		l.fail(finding.Gossip, what, "compare the settings of the two nodes")
	}
	if ago := time.Since(st.CloneAt); ago < recentFault {
		what := fmt.Sprintf("another process ran under the identity of this node %v ago: %s",
			ago.Round(time.Second), st.LastClone)
		l.fail(finding.Clone, what, "stop the machine that has a copy of this node's card")
	}
	for _, m := range n.gossip.Strangers() {
		if m.Alive && !n.split.IsRival(m.Cluster) {
			l.add(foreignNode(m, n.identity().Cluster))
		}
	}
}

// addDiskFindings adds what is wrong with the disk of the data directory. Package judge has the next step for a disk
// that is full or stalled, because the node's figures show those troubles too.
func (n *Node) addDiskFindings(l *findingList) {
	l.add(board.VolatileFindings(n.stateDir())...)
	l.add(n.resync.Findings(n.absentPeers())...)
	l.add(n.board.Disk.Findings()...)
	l.add(n.gate.Findings()...)
	l.add(n.heal.Findings()...)
	l.add(n.retention.Findings()...)
	if n.board.Wear.Distrusted() {
		what := partition.ErrLostWrites.Error() + ": after a power cut it had less than before"
		l.fail(finding.DiskLostWrites, what, "replace it")
	}
	if h := n.view.Host(); h != nil && h.DiskFull() {
		l.fail(finding.DiskFull, n.retention.FullText(), "")
	}
	if wait := n.board.Disk.Stalled(); wait > verdict.StalledAfter {
		l.fail(finding.DiskStalled, fmt.Sprintf("the disk has not answered for %v", wait.Round(time.Second)), "")
	}
}

// absentPeers returns the nodes that this node has no connection with.
func (n *Node) absentPeers() (absent []record.NodeID) {
	for _, p := range n.peers.Peers() {
		if !p.Up {
			absent = append(absent, p.Node)
		}
	}
	return absent
}

// addReplicaFindings adds the damage of the replicas on this node.
func (n *Node) addReplicaFindings(l *findingList) {
	h := n.view.Host()
	if h == nil {
		return
	}
	l.add(n.heal.MetadataFindings(h.Partition(record.MetadataGroup).View())...)
	for _, held := range n.view.Picture().ReplicasOn(l.node) {
		if h.Lookup(held.Partition.Group) != nil {
			l.add(n.heal.ReplicaFindings(held)...)
		}
	}
}
