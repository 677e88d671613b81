package metadata

import (
	"slices"

	"edged/internal/base/feature"
	"edged/record"
)

func init() {
	feature.SnapshotWithout = func(picture any, off record.FeatureSet) []byte {
		p := *picture.(*Picture)
		p.features = slices.DeleteFunc(slices.Clone(p.features), off.Has)
		r := *p.revocations
		r.Secret, p.revocations = nil, &r
		return p.snapshot()
	}
}

// Snapshot returns the picture as Cluster.Snapshot does.
func (p *Picture) Snapshot() []byte { return p.snapshot() }
