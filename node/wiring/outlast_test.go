package wiring

import (
	"strings"
	"testing"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

func TestOutlasts_aRebalanceEndsTheFindingAboutAZone(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		zones := []string{"attic", "attic", "barn", "cellar"}
		nodes := startClusterWith(t, len(zones), func(cfg *Config, _ *Options) {
			cfg.Zone = zones[0]
			zones = zones[1:]
		})
		const promise = `"text":"any 1 node may fail, or any one zone"`
		awaitBody(t, nodes[3], "/api/cluster", promise)

		admin := native(t, client.Config{Nodes: []string{nodes[0].Addrs().Native}}).Admin()
		crowded := []record.NodeID{nodes[0].view.Self(), nodes[1].view.Self(), nodes[2].view.Self()}
		move := wire.MovePartitionsRequest{Moves: []wire.Move{{Topic: "t", Partition: 0, To: crowded}}}
		_, err := nodes[0].placement.MovePartitions(t.Context(), move)
		noErrors(t, err)
		awaitBody(t, nodes[3], "/api/cluster", "1 partition would stop with the zone attic. To spread")
		awaitBody(t, nodes[3], "/api/cluster", `"text":"any 1 node may fail"`)

		_, err = nodes[0].placement.Rebalance(t.Context(), wire.RebalanceRequest{})
		noErrors(t, err)
		awaitBody(t, nodes[3], "/api/cluster", promise)
		if _, _, page := ask(t, nodes[3], "GET", "/api/cluster", ""); strings.Contains(page, "depends_on_zone") {
			t.Errorf("after the rebalance the page says: %s", page)
		}

		nodes[2].die()
		await(t, "a withdrawn promise", func() bool {
			status, err := admin.Status(t.Context())
			noErrors(t, err)
			o := status.Outlasts
			return o.Nodes == 0 && !o.Zone && strings.HasSuffix(o.Text, " is away")
		})
	})
}
