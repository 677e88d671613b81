package wiring

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"edged/node/metadata"
	"edged/partition"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// noRoomForNote fails to create the note of a recovery while full.
type noRoomForNote struct {
	vfs.FS
	full *atomic.Bool
}

func (f noRoomForNote) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if f.full.Load() && strings.Contains(name, "recovery.json") {
		return nil, syscall.ENOSPC
	}
	return f.FS.Create(name, category)
}

func createCommands(t *testing.T, n *testNode) {
	t.Helper()
	commands := wire.CreateTopicRequest{Name: "commands", Partitions: 1, Configs: map[string]string{metadata.UpstreamFrom: "cloud"}}
	noErrors(t, errorOf(n.Broker().CreateTopic(within(t), commands)))
}

func TestRecover_namesAFullDiskAndItsGapCountsAsNoRecords(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts many nodes")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var full atomic.Bool
		nodes := startClusterWith(t, 3, func(_ *Config, o *Options) { o.FS = noRoomForNote{vfs.NewMem(), &full} })
		n := nodes[0]
		produce(t, newProducer(t, nodes), 0, 12)
		readInGroup(t, nodes, 12)
		createCommands(t, n)
		awaitSettled(t, nodes)
		lose(t, nodes[1:], nodes[:1])

		full.Store(true)
		_, err := n.Broker().Recover(within(t), confirmationOf(t, n))
		if !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), "no space") || n.recovery.Running() {
			t.Fatalf("with a full disk: %v", err)
		}
		full.Store(false)
		recoverOn(t, n)
		if !n.view.Picture().Topic("commands").Configs.UpstreamPaused {
			t.Error("a survivor that was running, and perhaps cut off, does not pause its commands")
		}

		want := func(records, lag int64) {
			t.Helper()
			await(t, fmt.Sprintf("%d records, %d of them unread", records, lag), func() bool {
				type figures struct {
					Name         string
					Records, Lag int64
				}
				var page struct{ Topics, Groups []figures }
				_, _, body := ask(t, n, "GET", "/api/cluster", "")
				return json.Unmarshal([]byte(body), &page) == nil && slices.Contains(page.Topics, figures{Name: "t", Records: records}) &&
					slices.Contains(page.Groups, figures{Name: "g", Lag: lag})
			})
		}
		newest := func(query string, want ...int64) {
			t.Helper()
			var got []int64
			for _, r := range readRecords(t, n, "/topics/t/records?"+query).Records {
				got = append(got, r.Offset)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("%s has offsets %v, want %v", query, got, want)
			}
		}
		want(12, 0)
		reports, err := n.recovery.ReplicaReports([]record.GroupID{n.view.Picture().Topic("t").Partitions[0].Group})
		if err != nil || reports[0].Next-reports[0].Gap != 2 {
			t.Errorf("the next recovery would not show offset 1 as the last: %+v, %v", reports, err)
		}
		newest("partition=0&last=1", 1)
		newest("partition=0&last=5", 0, 1)
		newest("last=12", 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 1, 1)
		produce(t, newProducer(t, nodes[:1]), 12, 6)
		want(18, 6)
		newest("partition=0&last=1", 2*partition.RecoveryGap)
		newest("partition=0&last=2", 1, 2*partition.RecoveryGap)
		newest("partition=0&last=2&from=-1d", 1, 2*partition.RecoveryGap)
		newest("partition=0&last=5&to=2999-01-01", 0, 1, 2*partition.RecoveryGap)
	})
}

// The others may have copied and carried out commands for days while the survivor was off.
func TestRecover_aSurvivorThatWasOffPausesItsCommands(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts many nodes")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		produce(t, newProducer(t, nodes), 0, 6)
		readInGroup(t, nodes, 6)
		createCommands(t, nodes[0])
		out := wire.CreateTopicRequest{Name: "out", Partitions: 1, Configs: map[string]string{metadata.UpstreamKey: "cloud"}}
		noErrors(t, errorOf(nodes[0].Broker().CreateTopic(within(t), out)))
		awaitSettled(t, nodes)
		nodes[0].stop()
		lose(t, nodes[1:], nil)
		last := startNodeIn(t, dirOf(nodes[0]), 3)
		if plan := recoverOn(t, last); len(plan.Warnings) != 2 || !strings.Contains(plan.Warnings[1], "pauses topic commands.") {
			t.Errorf("warnings: %q", plan.Warnings)
		}
		if p := last.view.Picture(); !p.Topic("commands").Configs.UpstreamPaused || p.Topic("out").Configs.UpstreamPaused {
			t.Errorf("commands: %+v, out: %+v", p.Topic("commands").Configs, p.Topic("out").Configs)
		}
	})
}
