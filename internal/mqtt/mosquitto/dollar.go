package mosquitto

import (
	"slices"
	"strings"

	"edged/rights"
)

// No filter matches all topics that begin with $. So clients without an ACL file get rules for each first level in use.
const (
	maxDollarRoots = 16
	maxRules       = 4000 // of a cluster
)

// addDollarRoot adds the first level of a topic or filter, if it needs a rule of its own.
func addDollarRoot(roots []string, topic string) []string {
	root, _, _ := strings.Cut(topic, "/")
	if !strings.HasPrefix(root, "$") || root == "$SYS" || root == "$CONTROL" || hasPlaceholder(root) || slices.Contains(roots, root) {
		return roots
	}
	rule := rights.Rule{User: rights.Everybody, Operation: rights.Read, Kind: rights.Message, Name: root + "/#"}
	if len(roots) == maxDollarRoots || rule.Check() != nil {
		return roots
	}
	return append(roots, root)
}

// DollarRoots returns the first levels with $ that the subscriptions and retained messages have.
func (db *DB) DollarRoots() (roots []string, _ error) {
	for _, s := range db.Sessions {
		for _, sub := range s.Subscriptions {
			roots = addDollarRoot(roots, sub.Filter.Filter)
		}
	}
	for _, m := range db.Retained {
		topic := make([]byte, m.topicLen)
		if _, err := db.file.ReadAt(topic, m.at+int64(m.userLen)); err != nil {
			return nil, err
		}
		roots = addDollarRoot(roots, string(topic))
	}
	return roots, nil
}

// allowDollarRoots gives the listeners without an ACL file the roots of the bridges and of the database.
func (p *planner) allowDollarRoots(all []access, stored []string) {
	var roots []string
	for _, b := range p.conf.connections() {
		for _, l := range b.topics {
			words := topicWords(l)
			roots = addDollarRoot(roots, words[3]+words[0])
		}
	}
	for _, root := range stored {
		roots = addDollarRoot(roots, root)
	}
	grants := slices.Clone(everything)
	for _, root := range roots {
		if (len(grants)+2)*(len(p.Users)+1) <= maxRules {
			grants = append(grants, grant{operation: "read", filter: root + "/#"}, grant{operation: "write", filter: root + "/#"})
		}
	}
	for i := range all {
		if all[i].unlimited {
			all[i].patterns = grants
		}
	}
}
