package wiring

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/internal/finding"
	"edged/internal/loss"
	"edged/node/retention/keeprule"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// smallCardMiB leaves a stream about 30 MiB above the reserve of a small disk.
const smallCardMiB = 80

// onCard returns the settings of a node whose card has a size in MiB.
func onCard(mib int64) func(*Config, *Options) {
	return func(c *Config, o *Options) {
		total := &atomic.Int64{}
		total.Store(mib << 20)
		o.FS = sizedFS{vfs.Default, c.DataDir, total}
		o.MemTable = 256 << 10
	}
}

// streamFrames writes to the topic frames until a limit or a refusal, and returns how many frames were taken.
func streamFrames(t *testing.T, nodes []*testNode, limit int) (count int, refusal error) {
	t.Helper()
	for ; count < limit; count++ {
		err := putKeys(t, nodes, "frames", count, count+1, largeValue)
		if err != nil {
			return count, err
		}
		time.Sleep(200 * time.Millisecond)
	}
	return count, nil
}

// fillWithFrames makes the topic frames greedy, and fails if it loses a record.
func fillWithFrames(t *testing.T, nodes []*testNode) {
	t.Helper()
	createIn(t, nodes[0], wire.CreateTopicRequest{Name: "frames", Partitions: 1})
	count, err := streamFrames(t, nodes, smallCardMiB<<20/largeValue)
	if !errors.Is(err, record.ErrDiskFull) || !strings.Contains(err.Error(), "topic frames has grown") {
		t.Fatalf("after %d frames the answer is %v", count, err)
	}
	for _, n := range nodes {
		await(t, "the finding", func() bool { return hasFinding(n, finding.TopicStopped) })
		if n.board.Disk.Full() || logStart(t, n, "frames") > 0 {
			t.Errorf("the disk is full, or frames are deleted: %v", n.retention.Findings())
		}
	}
}

func TestGreedy_stopsNoBacklogCompactedTopicOrTransaction(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "fills a disk")
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		b := &bridged{t: t, far: startCluster(t, 1)[0]}
		b.near = startClusterWith(t, 1, func(c *Config, o *Options) {
			b.configure(c, o)
			onCard(smallCardMiB)(c, o)
			c.Upstream = b.far.Addrs().Kafka
		})
		n := b.near[0]
		await(t, "a connected bridge", func() bool { return b.state(n).Connected })
		b.change("pause")
		// The backlog waits, because the upstream lacks its topic.
		forwarded := map[string]string{"upstream": "far", "retention.ms": "1"}
		createIn(t, n, wire.CreateTopicRequest{Name: "near", Partitions: 1, Configs: forwarded})
		makeStates(t, n, nil)
		publishNumbers(t, n, "plant/a", false, 0, 50)
		produceValues(t, b.near, "near", "before")
		alterTopic(t, n, "mqtt", map[string]string{"retention.ms": "1"})
		open := transactByHand(t, n, "mqtt", 9001).write("other/a=1")

		fillWithFrames(t, b.near)
		time.Sleep(time.Minute)
		open.commit()
		publishNumbers(t, n, "plant/a", false, 50, 100)
		produceValues(t, b.near, "near", "after")
		noErrors(t, putKeys(t, b.near, "states", 0, 10, 100))
		commitGroupAt(t, n, "reader", "frames", 1)

		b.change("resume")
		createIn(t, b.far, wire.CreateTopicRequest{Name: "far", Partitions: 1})
		awaitNumbers(t, b.far, "plant/a", 100)
		time.Sleep(2 * time.Minute)
		consume(t, []*testNode{b.far}, "far", 2)
		if lost := n.progress.Losses().Total(loss.Bridge) + n.progress.Losses().Total(loss.Upstream); lost > 0 {
			t.Errorf("%d records of the backlogs are lost", lost)
		}
	})
}

