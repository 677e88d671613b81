package restore

import (
	"edged/internal/base/committed"
	"edged/internal/bridge"
	"fmt"
	"math"
	"slices"
	"time"

	"edged/consumergroup"
	"edged/internal/data/backup"
	"edged/internal/data/repair"
	"edged/metadata"
	"edged/mqtt"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// write fills the new store.
func (r *run) write(to *storage.Store, self record.NodeID) error {
	if r.picture.Enabled(record.DataFiles) {
		to.UseDataFiles()
	}
	for _, t := range r.picture.Topics() {
		for i, part := range t.Partitions {
			w := &repair.LogWriter{To: to, Group: part.Group, Class: t.Class, Sole: partition.Sole{Replica: part.Replicas[0]}}
			var err error
			switch r.lost = 0; {
			case t.Internal():
				err = r.writeGroups(w, r.backup.Groups[i])
			case t.Name == mqtt.StateTopic && i == 0:
				err = r.writeSessions(w, r.logs[t.Name][i])
			default:
				err = r.writeRecords(w, r.logs[t.Name][i])
			}
			if err != nil {
				return fmt.Errorf("%s/%d: %w", t.Name, i, err)
			}
			r.reportLoss(t.Name, i)
		}
	}
	w := repair.LogWriter{To: to, Group: record.MetadataGroup,
		Sole: partition.Sole{Replica: metadata.MetadataReplica(self), Kind: partition.MetadataLog}}
	return w.Begin(storage.Base{Index: firstIndex}, metadata.TermSkip, r.snapshot)
}

// firstIndex is the base of a new log. It is above that of a new replica, so a replica that is added gets a snapshot.
const firstIndex = 1000

// Offsets and terms also advance with the age of the backup. So they lie beyond those of a cluster that has run long after
// the backup, and of one that an earlier restore has made from it. With a wrong clock the fixed steps remain.
const (
	offsetsPerMs = 10
	maxAge       = 2 * 365 * 24 * time.Hour // bounds the fillers of a partition
)

func (r *run) age() time.Duration { return min(max(r.now.Sub(r.backup.Time), 0), maxAge) }

// resumeAt returns the offset of the first new record of a log that ends at end.
func (r *run) resumeAt(end record.Offset) record.Offset {
	return repair.AfterGap(end) + record.Offset(r.age().Milliseconds()*offsetsPerMs)
}

// termAfter returns the first term of a log whose last known one is old.
func (r *run) termAfter(old uint64) uint64 {
	return old + metadata.TermSkip + uint64(r.age()/time.Second)
}

// batches reads the copy of a log.
func (r *run) batches(p backup.Partition, use func(record.Batch) error) (err error) {
	if !r.SkipDamaged {
		return r.backup.Batches(p, use)
	}
	r.lost, err = r.backup.Salvage(p, use)
	return err
}

// outcomes reads the copy of a log for the transactions that were committed at its cut.
func (r *run) outcomes(p backup.Partition) (*committed.Outcomes, error) {
	o := new(committed.Outcomes)
	if !p.Transactions {
		return o, nil
	}
	return o, r.batches(p, func(b record.Batch) error {
		if b.BaseOffset() < p.Cut {
			o.Note(b)
		}
		return r.advance(0)
	})
}

func epochOf(p backup.Partition) uint64 { return uint64(max(p.Epoch, 1)) }

// writeRecords copies the batches of a partition, and appends the gap. The table of producers stays empty, because their
// sequences have gone on. The new log has no transactions: it shows those that were committed at the backup's cut.
func (r *run) writeRecords(w *repair.LogWriter, p backup.Partition) error {
	outcomes, err := r.outcomes(p)
	if err != nil {
		return err
	}
	begun := false
	begin := func(first record.Offset) error {
		begun = true
		return w.Begin(storage.Base{Index: firstIndex, NextOffset: first, LogStart: p.Start}, r.termAfter(epochOf(p)), nil)
	}
	err = r.batches(p, func(b record.Batch) error {
		if !begun {
			if err := begin(b.BaseOffset()); err != nil {
				return err
			}
		}
		if err := w.AddBatch(outcomes.Resolved(b), uint64(max(b.Epoch(), 0))); err != nil {
			return err
		}
		return r.advance(int64(len(b)))
	})
	if err == nil && !begun {
		err = begin(p.End)
	}
	if err != nil {
		return err
	}
	// The gap has the old epoch. So a Kafka consumer that asks where its epoch ends finds its position valid.
	// Its fillers have equal sizes, because the store knows a gap by its size.
	resume := r.resumeAt(p.End)
	for at, left := p.End, (resume-p.End)/math.MaxInt32+1; left > 0; left-- {
		n := (resume - at) / left
		if err := w.AddBatch(record.Filler(at, int32(n)), epochOf(p)); err != nil {
			return err
		}
		at += n
	}
	return w.End(partition.NewProducerTable(nil).State())
}

// writeSessions writes the state of MQTT as a log that begins behind the old one.
func (r *run) writeSessions(w *repair.LogWriter, p backup.Partition) (err error) {
	begin := r.resumeAt(p.End)
	if err := w.Begin(storage.Base{Index: firstIndex, NextOffset: begin, LogStart: begin}, r.termAfter(epochOf(p)), nil); err != nil {
		return err
	}
	r.sessions, r.retained, err = mqtt.Restoration{
		Read:  func(use func(record.Batch) error) error { return r.batches(p, use) },
		Write: func(b record.Batch) error { return w.AddBatch(slices.Clone(b), epochOf(p)) },
		Start: p.Start, Begin: begin, Ends: r.ends, Now: r.now, Enabled: r.picture.Enabled,
	}.Run()
	if err == nil {
		err = r.advance(p.Bytes())
	}
	if err != nil {
		return err
	}
	return w.End(partition.NewProducerTable(nil).State())
}

func (r *run) ends(topic string) (id string, next []record.Offset) {
	for _, p := range r.logs[topic] {
		id, next = r.picture.Topic(topic).ID.String(), append(next, r.resumeAt(p.End))
	}
	return id, next
}

// writeGroups writes a log of consumer groups.
func (r *run) writeGroups(w *repair.LogWriter, file backup.File) error {
	data, err := r.backup.Snapshot(file)
	if err != nil {
		return err
	}
	state, index, epoch, err := consumergroup.Restored(data, r.now.UnixMilli(), r.commit)
	if err != nil {
		return err
	}
	w.Sole.Kind = partition.GroupsLog
	return w.Begin(storage.Base{Index: index + firstIndex}, r.termAfter(uint64(max(epoch, 0))), state)
}

// commit returns what a group has committed in the new cluster.
func (r *run) commit(group string, o consumergroup.Offset) consumergroup.Commit {
	c := o.Commit
	c.Offset = r.committed(group, o)
	if group != consumergroup.UpstreamGroup && consumergroup.HoldsCheckpoints(group) {
		c.Metadata = bridge.Restored(c.Metadata)
	}
	return c
}

// committed moves an offset at the end of its partition behind the gap, so that the gap does not count as lag.
func (r *run) committed(group string, o consumergroup.Offset) record.Offset {
	t, logs := r.picture.Topic(o.Topic), r.logs[o.Topic]
	switch {
	case int(o.Partition) >= len(logs) || t.Partitions[0].Group != o.First || o.Offset != logs[o.Partition].End:
		return o.Offset
	case o.Topic == mqtt.StateTopic, group == consumergroup.UpstreamGroup && t.Configs.UpstreamFrom != "":
		return o.Offset // these are no offsets of this log
	}
	return r.resumeAt(o.Offset)
}
