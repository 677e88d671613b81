package retention

import (
	"errors"
	"testing"
	"time"

	"edged/internal/finding"
	"edged/internal/loss"
	"edged/internal/rights/resource"
	"edged/node/retention/keeprule"
	"edged/record"
)

// Of ten records, six are past the limit of the topic.
func TestApply_deletesOnlyWhatNobodyHolds(t *testing.T) {
	const byTime, bySize, forwards = "t retention.ms=60000", "t retention.bytes=160000", " upstream=u"
	nothing, upstreamAt2, bridgeAt3 := func(*fixture) {}, func(f *fixture) { f.holds.Upstream = 2 }, func(f *fixture) { f.holds.Readers = 3 }
	for name, c := range map[string]struct {
		topic   string
		change  func(*fixture)
		want    record.Offset
		blocked bool
	}{
		"time":                        {byTime, nothing, 6, false},
		"time waits for the upstream": {byTime + forwards, upstreamAt2, 2, false},
		"nothing is forwarded":        {byTime + forwards, func(f *fixture) { f.holds.Upstream = 0 }, 0, false},
		"and the disk is full": {byTime + forwards, func(f *fixture) {
			f.holds.Upstream = 0
			f.fillDisk()
		}, 0, true},
		"time waits for a bridge":       {byTime, bridgeAt3, 3, false},
		"a queue releases the bridge":   {byTime, func(f *fixture) { f.holds.Readers, f.queued = 3, 5 }, 5, false},
		"but not the upstream":          {byTime + forwards, func(f *fixture) { f.holds.Upstream, f.queued = 2, 5 }, 2, false},
		"an untrusted clock":            {byTime, func(f *fixture) { f.m.board.Clock.TrustAlways(false) }, 0, true},
		"a step of the clock":           {byTime, func(f *fixture) { f.step = time.Hour }, 6, false},
		"a step that would age records": {"t retention.ms=600000", func(f *fixture) { f.step = time.Hour }, 0, false},
		"size":                          {bySize, nothing, 6, false},
		"size passes the upstream":      {bySize + forwards, upstreamAt2, 6, false},
		"unless the topic refuses":      {bySize + forwards + " upstream.full=refuse", upstreamAt2, 2, false},
		"size passes a bridge":          {bySize, bridgeAt3, 6, false},
		"unless the bridge refuses":     {bySize, func(f *fixture) { f.holds.Readers, f.keepsForBridges = 3, true }, 3, false},
		"size waits for the queues":     {bySize, func(f *fixture) { f.queued = 4 }, 4, false},
		"unless they have no room":      {bySize, func(f *fixture) { f.queued = 4; f.fillDisk() }, 6, false},
		"a compacted topic":             {byTime + " cleanup.policy=compact", nothing, 0, false},
		"one that compacts and deletes": {byTime + " cleanup.policy=compact,delete", nothing, 6, false},
		"the sessions of MQTT":          {"__mqtt retention.ms=60000 retention.bytes=160000", nothing, 0, false},
	} {
		withTopic(t, name, c.topic, func(f *fixture) {
			f.fill(6, f.wall())
			f.m.ages.Note(f.part.Group, 0, 6, 60_000)
			c.change(f)
			f.pass(2 * time.Minute)
			f.fill(4, f.wall())
			f.m.Apply(f.wall())
			f.wantStart(c.want)
			if blocked := f.m.RetentionBlocked(); (len(blocked) > 0) != c.blocked {
				f.t.Errorf("blocked: %v", blocked)
			}
			if want := min(6, f.holds.Upstream); f.queued > 0 && f.askedToQueue != want {
				f.t.Errorf("the queues copy up to %d, want %d", f.askedToQueue, want)
			}
		})
	}
}

func TestApply_timeNeedsAnOldTimestampAndAnOldArrival(t *testing.T) {
	withTopic(t, "a minute", "t retention.ms=60000", func(f *fixture) {
		f.fill(3, f.wall().Add(-time.Hour))
		f.fill(3, f.wall().Add(time.Hour))
		f.m.Apply(f.wall())
		f.pass(59 * time.Second)
		f.m.Apply(f.wall())
		f.wantStart(0)
		f.m.Apply(f.wall())
		f.wantStart(3)
	})
}

func TestHandleTrim_sparesStateAndWhatMustGoUpstream(t *testing.T) {
	for topic, want := range map[string]record.Offset{
		"t": 4, "t upstream=u": 4, "t upstream=u upstream.full=refuse": 2, "t cleanup.policy=compact": 0,
		"__mqtt": 0, resource.QueueTopic: 0,
	} {
		withTopic(t, topic, topic, func(f *fixture) {
			f.fill(6, f.wall())
			f.holds.Upstream = 2
			err := f.m.HandleTrim(TrimRequest{Group: f.part.Group, Keep: 4})
			if errors.Is(err, record.ErrRefused) != (want == 0) {
				f.t.Errorf("the answer is %v", err)
			}
			f.wantStart(want)
		})
	}
}

// The topic has 150 records. An automatic limit of 4 MiB holds 105.
func TestTrimOldest_withoutAPercentTakesOnlyWhatALiftedLimitHasAdded(t *testing.T) {
	const lifted, nearlyFull = "t retention.ms=-1 local.retention.bytes=4194304", 1000 << 20
	for name, c := range map[string]struct {
		topic    string
		used     uint64
		unmapped bool
		want     record.Offset
	}{
		"a lifted limit":    {lifted, nearlyFull, false, 45},
		"the disk has room": {lifted, 900 << 20, false, 0},
		"no topic of MQTT":  {lifted, nearlyFull, true, 0},
		"never limited":     {"t", nearlyFull, false, 0},
	} {
		withTopic(t, name, c.topic, func(f *fixture) {
			f.fill(150, f.wall())
			f.disk.used.Store(c.used)
			f.unmapped = c.unmapped
			f.m.TrimOldest(0)
			f.wantStart(c.want)
		})
	}
}

