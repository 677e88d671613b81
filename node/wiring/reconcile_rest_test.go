package wiring

import (
	"fmt"
	"testing"
	"time"

	"edged/record"
	"edged/transport/wire"
)

func TestRestAfterRound_growsWithTheSiteUpToABound(t *testing.T) {
	t.Parallel()
	for partitions, want := range map[int]time.Duration{
		0:      0,
		99:     0,
		350:    15 * time.Millisecond,
		3500:   175 * time.Millisecond,
		50_000: busyInterval,
	} {
		if got := restAfterRound(partitions); got != want {
			t.Errorf("%d partitions: the rest is %v, want %v", partitions, got, want)
		}
	}
}

// The test runs in virtual time, in which a topic takes time only if it waits for a timer.
func TestReconcile_newTopicsDoNotWaitForTheRest(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const partitions, newTopics = 400, 20
		n := startCluster(t, 1)[0]
		create := func(name string, partitions int32) {
			_, err := n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: name, Partitions: partitions})
			if err != nil {
				t.Fatal(err)
			}
		}
		burst := func(prefix string) time.Duration {
			start := time.Now()
			for i := range newTopics {
				create(fmt.Sprint(prefix, i), 1)
			}
			return time.Since(start)
		}
		withoutRest := burst("early")
		for i := range partitions / 100 {
			create(fmt.Sprint("wide", i), 100)
		}
		withRest := burst("late")
		if withRest > withoutRest+restAfterRound(partitions) {
			t.Errorf("%d topics took %v on a small site, and %v on a large site", newTopics, withoutRest, withRest)
		}
	})
}

// A new topic follows each deletion within one rest, so no round sees fewer partitions than the round before.
func TestReconcile_forgetsTheLeadersOfReplacedTopics(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		create := func(name string, partitions int32) record.GroupID {
			_, err := n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: name, Partitions: partitions})
			if err != nil {
				t.Fatal(err)
			}
			return n.view.Picture().Topic(name).Partitions[0].Group
		}
		isAnnounced := func(g record.GroupID) bool {
			_, ok := n.gossip.Leader(g)
			return ok
		}
		for i := range 8 {
			create(fmt.Sprint("wide", i), 100)
		}
		old := create("old", 1)
		await(t, "the leader of the old topic", func() bool { return isAnnounced(old) })
		if err := n.Broker().DeleteTopic(within(t), wire.DeleteTopicRequest{Name: "old"}); err != nil {
			t.Fatal(err)
		}
		create("new", 1)
		await(t, "gossip to forget the old topic", func() bool { return !isAnnounced(old) })
	})
}
