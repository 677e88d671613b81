package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"edged/internal/access/certs"
	"edged/internal/base/finding"
	"edged/internal/cluster/verdict"
	"edged/internal/progress"
	"edged/node/board"
	"edged/node/config"
	"edged/partition"
	"edged/record"
	"edged/transport/secure"
)

// recentFault is how long a fault of other nodes stays a problem here. They repeat it while it lasts.
const recentFault = 5 * time.Minute

// findingList collects the findings of one node.
type findingList struct {
	node record.NodeID
	all  []finding.Finding
}

// add adds a failure for each text that is not empty. Such a text includes its advice, if it has any.
func (l *findingList) add(code finding.Code, texts ...string) {
	for _, text := range texts {
		if text != "" {
			l.addAdvised(code, text, "")
		}
	}
}

// addAdvised adds a failure with its next step.
func (l *findingList) addAdvised(code finding.Code, what, do string) {
	l.all = append(l.all, finding.Finding{Code: code, Node: l.node, Severity: finding.Failure, What: what, Do: do})
}

// findings returns what is wrong with this node now. What is over is in the events.
func (n *Node) findings() []finding.Finding {
	l := &findingList{node: n.ident.Get().Node}
	l.add(finding.General, n.health.problems.all()...)
	l.add(finding.BridgeSettings, n.bridges.Problems(n.view.Picture())...)
	if err := n.failure(); err != nil {
		l.add(finding.StorageFailed, "storage failed: "+err.Error())
	}
	if address := n.advertised.Load(); address.Provisional {
		l.add(finding.Address, address.Why)
	}
	n.addListenerFindings(l)
	l.add(finding.Outdated, n.health.outdated.text())
	l.add(finding.Alone, n.member.Alone())
	l.add(finding.Stalled, progress.Summarize(n.progress.Stalls())...)
	l.add(finding.Stalled, n.bridges.Unreached()...)
	n.addVerdictFinding(l)
	n.addPeerFindings(l)
	n.addDiskFindings(l)
	l.add(finding.Certificate, n.ports.trust.Problems(n.kafkaAt(n.ports.kafka[0]))...)
	if n.view.MetadataLeader() == l.node { // One node speaks for the ledger.
		what, do := certs.ClientProblems(n.clientCertificates(), n.ports.trust.Certificates().Now())
		if what != "" {
			l.addAdvised(finding.Certificate, what, do)
		}
	}
	for _, fault := range n.settingsWithoutEffect() {
		l.addAdvised(finding.NoEffect, fault, "then type on the node: sudo edged reload")
	}
	l.add(finding.Lockout, n.pairer.Problems()...)
	l.add(finding.ClientLimit, n.health.audit.Problems()...)
	l.add(finding.Loss, n.progress.Losses().Problems()...)
	n.addReplicaFindings(l)
	for _, f := range n.backups.Findings() {
		f.Node = l.node
		l.all = append(l.all, f)
	}
	return l.all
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
	l.add(finding.Split, n.split.Problems()...)
	l.add(finding.PeerRefused, n.health.refusals.all()...)
	st := n.gossip.Stats()
	if ago := time.Since(st.RefusedAt); ago < recentFault {
		l.add(finding.Gossip, fmt.Sprintf("gossip found fault with a member %v ago: %s",
			ago.Round(time.Second), st.LastRefused))
	}
	if ago := time.Since(st.CloneAt); ago < recentFault {
		l.add(finding.Clone, fmt.Sprintf("another process ran under the identity of this node %v ago: %s",
			ago.Round(time.Second), st.LastClone))
	}
	for _, m := range n.gossip.Strangers() {
		if m.Alive && !n.split.IsRival(m.Cluster) {
			l.add(finding.ForeignCluster, foreignNodeText(m, n.identity().Cluster))
		}
	}
}

// addDiskFindings adds what is wrong with the disk of the data directory.
func (n *Node) addDiskFindings(l *findingList) {
	l.add(finding.DiskVolatile, board.VolatileText(n.stateDir()))
	n.addHistoryFindings(l)
	l.all = append(l.all, n.gate.Findings()...)
	l.add(finding.Damage, n.heal.Problems()...)
	l.add(finding.RetentionEarly, n.retention.Problems()...)
	if n.board.Wear.Distrusted() {
		what := partition.ErrLostWrites.Error() + ": after a power cut it had less than before"
		l.addAdvised(finding.DiskLostWrites, what, "replace it")
	}
	if h := n.view.Host(); h != nil && h.DiskFull() {
		l.add(finding.DiskFull, n.retention.FullText())
	}
	if wait := n.board.Disk.Stalled(); wait > verdict.StalledAfter {
		l.add(finding.DiskStalled, fmt.Sprintf("the disk has not answered for %v", wait.Round(time.Second)))
	}
}

// addHistoryFindings adds the old disks that wait and the histories that differ, each with the nodes that it keeps from
// connecting.
func (n *Node) addHistoryFindings(l *findingList) {
	for _, text := range n.resync.Problems() {
		f := finding.Finding{Code: finding.History, Node: l.node, Severity: finding.Failure, What: text}
		for _, p := range n.peers.Peers() {
			if !p.Up && n.resync.WhyAway(p.Node) == text {
				f.Explains = append(f.Explains, p.Node)
			}
		}
		l.all = append(l.all, f)
	}
}

// addReplicaFindings adds the damage of the replicas on this node.
func (n *Node) addReplicaFindings(l *findingList) {
	h := n.view.Host()
	if h == nil {
		return
	}
	l.add(finding.Damage, n.heal.MetadataProblem(h.Partition(record.MetadataGroup).View()))
	for _, held := range n.view.Picture().ReplicasOn(l.node) {
		if h.Lookup(held.Partition.Group) != nil {
			l.add(finding.Damage, n.heal.ReplicaProblem(held))
		}
	}
}

// probeCause classifies the error of a probe to another node. It returns "" if the type of the error does not tell.
func probeCause(err error) finding.Cause {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return finding.CauseRefused
	case errors.Is(err, secure.ErrNotNode):
		return finding.CauseUnlisted
	case isTLSError(err):
		return finding.CauseTLS
	}
	return ""
}

// isTLSError reports whether either side has refused a TLS handshake.
func isTLSError(err error) bool {
	var op *net.OpError
	isAlert := errors.As(err, &op) && (op.Op == "remote error" || op.Op == "local error") // Package tls sets these.
	return isAlert ||
		errors.As(err, new(tls.RecordHeaderError)) ||
		errors.As(err, new(*tls.CertificateVerificationError)) ||
		errors.As(err, new(x509.UnknownAuthorityError)) ||
		errors.As(err, new(x509.CertificateInvalidError)) ||
		errors.As(err, new(x509.HostnameError))
}
