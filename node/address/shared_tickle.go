package address

import (
	"edged/node/address/staleconn"
	"edged/transport/rpc"
)

// newTickles returns the part that knows the connections at the shared address.
func (r *Reach) newTickles() *staleconn.Tracker {
	return staleconn.New(staleconn.Config{
		Shared: &r.shared, Others: r.otherNodes, Peers: func() rpc.Peers { return r.deps.Peers() },
	})
}

func (r *Reach) otherNodes() (others []staleconn.Node) {
	for _, node := range r.view.Members(r.view.Picture()) {
		if node.ID != r.view.Self() {
			deadFor := r.view.DeadFor(node.ID)
			others = append(others, staleconn.Node{ID: node.ID, Witness: node.Witness, DeadFor: deadFor})
		}
	}
	return others
}

// Tickler returns the part that newTickles has made, which is safe for concurrent use.
func (r *Reach) Tickler() *staleconn.Tracker { return r.tickles }
