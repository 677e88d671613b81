package consumergroup

import (
	"errors"
	"testing"
	"time"

	"edged/record"
)

// Of two forwarders that know the same offset, the first to write wins, and the other learns what it wrote.
func TestSwap_onlyOneGoesOn(t *testing.T) {
	w := newWorld(t)
	swap := func(was, now Commit) (kept Commit, err error) {
		w.c.Swap("t", was, now, func(c Commit, e error) { kept, err = c, e })
		w.settle()
		return kept, err
	}
	first, second := Commit{1, 5, -1, "first"}, Commit{1, 7, -1, "second"}
	if kept, err := swap(NoCommit(1), first); kept != first || err != nil {
		t.Fatal(kept, err)
	}
	if kept, err := swap(NoCommit(1), second); kept != first || err != nil {
		t.Errorf("the second one wrote over the first: %+v, %v", kept, err)
	}
	if kept, err := swap(NoCommit(1), NoCommit(1)); kept != first || err != nil {
		t.Errorf("read %+v, %v", kept, err)
	}
	w.hold = true
	_, _ = swap(first, second)
	if _, err := swap(first, Commit{1, 9, -1, "third"}); !errors.Is(err, record.ErrBusy) {
		t.Errorf("while another one is being written: %v", err)
	}
	w.hold = false
	w.settle()
	if kept, err := swap(first, first); kept != second || err != nil {
		t.Errorf("then %+v, %v", kept, err)
	}
}

// What was forwarded is known however long the link was away.
func TestSwap_doesNotExpire(t *testing.T) {
	w := newWorld(t)
	w.c.Swap("t", NoCommit(1), Commit{1, 5, -1, "x"}, func(Commit, error) {})
	w.c.Commit(CommitRequest{Identity{Group: "other", Generation: NoGeneration}, []PartitionCommit{{"t", Commit{1, 5, -1, "x"}}}}, func([]error, error) {})
	w.settle()
	w.advance(30 * 24 * time.Hour)
	if _, ok := w.state.Offset("other", record.TopicPartition{Topic: "t", Partition: 1}); ok {
		t.Fatal("nothing expires at all")
	}
	if _, ok := w.state.Offset(UpstreamGroup, record.TopicPartition{Topic: "t", Partition: 1}); !ok {
		t.Error("it is gone after a month")
	}
}

func TestSwapIn_keepsGroupsApartAndDoesNotExpire(t *testing.T) {
	w := newWorld(t)
	groups := []string{UpstreamGroup, UpstreamGroup + ".a", UpstreamGroup + ".b", UpstreamGroup + "s"}
	errs := make([]error, len(groups))
	w.hold = true
	for i, group := range groups {
		w.c.SwapIn(group, "t", NoCommit(1), Commit{1, record.Offset(i), -1, "x"}, func(_ Commit, err error) { errs[i] = err })
	}
	w.hold = false
	w.settle()
	w.advance(30 * 24 * time.Hour)
	for i, group := range groups[:3] {
		if o, ok := w.state.Offset(group, record.TopicPartition{Topic: "t", Partition: 1}); !ok || o.Offset != record.Offset(i) || errs[i] != nil {
			t.Errorf("%s has %+v: %v", group, o, errs[i])
		}
	}
	if !errors.Is(errs[3], record.ErrInvalidRequest) {
		t.Errorf("a group of consumers: %v", errs[3])
	}
}
