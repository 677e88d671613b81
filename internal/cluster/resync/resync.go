package resync

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"edged/internal/cluster/split"
	"edged/internal/progress"
	"edged/metadata"
	"edged/partition"
	"edged/record"
	"edged/storage"
	"edged/units"
)

const (
	// retryPause is the pause between two surveys.
	retryPause = time.Second
	// rescuesPerCall keeps a Takeover within the size of a call between nodes.
	rescuesPerCall = 1000

	advice = "check that all other nodes run this release and are reachable. " +
		"If one is lost, stop this node and run `edgectl node recover` on a healthy one"
)

var errAlone = errors.New("it waits for the other nodes")

// Settle returns nil when the node may open its Raft groups. An old disk resyncs first. A *ForkError means that it cannot.
func (t *Tracker) Settle(ctx context.Context) error {
	loop := t.Progress.Loop(progress.Repair, "the resync of this node's old disk", advice)
	defer loop.Progress()
	addrs := map[record.NodeID]string{}
	for ctx.Err() == nil {
		t.mu.Lock()
		healthy := t.mu.Old == nil
		t.mu.serving = healthy
		t.mu.Unlock()
		if healthy {
			return nil
		}
		err := t.resync(ctx, addrs)
		if fork := new(ForkError); errors.As(err, &fork) {
			fork.Contacts = slices.Collect(maps.Values(addrs))
			return fork
		}
		if errors.Is(err, record.ErrStorage) {
			return err
		}
		if err != nil {
			t.mu.Lock()
			t.mu.waiting = err
			t.mu.Unlock()
			loop.Blocked(err)
			progress.Sleep(ctx, retryPause)
		}
	}
	return ctx.Err()
}

// Waiting says why the node takes no part, or is "" if its disk is not old.
func (t *Tracker) Waiting() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	const text = "this node's disk is older than its cluster, so it takes no records until it has caught up"
	switch {
	case t.mu.Old == nil:
		return ""
	case t.mu.waiting == nil:
		return text
	}
	return fmt.Sprintf("%s: %v; %s", text, t.mu.waiting, advice)
}

// resync tries once. addrs collects the addresses of the other nodes.
func (t *Tracker) resync(ctx context.Context, addrs map[record.NodeID]string) error {
	s, err := t.survey(ctx, addrs)
	if err != nil {
		return err
	}
	p, err := s.plan()
	if err == nil {
		err = t.requestTakeover(ctx, p, addrs[p.coordinator])
	}
	if err == nil {
		err = ctx.Err() // a peer may have refused this node during the survey
	}
	if err != nil {
		return err
	}
	if p.fork != nil {
		return p.fork
	}
	updates, floors := t.updatesOf(p)
	if err := t.store.Commit(updates, true); err != nil {
		return err
	}
	ends := endsOf(t.store)
	t.mu.Lock()
	t.mu.resynced(s.reports, ends, floors)
	t.mu.Unlock()
	if err := t.save(); err != nil {
		return fmt.Errorf("%w: %w", record.ErrStorage, err) // the next start repeats the resync
	}
	text := "this node's old disk catches up from the other nodes"
	if n := len(p.takeover.Partitions); n > 0 {
		text += fmt.Sprintf(". The offsets of %s jump ahead, because records that only the lost disk held would be missing", units.Count(n, "partition"))
	}
	t.Node.Event(text)
	return nil
}

