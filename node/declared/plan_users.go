package declared

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"edged/internal/login"
	"edged/internal/rights"
	"edged/node/config/sitefile"
	"edged/node/metadata"
	"edged/record"
)

// planUsers gives each declared name exactly its user, rules and quota, and takes them from each name that the last file
// had and this file lacks. It leaves all other names alone.
func (pr Planner) planUsers(pl *plan, declared []sitefile.User) error {
	before := pl.after
	wanted := map[string]sitefile.User{}
	for _, name := range before.Site().Names {
		wanted[name] = sitefile.User{Name: name}
	}
	for _, u := range declared {
		wanted[u.Name] = u
	}
	if err := pl.addUsers(declared); err != nil {
		return err
	}
	var rules []rights.Rule
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		u := wanted[name]
		_, isDeclared := slices.BinarySearch(pl.cmd.Site.Names, name)
		if !isDeclared && !sitefile.StandsForMany(name) {
			pr.revokeCertificates(pl, name)
		}
		quota := rights.Quota{User: name, Write: u.Write, Read: u.Read}
		if err := cmp.Or(pl.changeUser(before.Policy().User(name), u), pl.changeQuota(quota)); err != nil {
			return err
		}
		for _, r := range u.Rules {
			r.User = name
			rules = append(rules, r)
		}
	}
	isOfOtherName := func(r rights.Rule) bool { return wanted[r.User].Name == "" }
	has := slices.DeleteFunc(slices.Clone(pl.after.Policy().Rules), isOfOtherName)
	return cmp.Or(pl.changeRules(has, rights.Compact(rules)), checkStaysManaged(before.Policy(), pl.after.Policy()))
}

// checkStaysManaged refuses a change after which no admin could undo it, or after which the site would be open.
func checkStaysManaged(before, after *rights.Policy) error {
	isAdmin := func(u rights.User) bool { return u.Admin }
	switch {
	case before.Closed() && !after.Closed():
		return refused("the file would remove the last user, and so open the site; nothing was changed")
	case slices.ContainsFunc(before.Users, isAdmin) && !slices.ContainsFunc(after.Users, isAdmin):
		return refused("the file would take away the last admin; give a user admin = true; nothing was changed")
	}
	return nil
}

func roleOf(isAdmin bool) string {
	if isAdmin {
		return "admin"
	}
	return "user"
}

// addUsers adds the declared users with a password whom the site lacks.
func (pl *plan) addUsers(declared []sitefile.User) error {
	var fresh []rights.User
	for _, u := range declared {
		if u.HasPassword() && pl.after.Policy().User(u.Name) == nil {
			fresh = append(fresh, rights.User{Name: u.Name, Admin: u.Admin, Keys: u.Keys})
			pl.Changes = append(pl.Changes, "add "+roleOf(u.Admin)+" "+u.Name)
		}
	}
	for batch := range slices.Chunk(fresh, metadata.MaxUserBatch) {
		if err := pl.add(&metadata.AddUsers{Users: batch}); err != nil {
			return err
		}
	}
	return nil
}

// revokeCertificates ends the certificates of a name that was taken out. They would keep the rights of all users.
func (pr Planner) revokeCertificates(pl *plan, name string) {
	if revoked := pr.Revocations(pl.after, name); len(revoked) > 0 {
		// As with `edgectl user remove`, a full list of revocations does not keep the user.
		_ = pl.add(&metadata.Revoke{Certificates: revoked}, "revoke the certificates of "+name)
	}
}

// changeUser changes or removes a user. has is nil if the site had no such user.
func (pl *plan) changeUser(has *rights.User, u sitefile.User) error {
	if has == nil {
		return nil
	}
	if !u.HasPassword() {
		return pl.add(&metadata.RemoveUser{Name: u.Name}, "remove user "+u.Name)
	}
	hasPassword := login.SameKeys(has.Keys, u.Keys)
	if u.Probe != nil {
		if !bytes.Equal(login.SaltOf(has).Salt, u.Probe.Salt) {
			return record.ErrPlanOutdated
		}
		hasPassword = login.FitsProbe(has, *u.Probe)
	}
	step := &metadata.ChangeUser{User: rights.User{Name: u.Name, Admin: u.Admin}}
	var changes []string
	if !hasPassword {
		step.Keys = u.Keys
		changes = append(changes, "change the password of "+u.Name)
	}
	if has.Admin != u.Admin {
		changes = append(changes, fmt.Sprintf("change %s from %s to %s", u.Name, roleOf(has.Admin), roleOf(u.Admin)))
	}
	if changes == nil {
		return nil
	}
	return pl.add(step, changes...)
}

func (pl *plan) changeQuota(want rights.Quota) error {
	quotas := pl.after.Policy().Quotas
	has := rights.Quota{User: want.User}
	if at, isSet := slices.BinarySearchFunc(quotas, want, rights.CompareQuotas); isSet {
		has = quotas[at]
	}
	if has == want {
		return nil
	}
	return pl.add(&metadata.PutQuota{Quota: want}, "change the quota of "+want.User)
}

// changeRules takes two sorted lists.
func (pl *plan) changeRules(has, want []rights.Rule) error {
	removed, added := without(has, want), without(want, has)
	for rules := range slices.Chunk(removed, metadata.MaxRules) {
		if err := pl.add(&metadata.ChangeRules{Remove: rules}, ruleChanges("remove", rules)...); err != nil {
			return err
		}
	}
	for rules := range slices.Chunk(added, metadata.MaxRules) {
		if err := pl.add(&metadata.ChangeRules{Add: rules}, ruleChanges("add", rules)...); err != nil {
			return err
		}
	}
	return nil
}

// without returns the rules that a sorted list of others lacks.
func without(rules, others []rights.Rule) []rights.Rule {
	return slices.DeleteFunc(slices.Clone(rules), func(r rights.Rule) bool {
		_, isThere := slices.BinarySearchFunc(others, r, rights.Compare)
		return isThere
	})
}

func ruleChanges(verb string, rules []rights.Rule) (lines []string) {
	for _, r := range rules {
		may := "may"
		if r.Deny {
			may = "may not"
		}
		text, _ := sitefile.RuleText(r) // An inexact text still tells people which rule is meant.
		lines = append(lines, fmt.Sprintf("%s rule: %s %s %s", verb, r.User, may, text))
	}
	return lines
}
