package mosquitto

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"edged/internal/listener"
	"edged/rights"
)

// access is who may connect to a listener, and what each may do there.
type access struct {
	endpoint
	hasPlugin bool
	users     map[string]bool    // of its password file
	grants    map[string][]grant // by user; "" is anonymous clients
	patterns  []grant            // for all its clients
	entries   []aclEntry
	unlimited bool // it has no ACL file
}

func (a access) namesByCertificate() bool { return a.spec.ClientCert == listener.CertUser }

// admits reports whether a user can connect; "" is an anonymous client.
func (a access) admits(user string) bool {
	if user == "" {
		return a.spec.AllowsAnonymous()
	}
	return a.users[user] || a.namesByCertificate()
}

// usersAndRules plans the users of all listeners, and their rights.
func (p *planner) usersAndRules(endpoints []endpoint, dollarRoots []string) error {
	p.verified = map[string]bool{}
	var all []access
	for _, e := range endpoints {
		a := access{endpoint: e, users: map[string]bool{}, grants: map[string][]grant{}}
		if err := cmp.Or(p.readUsers(&a), p.readGrants(&a)); err != nil {
			return err
		}
		all = append(all, a)
	}
	p.Restricted = p.Restricted || len(p.Users) > 0
	p.NamesByCertificate = slices.ContainsFunc(all, access.namesByCertificate)
	p.certUsersOnly = p.NamesByCertificate && !slices.ContainsFunc(all, func(a access) bool {
		return a.spec.Anonymous == listener.AnonymousAll
	})
	p.allowDollarRoots(all, dollarRoots)
	p.access = all
	p.rules(all)
	p.noteDifferences(all)
	return nil
}

// readUsers reads the password files of a listener.
func (p *planner) readUsers(a *access) error {
	if a.namesByCertificate() { // mosquitto checks no password there
		return nil
	}
	if l := a.options["password_file"]; l.isSet() {
		f, err := p.file(l)
		if err != nil {
			return l.errorf("%w", err)
		}
		p.addUsers(a, f)
	}
	if l := p.conf.last(pluginPasswordOptions...); l.isSet() && p.plugin(a.section).isSet() {
		if f, err := p.file(l); err != nil {
			p.note(l, "%v, so its users are left out", err)
		} else {
			p.addUsers(a, f)
		}
	}
	return nil
}

func (p *planner) addUsers(a *access, f File) {
	users, notes := parsePasswords(f)
	for _, n := range notes {
		if !slices.Contains(p.Notes, n) {
			p.Notes = append(p.Notes, n)
		}
	}
	known := map[string]User{}
	for _, u := range p.Users {
		known[u.Name] = u
	}
	for _, u := range users {
		if first, ok := known[u.Name]; !ok {
			known[u.Name], p.Users = u, append(p.Users, u)
		} else if first.Key.Mark() != u.Key.Mark() {
			p.note(u.line, "a user has one password: that of %s:%d", first.line.File, first.line.Number)
		}
		a.users[u.Name], p.verified[u.Name] = true, true
	}
}

// readGrants reads the ACL file of a listener. A plugin may deny anything, so its clients get no rights, unless it is
// go-auth and its files tell.
func (p *planner) readGrants(a *access) error {
	l := a.options["acl_file"]
	if plugin := p.plugin(a.section); plugin.isSet() {
		a.hasPlugin = true
		const addUsers = "Add missing users with edgectl user add, and rights with edgectl acl allow USER read '#' (and write)"
		entries, unlimited, ok := p.goAuthRules(a)
		switch {
		case !ok:
			p.note(plugin, "edged runs no plugins, so it admits no anonymous clients here, and users have no rights yet. "+addUsers)
			if l.isSet() {
				p.note(l, "the plugin may restrict these rules; if it does not, type edgectl user import --acl %s", p.conf.Files[l.Value].Path)
			}
			return nil
		case !unlimited:
			p.note(plugin, "edged runs no plugins, and takes only the users and rules of this one's files. "+addUsers)
			a.addEntries(entries)
			return nil
		}
		p.note(plugin, "edged runs no plugins, and takes only the users of this one's password file, not those of Home Assistant. "+
			"The plugin is taken to restrict none of them. "+addUsers)
	}
	if !l.isSet() {
		a.patterns, a.unlimited = everything, true
		return nil
	}
	f, err := p.file(l)
	if err != nil {
		return l.errorf("%w", err)
	}
	entries, notes, err := parseACL(f)
	p.Notes = append(p.Notes, notes...)
	a.addEntries(entries)
	return err
}

