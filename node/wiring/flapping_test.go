package wiring

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/internal/finding"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"
)

func TestFlapping_aCardThatStallsFiveTimesIsAFinding(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, cards := startOnCards(t, 3, func(_ *Config, o *Options) {
			o.FS.(*slowCard).FS = virtualDisk
			o.Timing.DiskStalled = partition.DefaultTiming().DiskStalled
		})
		slow := nodes[0]
		for range 5 {
			if hasFinding(slow, finding.LeadersFlap) {
				t.Fatal("the finding comes too early")
			}
			await(t, "the slow node leads", func() bool {
				req := wire.TransferLeaderRequest{Topic: "t", To: slow.view.Self()}
				return errorOf(slow.ports.router.Admin().TransferLeader(within(t), req)) == nil
			})
			cards[0].hold()
			b := record.NewBuilder(record.None, 1<<10)
			b.Append(0, nil, nil, nil)
			tp := record.TopicPartition{Topic: "t"}
			_, err := nodes[1].ports.router.Write(within(t), tp, b.Build(), time.Minute)
			noErrors(t, err)
			pause(t, 5*time.Second)
			cards[0].release()
			pause(t, 15*time.Second)
		}
		for _, n := range nodes {
			if got := hasFinding(n, finding.LeadersFlap); got != (n == slow) {
				t.Errorf("%s has the finding: %t", n.cfg.NodeName, got)
			}
		}
		events, _ := slow.board.Events.After(0)
		var texts string
		for _, e := range events {
			texts += e.Text + "\n"
		}
		name := fmt.Sprintf("%s (%d)", slow.cfg.NodeName, slow.view.Self()) // All nodes have the same name.
		if strings.Contains(texts, "this node") || !strings.Contains(texts, name+" gave up") {
			t.Errorf("the events do not name their node:\n%s", texts)
		}
	})
}

func TestFlapping_aLinkThatDropsFiveTimesIsAFindingForAnHour(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startPairOf(t, func(*Config, *Options) {})
		flaps := func(n *testNode) bool { return hasFinding(n, finding.LinkFlaps) }
		for range 5 {
			if slices.ContainsFunc(nodes, flaps) {
				t.Fatal("the finding comes too early")
			}
			virtualNetwork.Cut("127.0.0.1", "127.0.0.1")
			pause(t, 5*time.Second)
			virtualNetwork.HealAll()
			pause(t, 25*time.Second)
		}
		for i, n := range nodes {
			both := n.view.NodeText(n.view.Self()) + " and " + n.view.NodeText(nodes[1-i].view.Self())
			if lines := strings.Join(finding.Lines(n.findings()), "\n"); !flaps(n) || !strings.Contains(lines, both) {
				t.Errorf("no finding names %s:\n%s", both, lines)
			}
		}
		pause(t, time.Hour)
		if slices.ContainsFunc(nodes, flaps) {
			t.Error("the finding outlasts its hour")
		}
	})
}
