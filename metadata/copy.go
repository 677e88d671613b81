package metadata

import (
	"slices"

	"edged/internal/base/feature"
	"edged/record"
)

func init() {
	feature.SnapshotWithout = func(picture any, off record.FeatureSet) []byte {
		p := *picture.(*Picture)
		if p.ledger.Generation > 0 { // a restore would trust a stolen authority again
			off &^= 1 << feature.Ledger.Bit
		}
		p.features = slices.DeleteFunc(slices.Clone(p.features), off.Has)
		r := *p.revocations
		r.Secret, p.revocations = nil, &r
		return p.snapshot()
	}
}

// Snapshot returns the picture as Cluster.Snapshot does.
func (p *Picture) Snapshot() []byte { return p.snapshot() }
