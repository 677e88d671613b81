package split

import (
	"errors"
	"fmt"
	"slices"

	"edged/internal/base/committed"
	"edged/internal/data/stranded"
	"edged/internal/env"
	"edged/metadata"
	"edged/partition"
	"edged/record"
	"edged/storage"
	"edged/units"
)

// readBytes is how much of a log is read at a time.
const readBytes = 1 << 20

// Stop is why a node takes no part any more. It is stored, so it holds for every later start.
type Stop struct {
	Node     record.NodeID `json:"node"`              // a directory with a new identity ignores it
	Name     string        `json:"name,omitempty"`    // of the node; older releases did not store it
	Refusal  string        `json:"refusal,omitempty"` // the whole message, if the node was not left behind but refused
	Forked   bool          `json:"forked,omitempty"`  // an older release has stopped for an old disk; Open drops the file
	Contacts []string      `json:"contacts"`          // native addresses at which the cluster may answer
	Verdict  *Verdict      `json:"verdict"`           // nil until the cluster has answered
	History  History       `json:"history"`           // of the cluster
	Stranded []Range       `json:"stranded"`
	Records  int64         `json:"records"`  // in Stranded, or uncounted
	Reported bool          `json:"reported"` // the cluster has the final count
	// Parted is true if the cluster's history has a split that this node has missed.
	Parted bool `json:"parted,omitempty"`
	// SetAside counts the records in the sets of the data directory when the node stopped. Records excludes them.
	SetAside int64 `json:"set_aside,omitempty"`
	// Admin is an admin user in this node's own metadata. It serves if the verdict names none.
	Admin string `json:"admin,omitempty"`
}

// Range is the part of a partition that the cluster lacks.
type Range struct {
	Topic string         `json:"topic"`
	Group record.GroupID `json:"group"`
	From  record.Offset  `json:"from"`
	Next  record.Offset  `json:"next"`
}

// IsCounted reports whether Stranded has all records of the logs that the cluster lacks. The history knows only of
// splits. So it proves nothing about a copied card, which may have run alone, and finds nothing without a split.
func (s *Stop) IsCounted() bool {
	if s.Refusal != "" || s.Records == uncounted {
		return false
	}
	return s.Parted || s.Records > 0
}

// Total returns the stranded records that are known in the logs and the sets, or -1 before the logs are counted.
func (s *Stop) Total() int64 {
	if s.Records == uncounted {
		return uncounted
	}
	return s.Records + s.SetAside
}

// Text tells the owner what has happened, and what to do with the data directory.
func (s *Stop) Text(dataDir env.Dir) string {
	if s.Forked {
		return "an older release has stopped this node because of an old image of its disk; start edged again, and it catches up"
	}
	dir := dataDir.Path
	sets, err := stranded.Count(dataDir)
	counted := s.IsCounted() && err == nil
	known := max(s.Records, 0) + sets.Records
	if counted && known == 0 {
		return fmt.Sprintf("%s. It has taken no records that the cluster lacks; move %s away to join as a new node",
			s.cause(dir), dir)
	}
	holds := "may hold records"
	if counted {
		holds = "holds " + units.Count(known, "record")
	} else if known > 0 {
		holds = "holds at least " + units.Count(known, "record")
	}
	command := putBackCommand(s.runningAddr(), s.runningAdmin(), shellWord(dir))
	if s.Refusal != "" {
		return fmt.Sprintf("This disk %s that the cluster lacks: first run %s. %s", holds, command, s.Refusal)
	}
	return fmt.Sprintf("%s. This disk %s that the cluster lacks: run %s. Then move %s away to join as a new node",
		s.cause(dir), holds, command, dir)
}

// runningAdmin returns a user who can put records back into the cluster that goes on, or "" if it has no users.
func (s *Stop) runningAdmin() string {
	if s.Verdict != nil && s.Verdict.By.Admin != "" {
		return s.Verdict.By.Admin
	}
	return s.Admin
}

// cause says why the node has stopped.
func (s *Stop) cause(dir string) string {
	who := "this node"
	if s.Name != "" {
		who = fmt.Sprintf("node %.64q", s.Name)
	}
	v := s.Verdict
	switch {
	case v.isSurrender():
		return fmt.Sprintf("%s has stopped permanently, because its side was told to give up; the cluster goes on with %s",
			who, v.By.text())
	case v.isUnasked():
		return fmt.Sprintf("%s was stopped by a restored copy of its cluster, %s (if that was only a trial, delete %s/%s)",
			who, v.By.text(), dir, stoppedFile.Name)
	}
	return who + " was permanently removed from its cluster"
}

