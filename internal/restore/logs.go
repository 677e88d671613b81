package restore

import (
	"edged/internal/bridge"
	"fmt"
	"slices"

	"edged/consumergroup"
	"edged/internal/backup"
	"edged/internal/repair"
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
			switch {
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
		}
	}
	w := repair.LogWriter{To: to, Group: record.MetadataGroup,
		Sole: partition.Sole{Replica: metadata.MetadataReplica(self), Kind: partition.MetadataLog}}
	return w.Begin(storage.Base{Index: firstIndex}, metadata.TermSkip, r.snapshot)
}

// firstIndex is the base of a new log. It is above that of a new replica, so a replica that is added gets a snapshot.
const firstIndex = 1000

// resumeAt returns the offset of the first new record of a partition.
func resumeAt(p backup.Partition) record.Offset { return repair.AfterGap(p.End) }

func epochOf(p backup.Partition) uint64 { return uint64(max(p.Epoch, 1)) }

// writeRecords copies the batches of a partition, and appends the gap. The table of producers stays empty, because their
// sequences have gone on.
func (r *run) writeRecords(w *repair.LogWriter, p backup.Partition) error {
	begun := false
	begin := func(first record.Offset) error {
		begun = true
		return w.Begin(storage.Base{Index: firstIndex, NextOffset: first, LogStart: p.Start}, epochOf(p)+metadata.TermSkip, nil)
	}
	err := r.backup.Batches(p, func(b record.Batch) error {
		if !begun {
			if err := begin(b.BaseOffset()); err != nil {
				return err
			}
		}
		if err := w.AddBatch(slices.Clone(b), uint64(max(b.Epoch(), 0))); err != nil {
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
	if err := w.AddBatch(record.Filler(p.End, int32(resumeAt(p)-p.End)), epochOf(p)); err != nil {
		return err
	}
	return w.End(partition.NewProducerTable(nil).State())
}

// writeSessions writes the state of MQTT as a log that begins behind the old one.
func (r *run) writeSessions(w *repair.LogWriter, p backup.Partition) (err error) {
	begin := resumeAt(p)
	if err := w.Begin(storage.Base{Index: firstIndex, NextOffset: begin, LogStart: begin}, epochOf(p)+metadata.TermSkip, nil); err != nil {
		return err
	}
	r.sessions, r.retained, err = mqtt.Restoration{
		Read:  func(use func(record.Batch) error) error { return r.backup.Batches(p, use) },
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
		id, next = r.picture.Topic(topic).ID.String(), append(next, resumeAt(p))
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
	return w.Begin(storage.Base{Index: index + firstIndex}, uint64(max(epoch, 0))+metadata.TermSkip, state)
}

// commit returns what a group has committed in the new cluster.
func (r *run) commit(group string, o consumergroup.Offset) consumergroup.Commit {
	c := o.Commit
	c.Offset = r.committed(group, o)
	if o.Topic == mqtt.StateTopic && consumergroup.HoldsCheckpoints(group) {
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
	return resumeAt(logs[o.Partition])
}
