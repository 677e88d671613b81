package sitefile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"edged/internal/rights"
	"edged/node/metadata"
)

// ParseRule returns the rule, without its user, that the words WHAT and WHERE of `edgectl acl allow` mean.
func ParseRule(what, where string) (rights.Rule, error) {
	r, err := parseWhere(where)
	if err != nil {
		return r, err
	}
	operations := map[string]rights.Operation{"read": rights.Read, "write": rights.Write, "admin": rights.All}
	switch r.Kind {
	case rights.Cluster:
		operations = map[string]rights.Operation{"read": rights.Describe, "admin": rights.All}
	case rights.Transaction:
		operations["read"] = rights.Describe
	case rights.Topic:
		operations["describe"] = rights.Describe
	}
	if r.Kind == rights.History && what != "read" {
		return r, fmt.Errorf("WHAT is %q; history: can only be read", what)
	}
	operation, isKnown := operations[what]
	if !isKnown {
		return r, fmt.Errorf("WHAT is %q; it must be read, write or admin", what)
	}
	r.Operation = operation
	return r, nil
}

func parseWhere(where string) (rights.Rule, error) {
	r := rights.Rule{Kind: rights.Topic, Name: where}
	kind, name, hasKind := strings.Cut(where, ":")
	switch {
	case hasKind && kind == "cluster":
		r = rights.Rule{Kind: rights.Cluster, Name: rights.ClusterName}
	case hasKind && kind == "history" && name != "":
		return r, errors.New("history: takes no topics; it follows the user's rules for subscribing")
	case hasKind && kind == "history":
		r = rights.Rule{Kind: rights.History, Name: rights.TheHistory.Name}
	case hasKind && kind == "pattern":
		r = rights.Rule{Kind: rights.Message, Name: name, Prefix: true}
	case hasKind && slices.Contains([]string{"group", "topic", "mqtt", "transaction"}, kind):
		r.Kind, _ = rights.ParseKind(kind)
		r.Name = name
	case strings.ContainsAny(where, "/#+%"):
		r.Kind = rights.Message
	}
	if r.Kind != rights.Message && r.Name != "*" {
		r.Name, r.Prefix = strings.CutSuffix(r.Name, "*")
	}
	if r.Kind == rights.Topic && r.Name != "*" && r.Name != "" {
		return r, metadata.ValidTopicName(r.Name)
	}
	return r, nil
}

// parseRuleText reads "WHAT WHERE". It also takes the operations that only Kafka's tools write, such as create.
func parseRuleText(text string) (rights.Rule, error) {
	what, where, _ := strings.Cut(strings.TrimLeft(text, " "), " ")
	what = strings.ToLower(what)
	where = strings.TrimLeft(where, " ")
	if where == "" {
		return rights.Rule{}, errors.New(`a rule has two words, such as "write plant/+/temp"`)
	}
	rule, err := ParseRule(what, where)
	if operation, isKnown := rights.ParseOperation(what); err != nil && isKnown {
		rule, err = parseWhere(where)
		rule.Operation = operation
	}
	return rule, err
}

// RuleText returns the shortest words of a rule. isExact is false if a file cannot say the rule.
func RuleText(r rights.Rule) (text string, isExact bool) {
	r.User = ""
	r.Deny = false
	name := r.Name
	if r.Prefix {
		name += "*"
	}
	for _, what := range []string{"read", "write", "admin", r.Operation.String()} {
		for _, where := range []string{name, r.Kind.String() + ":", "pattern:" + r.Name, r.Kind.String() + ":" + name} {
			text = what + " " + where
			if parsed, err := parseRuleText(text); err == nil && parsed == r {
				return text, true
			}
		}
	}
	return text, false
}
