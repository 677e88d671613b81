package wiring

import (
	"errors"
	"testing"

	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// The new log start is inside the log of the full follower, and its entry is behind batches that the follower cannot take.
func TestRetention_aFullFollowerLearnsTheLogStart(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "waits for reports between nodes")
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		nodes, totals := startSized(t, 1000, 1000, 1000)
		leadOn(t, nodes, "t", nodes[0])
		full, g := nodes[2], nodes[0].view.Picture().Topic("t").Partitions[0].Group
		put := func() {
			for key := range 10 {
				if err := putKeys(t, nodes, "t", key, key+1, 1000); err != nil {
					t.Fatal(err)
				}
			}
		}
		put()
		await(t, "the follower has the records", func() bool { p := full.view.Host().Lookup(g); return p != nil && p.Readable() >= 10 })
		totals[2].Store(0)
		full.view.Host().LookForRoom()
		put()
		await(t, "the full follower trims its log", func() bool {
			nodes[0].retention.Trim(g, 5)
			return full.view.Host().Lookup(g).LogStart() == 5
		})
		await(t, "the report", func() bool {
			return hasBlocked(full.retention.SpaceBlocked(), "freeing disk space", "the disk is full")
		})
		totals[2].Store(1000 << 20)
		await(t, "the follower catches up", func() bool { return full.view.Host().Lookup(g).Readable() >= 20 })
	})
}

func TestRetention_anUntrustedClockBlocksOnlyRecordsThatAreOld(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, func(_ *Config, o *Options) { o.ClockSynced = func() (bool, string) { return false, "no time server" } })
		n := nodes[0]
		if _, err := n.Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "short", Partitions: 1, Configs: map[string]string{"retention.ms": "1"}}); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(putKeys(t, nodes, "t", 0, 1, 10), putKeys(t, nodes, "short", 0, 1, 10)); err != nil {
			t.Fatal(err)
		}
		await(t, "the report", func() bool {
			n.janitor.wake()
			return hasBlocked(n.retention.RetentionBlocked(), "retention of short/0", "no time server")
		})
		if all := n.retention.RetentionBlocked(); len(all) != 1 {
			t.Errorf("blocked: %v", all)
		}
	})
}
