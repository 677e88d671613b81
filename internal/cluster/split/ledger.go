package split

import (
	"cmp"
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
	// Surrenders are those of other sides in favour of this one.
	Surrenders []Surrender `json:"surrenders,omitempty"`
}

// returned is a node that was left behind and has been met again.
type returned struct {
	Member
	Dir       string `json:"dir,omitempty"`    // its data directory, if it has told
	Running   bool   `json:"running"`          // it was a rival, and has not stopped permanently
	Records   int64  `json:"records"`          // stranded, or uncounted
	Forked    bool   `json:"forked,omitempty"` // an older release has noted a member with an old disk; Open drops it
	Dismissed bool   `json:"dismissed"`
}

func (l *ledger) find(id record.NodeID) int {
	return slices.IndexFunc(l.Returns, func(r returned) bool { return r.Node == id })
}

// hasStopped reports whether a node has said that it has stopped permanently.
func (l *ledger) hasStopped(id record.NodeID) bool {
	i := l.find(id)
	return i >= 0 && !l.Returns[i].Running
}

// isDismissed reports whether the owner has cleared the problem about a rival.
func (l *ledger) isDismissed(r rival) bool {
	return slices.ContainsFunc(l.Returns, func(o returned) bool {
		return o.Running && o.Dismissed && (o.Node == r.Node || has(r.Members, o.Node))
	})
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

// defaultDir stands for the data directory of an older release, which does not tell its own.
const defaultDir = "/var/lib/edged"

func (r returned) dirWord() string { return shellWord(cmp.Or(r.Dir, defaultDir)) }

// putBackCommand returns the command that gives the stranded records of a directory to the cluster at an address.
// user is empty if that cluster has no users.
func putBackCommand(addr, user, dirWord string) string {
	flags := "--node " + shellWord(addr)
	if user != "" {
		flags += " --user " + shellWord(user)
	}
	return fmt.Sprintf("`sudo edgectl %s put-back %s`", flags, dirWord)
}

// text tells the owner of the cluster of self about the node.
func (r returned) text(self Party) string {
	who := "the former node " + r.Member.text()
	holds := "It may hold records that this cluster lacks. "
	if r.Records > 0 {
		holds = fmt.Sprintf("It holds %s that this cluster lacks. ", units.Count(r.Records, "record"))
	}
	then := "Then clear this message with " + removeCommand(r.Node)
	switch {
	case r.Running:
		return who + " ran as a separate cluster, and does not answer now. " + holds +
			"To get them, start it again and follow the status. Or clear this message with " + removeCommand(r.Node)
	case r.Records == 0:
		return who + " has stopped; no records are known that only its disk holds"
	}
	command := putBackCommand(self.Addr, self.Admin, r.dirWord())
	return fmt.Sprintf("%s has stopped. %sRun %s there. %s", who, holds, command, then)
}
