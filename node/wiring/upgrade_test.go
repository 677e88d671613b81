package wiring

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/node/upgrade/features"
	"edged/record"
)

// A release without such a feature would leave no trace of its level, and its upgrade could never finish.
func TestFeatures_eachLevelHasOneThatIsNotLazy(t *testing.T) {
	for i, f := range record.Features {
		if int(f.Bit) != i {
			t.Errorf("%s have bit %d at index %d", f.Name, f.Bit, i)
		}
		if !slices.ContainsFunc(record.Features,
			func(g record.Feature) bool { return g.Since == f.Since && !features.Lazy.Has(g) }) {
			t.Errorf("level %s has only lazy features", f.Since)
		}
	}
}

func TestUpgrade_finishesByRunningTimeAndNotByTheClock(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		future := record.Feature{Bit: 41, Name: "queues", Since: "9.0"}
		n := startCluster(t, 1)[0]
		await(t, "a new cluster has everything on", func() bool { return n.stillStarting() == nil })
		if held := n.upgrade.Held(); len(held) > 0 {
			t.Fatalf("a new cluster holds back %v", held)
		}
		var years atomic.Int32
		restart := func(after string) {
			n.stop()
			n = startNodeWith(t, dirOf(n), func(c *Config, o *Options) {
				c.UpgradeFinishAfter = after
				o.Features = []record.Feature{future}
				o.Wall = func() time.Time { return time.Now().AddDate(int(years.Load()), 0, 0) }
			}, 1)
			await(t, "the start", func() bool { return n.stillStarting() == nil })
		}
		for range 2 {
			restart("7d")
			years.Add(1)
			if err := n.features.Require(future); !errors.Is(err, record.ErrRefused) ||
				!strings.Contains(err.Error(), "edgectl upgrade finish") {
				t.Errorf("a new feature: %v", err)
			}
		}
		if err := n.features.EnableOnUse(within(t), record.Users); err != nil {
			t.Errorf("a feature of the previous release: %v", err)
		}
		restart("200ms")
		await(t, "the finish", func() bool { return n.features.Require(future) == nil })
	})
}
