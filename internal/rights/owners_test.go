package rights

import (
	"errors"
	"testing"

	"edged/record"
)

func TestNextOwner_isTheFirstUserWithoutARule(t *testing.T) {
	policy := Policy{Users: []User{{Name: "ann", Admin: true}, {Name: "billing"}, {Name: "display"}, {Name: "tool"}}}
	policy = policy.WithRules([]Rule{{User: "tool", Operation: Read, Kind: Group, Name: Everybody}})
	const refused = "refused"
	for _, c := range []struct {
		user, owner string
		isStored    bool
		want        string
	}{
		{"billing", OpenToAll, false, "billing"},
		{"billing", Unclaimed, true, "billing"},
		{"billing", "billing", true, "billing"},
		{"display", "billing", true, refused},
		{"display", OpenToAll, true, OpenToAll},
		{"display", "removed", true, "display"},
		{"ann", OpenToAll, false, Unclaimed},
		{"ann", "billing", true, "billing"},
		{"tool", Unclaimed, true, Unclaimed},
		{"tool", "billing", true, "billing"},
	} {
		got, err := policy.NextOwner(Who{Name: c.user, By: Password}, Resource{Group, "g"}, c.owner, c.isStored)
		if errors.Is(err, record.ErrForbidden) {
			got = refused
		}
		if got != c.want {
			t.Errorf("%s uses a group of %q: got %q, want %q", c.user, c.owner, got, c.want)
		}
	}
}