// survey asks all nodes that gossip or any copy of the metadata names.
func (t *Tracker) survey(ctx context.Context, addrs map[record.NodeID]string) (*survey, error) {
	s := &survey{self: t.View.Self()}
	stored, unreadable := split.StoredMetadata(t.store)
	if unreadable == nil && len(addrs) == 0 {
		addAddrs(addrs, stored)
	}
	maps.Copy(addrs, t.Node.Heard())
	delete(addrs, s.self)
	s.reports = t.fetchReports(ctx, addrs)
	own, err := t.report() // last, because each handshake may refine the verdict
	if err != nil {
		return nil, err
	}
	s.reports[s.self] = own
	newest := metadata.New(t.Features...)
	if len(s.reports) == 1 || newest.Restore(s.reports[s.newestMetadata()].Metadata) != nil {
		return nil, errAlone
	}
	s.picture = newest.Picture()
	addAddrs(addrs, s.picture)
	maps.DeleteFunc(s.reports, func(id record.NodeID, _ report) bool { return id != s.self && s.picture.Banned(id) })
	t.mu.Lock()
	s.unshared = slices.Clone(t.mu.Own.Runs[min(t.mu.firstUnshared(), len(t.mu.Own.Runs)-1):])
	t.mu.Unlock()
	if unreadable != nil {
		stored = s.picture
	}
	if s.taken, err = takenSince(t.store, stored, own); err != nil {
		return nil, err
	}
	return s, t.dropCopied(ctx, s, addrs)
}

func addAddrs(addrs map[record.NodeID]string, p *metadata.Picture) {
	for _, n := range p.NodesSorted() {
		addrs[n.ID] = n.NativeAddr
	}
}

// fetchReports leaves out the nodes that do not answer.
func (t *Tracker) fetchReports(ctx context.Context, addrs map[record.NodeID]string) map[record.NodeID]report {
	reports := map[record.NodeID]report{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for id, addr := range addrs {
		wg.Go(func() {
			if r, err := t.fetchReport(ctx, addr); err == nil && r.History.From == id && r.Cluster == t.Identity.Get().Cluster {
				mu.Lock()
				defer mu.Unlock()
				reports[id] = r
			}
		})
	}
	wg.Wait()
	return reports
}

// takenSince counts the records that an old disk has appended since it left the cluster's history.
func takenSince(store *storage.Store, p *metadata.Picture, own report) (map[split.Range]int64, error) {
	taken := map[split.Range]int64{}
	for _, r := range split.Beyond(store, p, func(g record.GroupID, _ record.Offset) record.Offset { return own.Replicas[g].Next }) {
		count, err := r.Records(store)
		if err != nil {
			return nil, fmt.Errorf("its newest records of %s cannot be read: %w", r.Topic, err)
		}
		taken[r] = count
	}
	return taken, nil
}

func (t *Tracker) requestTakeover(ctx context.Context, p plan, addr string) error {
	if p.takeover.Term == 0 && len(p.takeover.Partitions) == 0 {
		return nil
	}
	if p.coordinator == t.View.Self() {
		return t.Node.Recover(p.takeover)
	}
	for rest := p.takeover.Partitions; ; {
		n := min(len(rest), rescuesPerCall)
		body, err := json.Marshal(Takeover{p.takeover.Term, rest[:n]})
		if err == nil {
			_, _, err = callTakeover.SendAddr(ctx, t.Node, addr, body)
		}
		if rest = rest[n:]; err != nil || len(rest) == 0 {
			return err
		}
	}
}

func (t *Tracker) updatesOf(p plan) (updates []storage.Update, floors logEnds) {
	for _, g := range p.remove {
		updates = append(updates, storage.Update{Group: g, Remove: true})
	}
	floors = logEnds{}
	for _, r := range p.replicas {
		// The vote of the new term is spent: the lost disk may have given it to a node that has not answered.
		u := storage.Update{Group: r.group, Replica: r.replica, Class: r.class, HardState: &storage.HardState{Term: r.term, Vote: r.replica}}
		if r.empty {
			if s, ok := t.store.State(r.group); ok && s.Replica != r.replica {
				updates = append(updates, storage.Update{Group: r.group, Remove: true})
			}
			u.Reset, u.Checkpoint = &storage.Base{}, partition.Sole{Kind: r.kind}.Checkpoint(0, 0, nil)
			u.Checkpoint.Confs = []storage.ConfAt{{}} // the leader's snapshot names the members
		}
		updates, floors[r.group] = append(updates, u), logEnd{Position: r.floor, Replica: r.replica}
	}
	return updates, floors
}