func TestCompact_keepsATombstoneUntilNobodyNeedsIt(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fixture)
		wait   time.Duration
		stays  bool
	}{
		"all have it":            {func(*fixture) {}, time.Minute, false},
		"it is too young":        {func(*fixture) {}, 20 * time.Second, true},
		"the upstream is behind": {func(f *fixture) { f.holds.Upstream = 1 }, time.Minute, true},
		"a bridge is behind":     {func(f *fixture) { f.holds.Readers = 1 }, time.Minute, true},
		"a replica is silent":    {func(f *fixture) { delete(f.progress, 3) }, time.Minute, true},
		"a replica is behind": {func(f *fixture) {
			f.progress[2] = CompactionProgress{To: 1, Replicas: f.progress[2].Replicas}
		}, time.Minute, true},
	} {
		withTopic(t, name, "t cleanup.policy=compact delete.retention.ms=60000 min.cleanable.dirty.ratio=0", func(f *fixture) {
			own, err := f.m.HandleProgress(f.part.Group)
			f.must(err)
			ahead := CompactionProgress{To: 100, Replicas: own.Replicas}
			f.progress = map[record.NodeID]CompactionProgress{2: ahead, 3: ahead}
			c.change(f)
			f.put(f.wall(), "k", []byte("v"))
			f.put(f.wall(), "k", nil)
			for range 3 { // the passes drop the value, start the tombstone's age, and drop the tombstone
				f.fill(2, f.wall())
				if !f.m.Compact() {
					f.t.Fatalf("no pass: %v", f.m.CompactionBlocked())
				}
				f.pass(c.wait)
			}
			if got := f.m.compactor.hasTombstones(f.part.Group); got != c.stays {
				f.t.Errorf("the tombstone stays: %v", got)
			}
		})
	}
}

func TestCompact_leavesRecordsWithinTheMinimumLag(t *testing.T) {
	withTopic(t, "a minute", "t cleanup.policy=compact min.compaction.lag.ms=60000", func(f *fixture) {
		f.fill(3, f.wall().Add(-61*time.Second))
		f.fill(3, f.wall().Add(-50*time.Second))
		f.m.Compact()
		if p, err := f.m.HandleProgress(f.part.Group); err != nil || p.To != 3 {
			f.t.Errorf("compacted up to %d: %v", p.To, err)
		}
	})
}

// One percent of the disk holds 268 of the 300 records. Records go by buckets, which hold up to 27.
func TestTrimOldest_withAPercentSparesTheStateOfMQTT(t *testing.T) {
	wants := map[string][2]record.Offset{"t": {32 - 27, 32 + 27}, "__mqtt": {}, resource.QueueTopic: {}}
	for topic, want := range wants {
		withTopic(t, topic, topic, func(f *fixture) {
			f.fill(300, f.wall())
			f.m.TrimOldest(2)
			f.wantStart(0)
			f.m.TrimOldest(1)
			f.pass(time.Second)
			if start, blocked := f.part.LogStart(), f.m.RetentionBlocked(); start < want[0] || start > want[1] || len(blocked) > 0 {
				f.t.Errorf("the log starts at %d, want within %v; blocked: %v", start, want, blocked)
			}
		})
	}
}

func TestHandleTrim_warnsOnlyAnOwnerWhoHasSetATime(t *testing.T) {
	for topic, want := range map[string]int{"t local.retention.bytes=4194304": 0, "t local.retention.bytes=4194304 retention.ms=60000": 1} {
		withTopic(t, topic, topic, func(f *fixture) {
			f.fill(3, f.wall())
			f.m.Trim(f.part.Group, 1)
			f.wantStart(1)
			if got := finding.Lines(f.m.Findings()); len(got) > 0 {
				f.t.Errorf("superseded records are no loss: %q", got)
			}
			f.must(f.m.HandleTrim(TrimRequest{Group: f.part.Group, Keep: 2}))
			if got := finding.Lines(f.m.Findings()); len(got) != want {
				f.t.Errorf("the problems are %q", got)
			}
		})
	}
}

func TestPolicyOf_readsTheSettings(t *testing.T) {
	withTopic(t, "all", "t retention.ms=60000 retention.bytes=160000 cleanup.policy=compact,delete upstream=u", func(f *fixture) {
		want := keeprule.Policy{Ms: 60000, Bytes: 160000, OwnTime: true, Compacts: true, Forwards: true}
		if got := policyOf(f, f.m.view.Picture().Topic("t")); got != want {
			f.t.Errorf("%+v", got)
		}
	})
}

func TestDrop_reportsAllButSupersededRecordsAsLost(t *testing.T) {
	withTopic(t, "upstream", "t upstream=u", func(f *fixture) {
		f.m.losses.Ledger = loss.Open(loss.Config{Event: func(string) {}, Clock: f.wall})
		f.fill(6, f.wall())
		f.m.Trim(f.part.Group, 1)
		f.wantStart(1)
		f.must(f.m.HandleTrim(TrimRequest{Group: f.part.Group, Keep: 4}))
		f.wantStart(4)
		if got := f.m.losses.Ledger.Total(loss.Upstream); got != 3 {
			f.t.Errorf("the upstream has lost %d records, want 3", got)
		}
	})
}

func (f *fixture) fillDisk() { f.m.board.Disk.ReportFull(true, func() {}) }
