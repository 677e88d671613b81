package upgrade

import (
	"slices"

	"edged/record"
)

// level orders the releases: it is the index of the first feature of f's release.
func level(known []record.Feature, f record.Feature) int {
	return slices.IndexFunc(known, func(k record.Feature) bool { return k.Since == f.Since })
}

// above returns the known features whose level is higher than that of every used one.
func above(known []record.Feature, used record.FeatureSet) []record.Feature {
	reached := -1
	for _, f := range known {
		if used.Has(f) {
			reached = max(reached, level(known, f))
		}
	}
	return slices.DeleteFunc(slices.Clone(known), func(f record.Feature) bool { return level(known, f) <= reached })
}

// newest returns the first of the features that have the highest level.
func newest(known, features []record.Feature) record.Feature {
	return slices.MaxFunc(features, func(a, b record.Feature) int { return level(known, a) - level(known, b) })
}

// Order returns features in the order in which to enable them. One of the highest level is first: after it nothing holds
// back the others, so a crash cannot leave the cluster at a level in between.
func Order(known, features []record.Feature) []record.Feature {
	if len(features) == 0 {
		return nil
	}
	i := slices.Index(features, newest(known, features))
	return slices.Concat(features[i:i+1], features[:i], features[i+1:])
}
