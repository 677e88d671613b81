package edgectl

import (
	"context"
	"fmt"
	"time"

	"edged/internal/base/fanout"
	"edged/transport/wire"

	"github.com/urfave/cli/v2"
)

// nodeShare is the part of a listing's time that one node may take: a third. So --timeout helps on a slow link.
const nodeShare = 3

// nodeTimeout returns how long a listing that ends with ctx waits for one answer of a live node.
func nodeTimeout(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline()
	return max(time.Until(deadline)/nodeShare, describeTimeout)
}

// askLive asks the live nodes at once. The other nodes have no entry among the answers.
func askLive[V any](
	ctx context.Context, timeout time.Duration, nodes []wire.Node, ask func(context.Context, wire.Node) (V, error),
) []fanout.Answer[wire.Node, V] {
	var live []wire.Node
	for _, n := range nodes {
		if n.Alive {
			live = append(live, n)
		}
	}
	return fanout.Ask(ctx, timeout, live, ask)
}

// noteSilent names a node whose part of a listing is missing.
func noteSilent(c *cli.Context, name, consequence string) {
	prompt(c).Warn(fmt.Sprintf("node %s does not answer; %s", name, consequence))
}
