package judge

import "edged/internal/finding"

// withSmallestRings gives all findings about a topic the advice of the node with the least room. A topic has one size
// limit, which must fit each of its nodes.
func withSmallestRings(all []finding.Finding, isNodeAway bool) []finding.Finding {
	smallest := map[string]finding.Finding{}
	for _, f := range all {
		other, isKnown := smallest[f.Limit]
		if f.RingMiB > 0 && (!isKnown || f.RingMiB < other.RingMiB) {
			smallest[f.Limit] = f
		}
	}
	for i, f := range all {
		if f.RingMiB > 0 {
			all[i].Do = smallest[f.Limit].Do
		}
		if f.RingMiB > 0 && isNodeAway {
			all[i].Do = "first start the nodes that are away, " +
				"because their disks may need a smaller limit; " + all[i].Do
		}
	}
	return all
}
