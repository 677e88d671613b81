package wiring

import (
	"slices"
	"strings"
	"testing"

	"edged/node/board"
	"edged/record"
	"edged/transport/wire"
)

func TestTimeline_showsAHandoverOnEachNodeAndADeadNodeAsAway(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		admin, done := adminOf(t, nodes[0])
		defer done()
		topic := wire.CreateTopicRequest{Name: "handed", Partitions: 1, Replication: 3}
		if _, err := admin.CreateTopic(within(t), topic); err != nil {
			t.Fatal(err)
		}
		post(t, nodes[0], "/topics/handed?partition=0", "v")
		awaitSettled(t, nodes)
		await(t, "the transfer", func() bool {
			_, err := admin.TransferLeader(within(t), wire.TransferLeaderRequest{Topic: "handed", To: record.NoNode})
			return err == nil
		})
		for _, n := range nodes {
			awaitBody(t, n, "/api/leaders", `"state":"handover"`)
			awaitBody(t, n, "/api/leaders", `leadership was transferred"}`)
			awaitBody(t, n, "/api/leaders", `"since":`)
		}
		nodes[2].die()
		await(t, "the event", func() bool {
			events, _ := nodes[0].board.Events.After(0)
			saysAway := func(e board.Event) bool { return strings.HasSuffix(e.Text, ") is away") }
			return slices.ContainsFunc(events, saysAway)
		})
	})
}
