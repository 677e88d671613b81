package wiring

import "edged/node/membership/twovoters"

// newMarker makes the part that lets one of two replicas continue alone.
func (n *Node) newMarker() *twovoters.Marker {
	return twovoters.New(twovoters.Config{
		View: n.view, Peers: peerHandler{n}, Progress: n.progress, Events: n.eventLog(), Log: n.log,
		Propose: n.proposer.Propose, Failure: n.failure, Stopping: n.shutdown.stopping.Load,
		Recovering: n.recovery.Running,
	})
}
