package split

import (
	"fmt"

	"edged/internal/system/statefile"
	"edged/internal/text/units"
	"edged/node/repair/stranded"
	"edged/record"
)

// Stop is why a node takes no part any more. It is the content of stopped.json, so it holds for every later start.
//
// A node halts as soon as it has a Stop, and the Stop is completed afterwards. The Stop of a removed node goes through
// these stages, which may take several starts:
//
//	halted --the cluster answers--> has Verdict --the logs are read--> has Records --the cluster is told--> Reported
type Stop struct {
	// Node is the node that has stopped. A directory with a new identity ignores the Stop.
	Node record.NodeID `json:"node"`
	// Name is the node's name. Older releases did not store it.
	Name string `json:"name,omitempty"`
	// Refusal is the whole message for the owner, if the node was not left behind but refused.
	Refusal string `json:"refusal,omitempty"`
	// Forked is true if an older release has stopped because of an old disk. Open removes such a file.
	Forked bool `json:"forked,omitempty"`
	// Contacts are the native addresses at which the cluster may answer.
	Contacts []string `json:"contacts"`
	// Verdict is nil until the cluster has answered.
	Verdict *Verdict `json:"verdict"`
	// History is the history of the cluster that goes on. It comes with the verdict.
	History History `json:"history"`
	// Stranded has the parts of the node's logs that the cluster lacks.
	Stranded []Range `json:"stranded"`
	// Records counts the records in Stranded, or is uncounted.
	Records int64 `json:"records"`
	// Charts counts the hourly summaries that the cluster lacks, and whose messages have expired on this disk.
	Charts stranded.Tally `json:"charts,omitzero"`
	// Reported is true once the cluster has the final count, or needs none. Settle then calls nobody.
	Reported bool `json:"reported"`
	// Drained is true if the node had handed over all its records before it was removed.
	Drained bool `json:"drained,omitempty"`
	// Parted is true if the cluster's history has a split that this node has missed.
	Parted bool `json:"parted,omitempty"`
	// SetAside counts the records in the sets of the data directory when the node stopped. Records excludes them.
	SetAside int64 `json:"set_aside,omitempty"`
	// Admin is an admin user in this node's own metadata. Advice names that user if the verdict names no user.
	Admin string `json:"admin,omitempty"`
	// TLS is that of this node, for advice. Older releases did not store it.
	TLS *TLS `json:"tls,omitempty"`
}

// IsCounted reports whether Stranded has all records of the logs that the cluster lacks. The history knows only of
// splits. So it proves nothing about a copied card, which may have run alone, and finds nothing without a split.
func (s *Stop) IsCounted() bool {
	if s.Refusal != "" || s.Records == uncounted {
		return false
	}
	return s.Parted || s.Drained || s.Records > 0
}

// Total returns the stranded records that are known in the logs and the sets, or -1 before the logs are counted.
func (s *Stop) Total() int64 {
	if s.Records == uncounted {
		return uncounted
	}
	return s.Records + s.SetAside
}

// Text tells the owner what has happened, and what to do with the data directory. It counts the sets again, because
// they may have changed since the node stopped.
func (s *Stop) Text(dataDir statefile.Dir) string {
	if s.Charts.Records > 0 {
		return s.recordsText(dataDir) + ". " + s.ChartsText()
	}
	return s.recordsText(dataDir)
}

func (s *Stop) recordsText(dataDir statefile.Dir) string {
	if s.Forked {
		return "an older release has stopped this node because of an old image of its disk; " +
			"start edged again, and it catches up"
	}
	dir := dataDir.Path
	sets, err := stranded.Count(dataDir)
	exact := s.IsCounted() && err == nil
	known := max(s.Records, 0) + sets.Records
	if exact && known == 0 {
		return fmt.Sprintf("%s. It has taken no records that the cluster lacks; move %s away to join as a new node",
			s.cause(dir), dir)
	}
	holds := holdsText(known, exact)
	files := s.TLS
	if wasRemoved := s.Refusal == "" && !s.Verdict.isSurrender(); wasRemoved {
		files = files.afterRemoval(dir)
	}
	putBack := putBackCommand(s.running(), files, dir)
	if s.Refusal != "" {
		return fmt.Sprintf("This disk %s that the cluster lacks: first run %s. %s", holds, putBack, s.Refusal)
	}
	return fmt.Sprintf("%s. This disk %s that the cluster lacks: run %s. Then move %s away to join as a new node",
		s.cause(dir), holds, putBack, dir)
}

// holdsText words a number of records. Unless the number is exact, the disk may hold more.
func holdsText(known int64, exact bool) string {
	switch {
	case exact:
		return "holds " + units.Count(known, "record")
	case known > 0:
		return "holds at least " + units.Count(known, "record")
	}
	return "may hold records"
}

// cause says why the node has stopped.
func (s *Stop) cause(dir string) string {
	who := "this node"
	if s.Name != "" {
		who = fmt.Sprintf("node %.64q", s.Name)
	}
	switch {
	case s.Verdict.isSurrender():
		return fmt.Sprintf("%s has stopped permanently, because its side was told to give up; "+
			"the cluster goes on with %s", who, s.Verdict.By.text())
	case s.Verdict.isUnasked(): // Only an older release has obeyed such a verdict.
		return fmt.Sprintf("%s was stopped by a restored copy of its cluster, %s "+
			"(if that was only a trial, delete %s/%s)", who, s.Verdict.By.text(), dir, stoppedFile.Name)
	}
	return who + " was permanently removed from its cluster"
}

// running returns what advice says of the node that is to get the records.
func (s *Stop) running() Party {
	node := Party{Member: Member{Addr: s.runningAddr()}, Admin: s.runningAdmin()}
	if s.Verdict != nil {
		node.TLS = s.Verdict.By.TLS
	}
	return node
}

// runningAddr returns the address of a node of the cluster that goes on, or a placeholder for the owner to fill in.
func (s *Stop) runningAddr() string {
	if s.Verdict != nil {
		return s.Verdict.By.Addr
	}
	if len(s.Contacts) > 0 {
		return s.Contacts[0]
	}
	return "HOST"
}

// runningAdmin returns a user who can put records back into the cluster that goes on, or "" if it has no users.
func (s *Stop) runningAdmin() string {
	if s.Verdict != nil && s.Verdict.By.Admin != "" {
		return s.Verdict.By.Admin
	}
	return s.Admin
}
