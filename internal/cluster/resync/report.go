package resync

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"edged/internal/cluster/lineage"
	"edged/metadata"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// A report travels as JSON with a checksum, in parts. A part below partBytes is the last.
const (
	partBytes      = 128 << 10
	maxReportBytes = 32 << 20
)

// report is what a node has on its disk.
type report struct {
	Cluster  record.ClusterID
	History  lineage.Table
	Old      bool // it waits for its own resync
	Replicas map[record.GroupID]replica
	Metadata []byte // a snapshot with all commands of its log
}

// replica describes one log. That of an old disk ends where the disk left the cluster's history.
type replica struct {
	ID         record.ReplicaID
	Term       uint64
	End        lineage.Position
	Next       record.Offset
	Voters     []record.ReplicaID // unknown on an old disk
	Old        bool               // it may lack entries that it has acknowledged
	Changed    bool               // it has gone on after End
	Unfinished bool               // it is empty, or was still being copied
	Damaged    bool
}

// report returns record.ErrNotReady while a healthy node has not opened its Raft groups.
func (t *Tracker) report() (report, error) {
	r := report{Cluster: t.Identity.Get().Cluster, History: t.table(), Replicas: map[record.GroupID]replica{}}
	var shared logEnds
	t.mu.Lock()
	if r.Old = t.mu.Old != nil; r.Old {
		shared = t.mu.sharedEnds()
	}
	t.mu.Unlock()
	host := t.View.Host()
	if r.Old == (host != nil) {
		return r, record.ErrNotReady
	}
	for _, s := range t.store.Groups() {
		rep := describe(s)
		if r.Old {
			rep = rep.asOf(shared[s.Group])
		} else if part := host.Lookup(s.Group); part != nil {
			v := part.View()
			rep.Voters, rep.Damaged, rep.Old = v.Voters, v.Role == partition.RoleDamaged, rep.End.Before(t.Floor(s.Group, s.Replica))
		}
		if s.Group == record.MetadataGroup {
			c := metadata.New(t.Features...)
			if rep.Damaged = rep.Damaged || partition.Replay(t.store, s, c) != nil; !rep.Damaged {
				r.Metadata = c.Snapshot()
			}
		}
		r.Replicas[s.Group] = rep
	}
	return r, nil
}

func describe(s storage.GroupState) replica {
	stateIndex, _ := partition.SavedState(s.Checkpoint)
	return replica{ID: s.Replica, Term: s.HardState.Term, End: endOf(s).Position, Next: s.NextOffset,
		Unfinished: stateIndex > s.LastIndex, Damaged: s.Err != nil}
}

// asOf returns the replica of an old disk, given where its log ended in the cluster's history.
func (r replica) asOf(shared logEnd) replica {
	if shared.Replica != r.ID {
		shared = logEnd{}
	}
	r.Old, r.Changed = true, r.End != shared.Position
	if shared.Before(r.End) { // otherwise an interrupted resync may have emptied it
		r.End, r.Next = shared.Position, shared.Next
	}
	return r
}

func (t *Tracker) reportPart(to record.NodeID, body []byte) ([]byte, error) {
	if len(body) != 4 {
		return nil, record.ErrInvalidRequest
	}
	from := int64(binary.BigEndian.Uint32(body))
	if from == 0 {
		t.reports.Drop(to)
	}
	whole, err := t.reports.Get(to, func() ([]byte, error) {
		r, err := t.report()
		if err != nil {
			return nil, err
		}
		b, err := json.Marshal(r)
		return seal(b), err
	})
	if err != nil {
		return nil, err
	}
	rest := whole[min(from, int64(len(whole))):]
	t.reports.Served(to, whole, len(rest) >= partBytes)
	return rest[:min(len(rest), partBytes)], nil
}

func (t *Tracker) fetchReport(ctx context.Context, addr string) (r report, err error) {
	var whole []byte
	for more := true; more && len(whole) < maxReportBytes; {
		_, part, err := callReport.SendAddr(ctx, t.Node, addr, binary.BigEndian.AppendUint32(nil, uint32(len(whole))))
		if err != nil {
			return r, err
		}
		whole, more = append(whole, part...), len(part) == partBytes
	}
	if whole, err = unseal(whole); err != nil {
		return r, fmt.Errorf("the report of %s: %w", addr, err)
	}
	err = json.Unmarshal(whole, &r)
	return r, err
}
