package mosquitto

import (
	"slices"
	"strings"

	"edged/internal/base/filter"
)

// mosquitto asks a user's own lines first, so a deny pattern limits only what other patterns allow. In edged a deny rule
// always wins. So a user goes without such a rule wherever that opens nothing that mosquitto has denied.

// reach returns a filter with all topics of a grant, for any client. In a denial a name may span several levels.
func (g grant) reach() string {
	levels := strings.Split(g.filter, "/")
	for i, level := range levels {
		if hasPlaceholder(level) && g.deny {
			return strings.Join(append(levels[:i], "#"), "/")
		} else if hasPlaceholder(level) {
			levels[i] = "+"
		}
	}
	return strings.Join(levels, "/")
}

// limits reports whether g may deny some of what another grant allows.
func (g grant) limits(o grant) bool {
	return g.deny && !o.deny && g.operation == o.operation && filter.Parse(g.reach()).OverlapsIgnoringDollar(filter.Parse(o.reach()))
}

// overrides reports whether a pattern limits a user's own lines, and those allow all that it takes from other patterns.
func (a access) overrides(user string, pattern grant) bool {
	own := a.grants[user]
	if a.hasPlugin || !a.admits(user) || !slices.ContainsFunc(own, pattern.limits) {
		return false
	}
	return !slices.ContainsFunc(a.patterns, func(allowed grant) bool {
		if !pattern.limits(allowed) {
			return false
		}
		taken := intersect(pattern.reach(), allowed.reach())
		root, _, _ := strings.Cut(allowed.filter, "/")
		if hasPlaceholder(root) && strings.HasPrefix(expand(root, user, "$"), "$") && strings.HasPrefix(taken, "+") {
			return true // no wildcard of the user's covers a first level with $
		}
		return !slices.ContainsFunc(own, func(g grant) bool { return pattern.limits(g) && filter.Covers(g.filter, taken) })
	})
}

// withoutOverridden returns the patterns that stay rules for everybody. A denial that a user overrides becomes a rule of
// each other user. So do the patterns that it limits, or a user who is added later would have them without the denial.
func (p *planner) withoutOverridden(patterns []grant) []grant {
	shared := slices.Clone(patterns)
	for _, denial := range patterns {
		if p.NamesByCertificate && slices.ContainsFunc(patterns, denial.limits) { // not all names are known
			continue
		}
		for _, a := range p.access {
			for user := range a.grants {
				if user != "" && a.overrides(user, denial) {
					shared = slices.DeleteFunc(shared, func(g grant) bool { return g == denial || denial.limits(g) })
				}
			}
		}
	}
	return shared
}
