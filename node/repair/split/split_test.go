package split

import (
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"

	"edged/internal/finding"
	"edged/internal/system/statefile"
	"edged/node/metadata"
	"edged/record"
	"edged/storage"

	"github.com/cockroachdb/pebble/v2/vfs"
)

type fakeNode struct {
	*Guard
	party  Party
	bans   map[record.NodeID]bool
	halted bool
	dial   func(addr string) net.Conn
}

func (f *fakeNode) Self() Party                    { return f.party }
func (f *fakeNode) Picture() *metadata.Picture     { return metadata.New(record.KnownFeatures).Picture() }
func (f *fakeNode) KeepsOut(id record.NodeID) bool { return f.bans[id] }
func (f *fakeNode) Heard() []Peer                  { return nil }
func (f *fakeNode) Halt(*Stop)                     { f.halted = true }
func (f *fakeNode) Excuse(string)                  {}
func (f *fakeNode) Event(string)                   {}
func (f *fakeNode) Call(context.Context, string, Message) (Message, error) {
	return Message{}, record.ErrTimeout
}

func (f *fakeNode) HasCredentials() bool { return false }

func (f *fakeNode) Banned() []record.NodeID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.bans)), func(id record.NodeID) bool { return !f.bans[id] })
}

func (f *fakeNode) Dial(_ context.Context, addr string) (net.Conn, error) {
	if f.dial == nil {
		return nil, record.ErrTimeout
	}
	return f.dial(addr), nil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns a node. Clusters 2 and 3 are restores of cluster 1.
func open(t *testing.T, cluster byte, members ...record.NodeID) *fakeNode {
	f := &fakeNode{party: Party{Member: Member{Node: members[0]}, Cluster: record.ClusterID{cluster}, Serving: true}}
	f.party.Socket = "edged.sock"
	for _, id := range members {
		f.party.Members = append(f.party.Members, Member{Node: id})
	}
	dir := statefile.Dir{FS: vfs.NewMem(), Path: "data"}
	store, err := storage.Open(dir.Path, dir.FS, storage.Options{})
	must(t, err)
	t.Cleanup(func() { must(t, store.Close()) })
	if cluster == 2 || cluster == 3 {
		must(t, Restored(dir, f.party.Cluster, Split{Cluster: record.ClusterID{1}, Complete: true}))
	}
	f.Guard, err = Open(f, dir, store, storage.Identity{Node: members[0], Cluster: f.party.Cluster, BootCounter: 1})
	must(t, err)
	return f
}

func meet(t *testing.T, caller, callee *fakeNode) {
	m := Message{From: caller.self()}
	for _, f := range []*fakeNode{callee, caller, callee, caller} {
		var err error
		m, err = f.Receive(m)
		must(t, err)
	}
}

func TestVerdict_reachesANodeThatJoinedTheLostHalf(t *testing.T) {
	survivor, lost, later := open(t, 1, 1), open(t, 1, 2, 1, 3), open(t, 1, 3, 1, 2)
	survivor.bans = map[record.NodeID]bool{2: true}
	meet(t, survivor, lost)
	if meet(t, lost, later); survivor.halted || !lost.halted || !later.halted {
		t.Errorf("stopped: %v, %v, %v", survivor.halted, lost.halted, later.halted)
	}
}

func TestVerdict_halvesThatRemovedEachOtherBothSaySoUntilDismissed(t *testing.T) {
	a, b := open(t, 1, 1), open(t, 1, 2)
	a.bans, b.bans = map[record.NodeID]bool{2: true}, map[record.NodeID]bool{1: true}
	meet(t, a, b)
	for _, f := range []*fakeNode{a, b} {
		if f.halted || !strings.Contains(strings.Join(finding.Lines(f.Findings()), ""), "run as separate clusters") {
			t.Errorf("node %d: stopped %v, says %q", f.id, f.halted, finding.Lines(f.Findings()))
		}
	}
	known, err := a.Dismiss(t.Context(), 2)
	meet(t, a, b)
	if !known || err != nil || len(a.Findings()) > 0 {
		t.Errorf("after the dismissal (%v, %v): %q", known, err, finding.Lines(a.Findings()))
	}
}

func TestOpen_dropsWhatAnOlderReleaseStoredAboutAnOldImage(t *testing.T) {
	f := open(t, 1, 1, 2)
	must(t, stoppedFile.Save(f.dir, &Stop{Node: 1, Forked: true, Records: 20}))
	forked := returned{Member: Member{Node: 2}, Forked: true, Records: 20}
	must(t, splitsFile.Save(f.dir, ledger{Cluster: f.party.Cluster, Returns: []returned{forked}}))

	g, err := Open(f, f.dir, f.store, storage.Identity{Node: 1, Cluster: f.party.Cluster})
	must(t, err)
	stored, err := Stopped(f.dir)
	if g.Settle(t.Context()) != nil || stored != nil || err != nil || len(g.Findings()) > 0 {
		t.Errorf("it has stored %+v, %v, and says %q", stored, err, finding.Lines(g.Findings()))
	}
}
