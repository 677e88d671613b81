package wiring

import (
	"context"

	"edged/internal/finding"
	"edged/node/metadata"
	"edged/record"
)

// errTooOld refuses a node that lacks record.Baseline. Both nodes log it.
var errTooOld = &record.Error{
	Code: record.ErrUnsupported.Code,
	Message: "a node of 0.12 or older cannot work with this release, and there is no way back to it; " +
		"upgrade all remaining nodes",
}

// completeBaseline enables what the metadata lacks of record.Baseline. Followers do so too, because the leader may run
// the last release, which enables some of these features only at their first use.
func (r *reconciler) completeBaseline(p *metadata.Picture) (more bool) {
	n := r.n
	leader := n.view.MetadataLeader()
	isFollowingWitness := n.cfg.IsWitness() && leader != n.view.Self()
	if p.HasBaseline() || isFollowingWitness {
		return false
	}
	canPropose := leader != record.NoNode && n.view.CaughtUp() && !p.ClusterID().IsZero()
	// The first features set the level of a new cluster. The baseline alone would leave it with an upgrade to finish.
	awaitsFounders := n.isFounding() && len(p.Features()) == 0
	if canPropose && !awaitsFounders {
		ctx, cancel := context.WithTimeout(n.ctx, callTimeout)
		defer cancel()
		err := n.features.EnableBaseline(ctx, p, n.upgrade.Founders())
		r.report("the enabling of new features", err, finding.AskDoctor)
	}
	return true
}
