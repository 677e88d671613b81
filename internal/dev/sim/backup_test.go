package sim

import (
	"maps"
	"slices"
	"time"

	"edged/internal/data/backup"
	"edged/record"
)

const lawBackup = "a backup holds what was acknowledged before it began, and each transaction whole or not at all"

// startBackups adds to one backup during the faults, when a run may fail, and after them, when one must succeed.
func startBackups(w *world) {
	dir := w.t.TempDir()
	w.clients.Go(func() {
		for rng := newRouter(w, 7500).rng; w.sleep(time.Duration(2+rng.IntN(10)) * time.Second); {
			w.story.tell("backup", "ended: %v", w.checkedBackup(dir))
		}
		var err error
		if !w.over() && !w.await(settleWithin, func() bool { err = w.checkedBackup(dir); return err == nil }) {
			w.fail(lawLive, "no backup succeeds after the faults: %v", err)
		}
	})
}

// checkedBackup makes one run, and reads the backup if that succeeds.
func (w *world) checkedBackup(dir string) error {
	acked := w.hist.ackedSoFar()
	var finished map[*transaction]bool
	if w.txns != nil {
		finished = w.txns.finished()
	}
	if err := w.backUp(dir, 100*time.Millisecond); err != nil {
		return err
	}
	for p, values := range acked {
		start, held := w.readBackup(dir, p)
		for offset, v := range values {
			if held[offset] != v && (offset >= start || !p.topic.retention) {
				w.fail(lawBackup, "it has %q at offset %d of %s, where %s was acknowledged", short(held[offset]), offset, p, short(v))
			}
		}
	}
	if w.txns != nil {
		w.txns.checkBackup(dir, finished)
	}
	return nil
}

// ackedSoFar returns the acknowledged records of the durable topics that stay.
func (h *history) ackedSoFar() map[*part]map[record.Offset]string {
	parts, acked := h.parts(), map[*part]map[record.Offset]string{}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range parts {
		if !p.topic.relaxed && !p.topic.transient {
			acked[p] = maps.Clone(p.acked)
		}
	}
	return acked
}

// checkBackup checks the topic that keeps all its records. finished is from before the run.
func (l *ledger) checkBackup(dir string, finished map[*transaction]bool) {
	held := map[string]bool{}
	for _, p := range l.partsOf(ledgerTopic) {
		_, values := l.w.readBackup(dir, p)
		for _, v := range values {
			held[v] = true
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.txns {
		some := slices.ContainsFunc(t.writes, func(r *write) bool { return held[r.value] })
		if some {
			l.decide(t, committed, "a backup has it")
		}
		for _, r := range t.writes {
			if (some || finished[t] && t.verdict == committed) && r.part.topic.name == ledgerTopic && r.offset >= 0 && !held[r.value] {
				l.w.fail(lawBackup, "it lacks %v of %v", r, t)
			}
		}
	}
}

// readBackup returns where the copy of a partition starts, and its committed records.
func (w *world) readBackup(dir string, p *part) (record.Offset, map[record.Offset]string) {
	b, err := backup.Open(dir)
	if err != nil {
		w.fail(lawBackup, "it does not open: %v", err)
		return 0, nil
	}
	i := slices.IndexFunc(b.Topics, func(t backup.Topic) bool { return t.Name == p.topic.name })
	if i < 0 {
		return 0, nil
	}
	copied, held, open := b.Topics[i].Partitions[p.number], map[record.Offset]string{}, map[int64]map[record.Offset]string{}
	if err := b.Batches(copied, func(batch record.Batch) error {
		return eachRecord(batch, func(rec record.Record) {
			switch producer := batch.ProducerID(); {
			case !batch.IsTransactional():
				held[rec.Offset] = string(rec.Value)
			case batch.IsControl():
				if string(rec.Key) == "\x00\x00\x00\x01" && rec.Offset < copied.Cut { // a commit marker
					maps.Copy(held, open[producer])
				}
				delete(open, producer)
			case open[producer] == nil:
				open[producer] = map[record.Offset]string{rec.Offset: string(rec.Value)}
			default:
				open[producer][rec.Offset] = string(rec.Value)
			}
		})
	}); err != nil {
		w.fail(lawBackup, "its copy of %s: %v", p, err)
	}
	return copied.Start, held
}

func eachRecord(b record.Batch, use func(record.Record)) error {
	if b.IsFiller() {
		return nil
	}
	for rec, err := range b.Records() {
		if err != nil {
			return err
		}
		use(rec)
	}
	return nil
}
