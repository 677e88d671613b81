package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"edged/metadata"
	"edged/partition"
	"edged/record"
	"edged/storage"
)

// opReplicas asks a node for its replicas: []record.GroupID -> []replicaReport. Older software refuses it.
const opReplicas byte = 40

const (
	// reportsPerCall bounds the groups of one opReplicas.
	reportsPerCall = 128
	// reportTimeout is longer than callTimeout, because the other node reads its disk.
	reportTimeout = 5 * callTimeout
	// lastTimeEntries is how many entries at the end of a log are searched for the time of its last record.
	lastTimeEntries = 32
)

func (n *Node) handleReplicas(body []byte) ([]replicaReport, error) {
	var groups []record.GroupID
	if err := decodeBody(body, &groups); err != nil {
		return nil, err
	}
	if len(groups) > reportsPerCall {
		return nil, record.ErrInvalidRequest
	}
	return n.replicaReports(groups)
}

// replicaReports has one report for each group. That of a group without a replica here is zero.
func (n *Node) replicaReports(groups []record.GroupID) ([]replicaReport, error) {
	h := n.view.Host()
	if h == nil {
		return nil, record.ErrNotReady
	}
	out := make([]replicaReport, len(groups))
	for i, g := range groups {
		s, stored := n.store.State(g)
		part := h.Lookup(g)
		if !stored || part == nil {
			continue
		}
		v := part.View()
		stateIndex, _ := partition.SavedState(s.Checkpoint)
		r := replicaReport{Replica: s.Replica, Damaged: s.Err != nil || v.Role == partition.RoleDamaged, Leads: v.Serving,
			Unfinished: stateIndex > s.LastIndex, Term: record.Epoch(s.HardState.Term), LastIndex: s.LastIndex, Next: s.NextOffset,
			LastTimeMs: record.NoTimestamp, Voters: v.Voters}
		r.LastTerm, _ = n.store.Term(g, s.LastIndex)
		if from := max(s.Base.Index+lastTimeEntries, s.LastIndex) - lastTimeEntries + 1; !r.Damaged && from <= s.LastIndex {
			// Without the time the report is still right.
			_ = n.store.Headers(g, from, s.LastIndex+1, func(e storage.Entry, _ int64) error {
				if e.Count > record.LeastGap {
					r.Gap += record.Offset(e.Count)
				} else if e.Kind == storage.KindBatch {
					r.Gap = 0
				}
				if e.Kind == storage.KindBatch && e.MaxTimestamp > 0 {
					r.LastTimeMs = e.MaxTimestamp
				}
				return nil
			})
		}
		out[i] = r
	}
	return out, nil
}

// collectReports asks the connected nodes of the survey for their replicas.
func (n *Node) collectReports(ctx context.Context, s *recoverySurvey) error {
	s.reports = map[record.GroupID][]replicaReport{}
	up := n.view.Up()
	for _, id := range slices.Sorted(maps.Keys(s.left)) {
		if !up[id] {
			continue
		}
		groups := []record.GroupID{record.MetadataGroup}
		for _, held := range s.picture.ReplicasOn(id) {
			groups = append(groups, held.Partition.Group)
		}
		for some := range slices.Chunk(groups, reportsPerCall) {
			reports, err := n.askReplicas(ctx, id, some)
			if err != nil {
				return fmt.Errorf("%s does not report its replicas; upgrade it or stop it: %w", n.view.NodeText(id), err)
			}
			for i, r := range reports {
				if r.Replica != 0 {
					s.reports[some[i]] = append(s.reports[some[i]], r)
				}
			}
		}
	}
	return nil
}

func (n *Node) askReplicas(ctx context.Context, id record.NodeID, groups []record.GroupID) (reports []replicaReport, err error) {
	if id == n.view.Self() {
		return n.replicaReports(groups)
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if err = n.call(ctx, id, opReplicas, groups, &reports); err == nil && len(reports) != len(groups) {
		err = record.ErrInvalidRequest
	}
	return reports, err
}

// wholeMetadata returns the metadata with all commands of this node's log. Without a leader the last ones are not
// applied, and a recovery commits them.
func (n *Node) wholeMetadata() (*metadata.Picture, error) {
	s, ok := n.store.State(record.MetadataGroup)
	if !ok {
		return nil, record.ErrNotReady
	}
	if stateIndex, _ := partition.SavedState(s.Checkpoint); s.Err == nil && stateIndex > s.LastIndex {
		return nil, refusedRecovery("this node has no complete copy of the metadata; run the command on another node, or restore a backup")
	}
	c := metadata.New(n.opts.Features...)
	err := s.Err
	if err == nil {
		err = partition.Replay(n.store, s, c)
	}
	if err != nil {
		return nil, refusedRecovery("this node cannot read its copy of the metadata (%s); run the command on another node, or restore a backup",
			inLine(err))
	}
	return c.Picture(), nil
}

// checkLost dials each node that is not connected. After a start of this node, live ones may not be connected yet.
func (n *Node) checkLost(ctx context.Context, p *metadata.Picture, lost []record.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	errs := make([]error, len(lost))
	var wg sync.WaitGroup
	for i, id := range lost {
		if p.Node(id) == nil || n.keepsOut(id) {
			continue
		}
		wg.Go(func() {
			if who, _, err := n.askInfo(ctx, n.newestAddr(p.Node(id))); err == nil && who.Node == id {
				errs[i] = refusedRecovery("%s answers, so it is not lost; wait until it is connected, or stop it", n.view.NodeText(id))
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// newestAddr returns the native address of a node. Without a leader of the metadata only gossip knows a new one.
func (n *Node) newestAddr(node *metadata.Node) string {
	for _, m := range n.gossip.Members() {
		if m.Node == node.ID && (m.BootCounter > node.BootCounter || m.Boot == node.Boot && m.Moves > 0) {
			return nativeAddr(m)
		}
	}
	return node.NativeAddr
}

func refusedRecovery(format string, args ...any) error {
	return &record.Error{Code: record.ErrRefused.Code, Message: fmt.Sprintf(format, args...)}
}
