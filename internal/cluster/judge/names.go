package judge

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"edged/internal/base/finding"
	"edged/record"
	"edged/transport/wire"
)

// Names has the names of a cluster's nodes.
type Names struct {
	byID map[record.NodeID]string
	uses map[string]int // how many nodes have each name
}

// NamesOf returns the names of nodes.
func NamesOf(nodes []wire.Node) Names {
	names := Names{byID: map[record.NodeID]string{}, uses: map[string]int{}}
	for _, n := range nodes {
		names.byID[n.ID] = n.Name
		names.uses[n.Name]++
	}
	return names
}

// Knows reports whether a node has a name.
func (names Names) Knows(id record.NodeID) bool { return names.byID[id] != "" }

// Of returns the name of a node. It adds the id if the name alone does not identify the node.
func (names Names) Of(id record.NodeID) string {
	name := names.byID[id]
	switch {
	case name == "":
		return "node " + id.String()
	case names.uses[name] > 1:
		return fmt.Sprintf("%s (%d)", name, id)
	}
	return name
}

// plainName matches a name that a shell passes on as it is, and that is neither a number nor an option.
var plainName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9._-]*$`)

// Argument returns what to type for a node: its name if that is plain and unique, else its id.
func (names Names) Argument(id record.NodeID) string {
	if name := names.Of(id); plainName.MatchString(name) {
		return name
	}
	return id.String()
}

// nodeID matches what nodes write of each other, such as "node 1482777427" and "node 1482777427 (pi1)".
var nodeID = regexp.MustCompile(`\bnode ([0-9]+)\b( \([^()]+\))?`)

// MentionsNodes reports whether a text has a node id that Replace might know.
func MentionsNodes(text string) bool { return nodeID.MatchString(text) }

// Replace puts names in place of the node ids in a text that a node wrote: "node 7 (pi1)" becomes "pi1".
func (names Names) Replace(text string) string { return names.ReplaceWith("", text) }

// ReplaceWith is Replace with a prefix before each name.
func (names Names) ReplaceWith(prefix, text string) string {
	return nodeID.ReplaceAllStringFunc(text, func(match string) string {
		parts := nodeID.FindStringSubmatch(match)
		number, err := strconv.ParseInt(parts[1], 10, 32)
		id := record.NodeID(number)
		if err != nil || !names.Knows(id) {
			return match
		}
		return prefix + names.Of(id) + strings.TrimPrefix(parts[2], " ("+names.byID[id]+")")
	})
}

// Sentence returns the line of a finding for a place that has no column for the node. It names the node once.
func (names Names) Sentence(f finding.Finding) string {
	name := names.Of(f.Node)
	namesItsNode := f.Code == finding.NodeReplaced || strings.HasPrefix(f.What, name+" ")
	if f.Node == record.NoNode || namesItsNode {
		return f.Line()
	}
	return name + ": " + f.Line()
}