// runningAddr returns the address of a node of the cluster that goes on.
func (s *Stop) runningAddr() string {
	if s.Verdict != nil {
		return s.Verdict.By.Addr
	}
	if len(s.Contacts) > 0 {
		return s.Contacts[0]
	}
	return "HOST"
}

// StoredMetadata returns the metadata with all commands of a store's log. It is empty if the node was never in a cluster.
func StoredMetadata(s *storage.Store) (*metadata.Picture, error) {
	cluster := metadata.New()
	if g, ok := s.State(record.MetadataGroup); ok {
		if err := errors.Join(g.Err, partition.Replay(s, g, cluster)); err != nil {
			return nil, err
		}
	}
	return cluster.Picture(), nil
}

// count sets Stranded and Records, as far as the cluster's history is known.
func (s *Stop) count(store *storage.Store) error {
	p, err := StoredMetadata(store)
	if err != nil {
		return err
	}
	s.Admin = AdminOf(p)
	if s.Verdict == nil {
		return nil
	}
	missed, complete := s.History.missedBy(s.Node, p.RecoveryCount(), s.Verdict)
	s.Parted = complete && len(missed) > 0
	ranges := lacking(store, p, missed, s.Verdict.Orphans)
	if !complete || s.Records != uncounted && slices.Equal(ranges, s.Stranded) {
		return nil
	}
	s.Stranded, s.Records = ranges, uncounted
	var total int64
	for _, r := range ranges {
		n, err := r.Records(store)
		if err != nil {
			return fmt.Errorf("topic %s: %w", r.Topic, err)
		}
		total += n
	}
	s.Records = total
	return nil
}

// lacking returns what the cluster lacks of a store, by topic.
func lacking(store *storage.Store, p *metadata.Picture, missed History, orphans []record.GroupID) []Range {
	return Beyond(store, p, func(g record.GroupID, next record.Offset) record.Offset {
		if slices.Contains(orphans, g) {
			return 0
		}
		return missed.sharedEnd(g, next, func(e record.Epoch) record.Offset {
			_, end := store.EpochEnd(g, e, next)
			return end
		})
	})
}

// Beyond returns the parts of the owner's topics that follow an offset. shared returns that offset for a log that ends at next.
func Beyond(store *storage.Store, p *metadata.Picture, shared func(g record.GroupID, next record.Offset) record.Offset) (ranges []Range) {
	for _, t := range p.Topics() {
		for _, part := range t.Partitions {
			base, _, next, ok := store.Bounds(part.Group)
			if !ok || t.Internal() || !stranded.IsOwnersData(t.Name) {
				continue
			}
			if from := max(base.LogStart, shared(part.Group, next)); from < next {
				ranges = append(ranges, Range{t.Name, part.Group, from, next})
			}
		}
	}
	return ranges
}

// Records counts the records that a committed reader gets.
func (r Range) Records(store *storage.Store) (n int64, err error) {
	var outcomes committed.Outcomes
	transactions := false
	add := func(b record.Batch) { n += min(int64(b.Count()), int64(b.NextOffset()-r.From)) }
	err = r.Batches(store, func(b record.Batch) error {
		if outcomes.Note(b); b.InTransaction() {
			transactions = true
		} else if !b.IsControl() && !b.IsLost() {
			add(b)
		}
		return nil
	})
	if err == nil && transactions {
		err = r.Batches(store, func(b record.Batch) error {
			if b.InTransaction() && outcomes.Shows(b) {
				add(b)
			}
			return nil
		})
	}
	return n, err
}

// Batches calls use for each stored batch of the range.
func (r Range) Batches(store *storage.Store, use func(record.Batch) error) (err error) {
	for from, buf := r.From, []byte(nil); from < r.Next; {
		if buf, from, err = store.ReadFrom(r.Group, from, r.Next, readBytes, buf[:0]); err != nil {
			return err
		}
		for batch, err := range record.SplitBatches(buf) {
			if err == nil {
				err = use(batch)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
