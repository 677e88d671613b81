package split

import (
	"fmt"
	"slices"

	"edged/record"
	"edged/units"
)

// maxReturns bounds the returned nodes that a ledger holds. The oldest are forgotten.
const maxReturns = 32

// ledger is what a node stores about the nodes that its cluster has left behind.
type ledger struct {
	Cluster record.ClusterID `json:"cluster"` // a node of another one ignores the file
	History History          `json:"history"`
	Returns []returned       `json:"returns"`
}

// returned is a node that was left behind and has been met again.
type returned struct {
	Member
	Name      string `json:"name"`
	Running   bool   `json:"running"`          // it is not stopped, because the owner has to choose
	Records   int64  `json:"records"`          // stranded, or uncounted
	Forked    bool   `json:"forked,omitempty"` // it has stopped because of an old image, and was still a member
	Dismissed bool   `json:"dismissed"`
}

func (l *ledger) find(id record.NodeID) int {
	return slices.IndexFunc(l.Returns, func(r returned) bool { return r.Node == id })
}

// note adds what is known of a node, and reports whether it is news. A dismissed problem returns only with news.
func (l *ledger) note(r returned) bool {
	if i := l.find(r.Node); i >= 0 {
		if old := l.Returns[i]; old.Running == r.Running && old.Records >= r.Records {
			return false
		}
		l.Returns = slices.Delete(l.Returns, i, i+1)
	}
	l.Returns = append(l.Returns[max(len(l.Returns)+1-maxReturns, 0):], r)
	return true
}

func (r returned) isProblem() bool { return !r.Dismissed && (r.Running || r.Records != 0) }

// removeCommand returns the command that ends the problem about a node.
func removeCommand(id record.NodeID) string { return fmt.Sprintf("`edgectl node remove %d`", id) }

// forkedText is the problem about a forked node until it is removed.
func (r returned) forkedText() string {
	text := fmt.Sprintf("%.64q at %.64s has stopped permanently, because an old image of its disk has run. The records here are intact: keep them. ", r.Name, r.Addr)
	if r.Records > 0 {
		text += fmt.Sprintf("It holds %s that this cluster lacks: `edgectl dump --stranded DATA_DIR` prints them there. ", units.Count(r.Records, "record"))
	}
	return text + "Then write the image again, and start it while this node runs. Or run " + removeCommand(r.Node) +
		" here, and pair it as a new node"
}

func (r returned) text() string {
	who := fmt.Sprintf("the former node %.64q at %.64s", r.Name, r.Addr)
	then := "Then clear this message with " + removeCommand(r.Node)
	switch {
	case r.Running:
		return who + " runs as a separate cluster, and its new records do not reach this one. " +
			"Stop one of the two clusters; `edgectl dump` reads its records. " + then
	case r.Records == 0:
		return who + " has stopped; it holds no records that this cluster lacks"
	case r.Records < 0:
		return who + " came back and is stopped. It may hold records that this cluster lacks: `edgectl dump` reads them there. " + then
	}
	return fmt.Sprintf("%s came back and is stopped. It holds %s that this cluster lacks: "+
		"`edgectl dump --stranded DATA_DIR` prints them there. %s", who, units.Count(r.Records, "record"), then)
}
