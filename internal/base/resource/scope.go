package resource

import "strings"

// AllDollar is the pattern for all topics that begin with $. No filter of MQTT matches them all.
const AllDollar = "$#"

// A rule set is the MQTT rules that hold only on the listeners with the option rules=SET. Their filters are #SET/FILTER.
// No topic has a #, so such a rule allows nothing on a node of an older release.

// maxSetName bounds the name of a rule set, in bytes.
const maxSetName = 32

// ValidSet reports whether a rule set can have a name.
func ValidSet(name string) bool {
	return name != "" && len(name) <= maxSetName && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
}

// InSet returns the filter of a rule in a set.
func InSet(set, filter string) string { return "#" + set + "/" + filter }

// CutSet reverses InSet. The set is empty for a rule that holds on all listeners.
func CutSet(name string) (set, filter string) {
	if rest, ok := strings.CutPrefix(name, "#"); ok {
		if set, filter, _ = strings.Cut(rest, "/"); filter != "" && ValidSet(set) {
			return set, filter
		}
	}
	return "", name
}

// Scope is the rule set of a client's listener, and the unchecked user name of an anonymous client there. It is empty
// without a rule set.
type Scope string

// NewScope returns the scope of a client. alias is its unchecked name, or empty.
func NewScope(set, alias string) Scope {
	if set == "" {
		return ""
	}
	return Scope(set + "/" + alias)
}

// Client returns the value for rights.Who.Client, which also carries the scope because the fields of Who are frozen.
// MQTT allows no NUL in a client id.
func (s Scope) Client(id string) string {
	if s == "" {
		return id
	}
	return id + "\x00" + string(s)
}

// SplitClient reverses Scope.Client and NewScope.
func SplitClient(client string) (id, set, alias string) {
	id, scope, _ := strings.Cut(client, "\x00")
	set, alias, _ = strings.Cut(scope, "/")
	return id, set, alias
}