func TestGreedy_stopsAloneOnTwoBoardsWithAWitness(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "fills a disk")
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		sizes := []int64{10 * smallCardMiB, smallCardMiB}
		nodes := startPairOf(t, func(c *Config, o *Options) {
			onCard(sizes[0])(c, o)
			sizes = sizes[1:]
		})
		large, small := nodes[0], nodes[1]
		awaitReady(t, startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
			defaultTiming(c, o)
			c.Role = "witness"
		}, 0, large.Addrs().Gossip))
		createIn(t, large, wire.CreateTopicRequest{Name: "frames", Partitions: 1})
		count, refusal := streamFrames(t, nodes, smallCardMiB<<20/largeValue)
		await(t, "the finding", func() bool { return hasFinding(small, finding.TopicStopped) })
		produceValues(t, nodes, "t", "a command")
		if small.board.Disk.Full() || logStart(t, large, "frames") > 0 {
			t.Errorf("after %d frames and the answer %v, the small card is full, or frames are deleted", count, refusal)
		}

		alterTopic(t, large, "frames", map[string]string{"retention.bytes": "5000000"})
		time.Sleep(2 * time.Minute)
		_, refusal = streamFrames(t, nodes, 10)
		noErrors(t, refusal)
		await(t, "the end of the finding", func() bool { return !hasFinding(small, finding.TopicStopped) })
	})
}

func TestGreedy_aNewNodeWithTooSmallACardNamesALimitThatFits(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "fills a disk")
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, onCard(10*smallCardMiB))
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "frames", Partitions: 1})
		_, err := streamFrames(t, nodes, smallCardMiB<<20/largeValue)
		noErrors(t, err)
		nodes[2].stop()
		spare := startNodeWith(t, t.TempDir(), onCard(smallCardMiB), 3, nodes[0].Addrs().Gossip)
		time.Sleep(3 * time.Minute)
		found := spare.retention.Findings()
		if len(found) != 1 || found[0].Code != finding.TopicStopped || spare.board.Disk.Full() {
			t.Fatalf("the spare's findings are %v, and its disk is full: %v", found, spare.board.Disk.Full())
		}
		if !strings.Contains(found[0].What, "needs a larger card") {
			t.Errorf("the finding says: %s", found[0].What)
		}
		if held := len(spare.view.Picture().ReplicasOn(spare.view.Self())); held < 7 {
			t.Errorf("the spare has %d replicas, so the large topic keeps the others from moving", held)
		}
		alterTopic(t, nodes[0], "frames", map[string]string{"retention.bytes": fmt.Sprint(found[0].RingMiB << 20)})
		time.Sleep(3 * time.Minute)
		p := spare.view.Picture()
		if !p.Retired(p.Node(nodes[2].view.Self())) || hasFinding(spare, finding.TopicStopped) {
			t.Errorf("the copy has not ended with the limit: %v", spare.retention.Findings())
		}
	})
}

func TestAutomaticLimit_waitsForAGroupUpToTwiceItsSize(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "writes megabytes")
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		const limit = 8 << 20
		nodes := startClusterWith(t, 1, onCard(10*smallCardMiB))
		n := nodes[0]
		createIn(t, n, wire.CreateTopicRequest{Name: "mqtt", Partitions: 1, Configs: keeprule.AutomaticSettings(limit)})
		commitGroupAt(t, n, "slow", "mqtt", 0)
		for _, step := range []struct {
			frames  int
			deletes bool
		}{{limit * 3 / 2 / largeValue, false}, {limit / largeValue, true}} {
			for i := range step.frames {
				noErrors(t, putKeys(t, nodes, "mqtt", i, i+1, largeValue))
			}
			time.Sleep(time.Minute)
			if start := logStart(t, n, "mqtt"); (start > 0) != step.deletes {
				t.Fatalf("after %d more frames the log starts at %d", step.frames, start)
			}
		}
	})
}

func TestRetention_afterAStepOfTheClockDeletesByRunningTimeAlone(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var ahead atomic.Int64
		nodes := startClusterWith(t, 1, func(_ *Config, o *Options) {
			o.Wall = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
		})
		n := nodes[0]
		tenMinutes := map[string]string{"retention.ms": "600000"}
		createIn(t, n, wire.CreateTopicRequest{Name: "meters", Partitions: 1, Configs: tenMinutes})
		produceValues(t, nodes, "meters", "old")
		time.Sleep(8 * time.Minute)
		produceValues(t, nodes, "meters", "new")
		ahead.Store(int64(30 * 24 * time.Hour))
		for _, want := range []record.Offset{0, 1, 1} {
			time.Sleep(90 * time.Second)
			if start := logStart(t, n, "meters"); start != want || n.board.Clock.MayDelete() {
				t.Fatalf("the log starts at %d, want %d", start, want)
			}
		}
	})
}
