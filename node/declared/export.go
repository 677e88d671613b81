package declared

import (
	"context"
	"maps"
	"slices"

	"edged/internal/rights"
	"edged/node/config/sitefile"
	"edged/node/metadata"
	"edged/node/retention/keeprule"
	"edged/record"
)

// Export answers sitefile.Export.
func (k *Keeper) Export(context.Context, struct{}) (sitefile.Site, error) {
	if err := k.cfg.Ready(); err != nil {
		return sitefile.Site{}, err
	}
	return export(k.cfg.View.Picture()), nil
}

func export(p *metadata.Picture) sitefile.Site {
	site := sitefile.Site{Revision: max(p.Site().Revision, 1)}
	site.Users, site.Undeclared = exportUsers(p.Policy())
	for _, t := range p.Topics() {
		if rights.IsReservedTopic(t.Name) {
			continue
		}
		if t.Configs.UpstreamPaused {
			site.Undeclared = append(site.Undeclared, "edgectl upstream pause, for the topic "+t.Name)
		}
		settings := keeprule.OfOwner(t.Settings)
		delete(settings, metadata.UpstreamPaused)
		site.Topics = append(site.Topics,
			sitefile.Topic{Name: t.Name, Partitions: int32(len(t.Partitions)), Settings: settings})
	}
	site.Undeclared = append(site.Undeclared, undeclaredState(p)...)
	return site
}

func exportUsers(policy *rights.Policy) (all []sitefile.User, undeclared []string) {
	byName := map[string]*sitefile.User{}
	named := func(name string) *sitefile.User {
		if byName[name] == nil {
			byName[name] = &sitefile.User{Name: name}
		}
		return byName[name]
	}
	for _, u := range policy.Users {
		*named(u.Name) = sitefile.User{Name: u.Name, Admin: u.Admin, Keys: u.Keys}
	}
	isLeftOut := map[string]bool{}
	for _, r := range policy.Rules {
		u := named(r.User)
		u.Rules = append(u.Rules, r)
		_, isExact := sitefile.RuleText(r)
		// A declared user has exactly the file's rules, so a part of the rules would take the rest away.
		isLeftOut[r.User] = isLeftOut[r.User] || !isExact || policy.CheckRule(r) != nil
	}
	for _, q := range policy.Quotas {
		if q.User == "" {
			undeclared = append(undeclared, "edgectl quota set, for the client id "+q.Client)
			continue
		}
		named(q.User).Write = q.Write
		named(q.User).Read = q.Read
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if isLeftOut[name] {
			undeclared = append(undeclared,
				"the user "+name+", who has a rule that no file can say; see edgectl acl list")
		} else {
			all = append(all, *byName[name])
		}
	}
	return all, undeclared
}

// undeclaredState names the owner's other decisions in the metadata, by the commands that make them.
func undeclaredState(p *metadata.Picture) (all []string) {
	switch p.Requirement() {
	case metadata.RequireTLS:
		all = append(all, "edgectl cert require tls")
	case metadata.RequireCertificate:
		all = append(all, "edgectl cert require cert")
	}
	if len(p.Revocations().Certificates) > 0 {
		all = append(all, "revoked certificates; see edgectl cert list")
	}
	if len(p.ChosenDevices()) > 0 {
		all = append(all, "names and alarms of devices; see edgectl devices")
	}
	hasChosenLeader := func(part *metadata.Partition) bool { return p.ChosenLeader(part.Group) != record.NoNode }
	for _, t := range p.Topics() {
		if slices.ContainsFunc(t.Partitions, hasChosenLeader) {
			all = append(all, "the chosen leaders of the topic "+t.Name)
		}
	}
	return all
}
