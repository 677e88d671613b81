package wiring

import (
	"slices"

	"edged/internal/limits"
)

// limitUses returns the use of each limit on what the site stores. It reads only the memory of this node, and runs only
// when somebody asks.
func (n *Node) limitUses() []limits.Use {
	uses := slices.Concat(n.serve.LimitUses(), n.view.Picture().PolicyUses())
	if srv := n.mqtt.server(); srv != nil {
		uses = append(uses, srv.LimitUses()...)
	}
	return uses
}
