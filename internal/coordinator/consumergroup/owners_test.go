package consumergroup

import (
	"errors"
	"slices"
	"testing"

	"edged/record"
)

var errOwned = errors.New("the topic belongs to another user")

// claimAs asks for some topics of a group, and returns where the answer will be.
func (w *world) claimAs(user, group string, topics ...string) *error {
	result := errors.New("no answer")
	firstUser := func(owner string) (string, error) {
		if owner != "" && owner != user {
			return owner, errOwned
		}
		return user, nil
	}
	w.c.Claim(Client{User: user}, group, topics, firstUser, func(err error) { result = err })
	return &result
}

func TestClaim_givesEachTopicOfAGroupToItsFirstUser(t *testing.T) {
	w := newWorld(t)
	guest, billing := w.claimAs("guest", "g", "weather"), w.claimAs("billing", "g", "orders")
	display := w.claimAs("display", "g", "news", "orders")
	w.settle()
	if *guest != nil || *billing != nil || !errors.Is(*display, errOwned) {
		t.Errorf("the answers are %v, %v and %v", *guest, *billing, *display)
	}
	restored := New()
	err := restored.Restore(w.state.Snapshot())
	got, _ := restored.ownershipOf("g")
	if want := []Owner{{"orders", "billing"}, {"weather", "guest"}}; err != nil || !slices.Equal(got.owners, want) {
		t.Errorf("after a snapshot the owners are %v: %v", got.owners, err)
	}
	if restored.bytes != w.state.bytes {
		t.Errorf("the state counts %d bytes, and its snapshot %d", w.state.bytes, restored.bytes)
	}
}

func TestClaim_leavesAnOlderGroupOpen(t *testing.T) {
	w := newWorld(t)
	w.commitAs(app, "old", 1, 0)
	w.settle()
	first, second := w.claimAs("billing", "old", "v"), w.claimAs("display", "old", "v")
	w.settle()
	if *first != nil || *second != nil || w.state.Snapshot()[0] == snapshotVersion {
		t.Errorf("the answers are %v and %v, and the snapshot has version %d", *first, *second, w.state.Snapshot()[0])
	}
}

func TestIsOfPresentEpoch_needsTheEpochOfTheLeader(t *testing.T) {
	w := newWorld(t)
	w.c.cfg.LeaderEpoch = func(string, int32) record.Epoch { return 7 }
	for epoch, want := range map[record.Epoch]bool{record.NoEpoch: false, 6: false, 7: true} {
		if w.c.isOfPresentEpoch(PartitionCommit{"v", Commit{Offset: 1, Epoch: epoch}}) != want {
			t.Errorf("a commit of epoch %d counts: %v", epoch, !want)
		}
	}
}
