package split

import (
	"errors"
	"fmt"
	"slices"

	"edged/internal/base/committed"
	"edged/internal/data/stranded"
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
}

// Range is the part of a partition that the cluster lacks.
type Range struct {
	Topic string         `json:"topic"`
	Group record.GroupID `json:"group"`
	From  record.Offset  `json:"from"`
	Next  record.Offset  `json:"next"`
}

// Text tells the owner what has happened, and what to do with the data directory.
func (s *Stop) Text(dir string) string {
	if s.Forked {
		return "an older release has stopped this node because of an old image of its disk; start edged again, and it catches up"
	}
	save := ""
	if s.Records > 0 {
		save = fmt.Sprintf("This disk holds %s that the cluster lacks: run %s. ",
			units.Count(s.Records, "record"), putBackCommand(s.runningAddr(), shellWord(dir)))
	}
	if s.Refusal != "" {
		return save + s.Refusal
	}
	switch {
	case s.Records > 0:
		return fmt.Sprintf("%s. %sThen move %s away to join as a new node", s.cause(dir), save, dir)
	case s.Records == 0:
		return fmt.Sprintf("%s. It has taken no records that the cluster lacks; move %s away to join as a new node",
			s.cause(dir), dir)
	}
	return fmt.Sprintf("%s. Its records are kept, and `edgectl dump` reads them. To give the cluster those that it lacks, "+
		"run %s. Then move %s away to join as a new node",
		s.cause(dir), putBackCommand(s.runningAddr(), shellWord(dir)), dir)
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
	if s.Verdict == nil {
		return nil
	}
	p, err := StoredMetadata(store)
	if err != nil {
		return err
	}
	missed, complete := s.History.missedBy(s.Node, p.RecoveryCount(), s.Verdict)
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