// addEntries adds the lines of an ACL file. Where mosquitto made the user name the client id, %c means the user: a
// client chooses its own id in edged.
func (a *access) addEntries(entries []aclEntry) {
	a.entries = entries
	for _, e := range entries {
		if !e.isPattern() {
			a.grants[e.user] = append(a.grants[e.user], e.grants...)
			continue
		}
		for i := range e.grants {
			if a.userIsClientID() {
				e.grants[i].filter = strings.ReplaceAll(e.grants[i].filter, "%c", "%u")
			}
		}
		a.patterns = append(a.patterns, e.grants...)
	}
}

// rules plans the rules. They hold on all listeners, so a client gets what each listener that admits it allows.
func (p *planner) rules(all []access) {
	// Without an ACL file each user gets rules of its own, so that users who are added later start without rights.
	// That is not possible for the names in certificates.
	var patterns [][]grant
	needed := false
	names := map[string]bool{"": true}
	for _, a := range all {
		if len(a.users) > 0 || a.namesByCertificate() {
			patterns = append(patterns, a.patterns)
			needed = needed || a.namesByCertificate() || a.options["acl_file"].isSet()
		}
		maps.Copy(names, a.users)
		for name := range a.grants {
			names[name] = names[name] || rights.CheckCertificateName(name) == nil
		}
	}
	var shared []grant
	if needed {
		shared = p.withoutOverridden(common(patterns))
	}
	for _, g := range shared {
		p.Rules = append(p.Rules, g.rule(rights.Everybody))
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		for _, g := range common(grantsOf(all, name)) {
			switch {
			case name == "" && !strings.Contains(g.filter, "%u"):
				p.Rules = append(p.Rules, g.rule(rights.AnonymousUser))
			case name != "" && names[name] && !slices.Contains(shared, g):
				p.Rules = append(p.Rules, g.rule(name))
			}
		}
	}
}

// grantsOf returns the grants of a user on each listener that admits it. Equal lists count once.
func grantsOf(all []access, user string) (lists [][]grant) {
	for _, a := range all {
		list := slices.Concat(a.grants[user], slices.DeleteFunc(slices.Clone(a.patterns), func(g grant) bool { return a.overrides(user, g) }))
		if a.admits(user) && !slices.ContainsFunc(lists, func(l []grant) bool { return slices.Equal(l, list) }) {
			lists = append(lists, list)
		}
	}
	return lists
}

// noteDifferences takes note of what follows from one set of users and rules for all listeners.
func (p *planner) noteDifferences(all []access) {
	for i, a := range all {
		for _, b := range all[:i] {
			shareClients := a.admits("") && b.admits("") || a.namesByCertificate() && b.namesByCertificate() ||
				slices.ContainsFunc(p.Users, func(u User) bool { return a.admits(u.Name) && b.admits(u.Name) })
			if shareClients && (!slices.Equal(a.patterns, b.patterns) || !reflect.DeepEqual(a.grants, b.grants)) {
				p.note(a.line, "rules hold on all listeners, so a client gets only what both this one and that on port %s allow", b.port)
			}
		}
		checksPasswords := !a.namesByCertificate() && a.spec.Anonymous != listener.AnonymousAll
		if checksPasswords && len(a.users) < len(p.Users) {
			p.note(a.line, "users belong to the cluster, so those of the other listeners can sign in here too")
		}
		reported := map[string]bool{}
		for _, e := range a.entries {
			switch {
			case reported[e.user]:
			case a.spec.Anonymous == listener.AnonymousAll && (e.user != "" || strings.Contains(e.Value, "%u") ||
				a.userIsClientID() && strings.Contains(e.Value, "%c")):
				reported[e.user] = true
				p.note(e.Line, "port %s has no password_file, and edged does not trust a name alone: all clients there are anonymous", a.port)
			case e.user != "" && (rights.CheckCertificateName(e.user) != nil || len(grantsOf(all, e.user)) == 0):
				reported[e.user] = true
				p.note(e.Line, "the user %.80q cannot sign in, so its rules are left out", e.user)
			}
		}
	}
}
