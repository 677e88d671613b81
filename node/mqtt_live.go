package node

import (
	"fmt"

	"edged/record"
	"edged/rights"
)

// This file connects the live QoS 0 messages of package mqtt with the other nodes, and with the readers of the log.

// broadcastMQTT is mqtt.Config.Broadcast.
func (n *Node) broadcastMQTT(frame func() []byte) { n.peers.Broadcast(record.LiveMessages, frame) }

// PeerBroadcast passes a broadcast to the MQTT server; see peer.BroadcastHandler.
func (h peerHandler) PeerBroadcast(node record.NodeID, payload []byte) {
	if err := h.n.mqtt.server().Receive(payload); err != nil {
		h.n.ports.auth.Limited(rights.Who{}, fmt.Errorf("%s: %w", h.n.view.NodeText(node), err))
	}
}

// mqttFeatures returns mqtt.Config.Enabled.
//
// Live messages let clients connect before the node has caught up with the metadata. The node's copy may then end
// before the cluster's first user, and would admit any client. So a node that has known users, and whose copy has
// none, goes without live messages until it has caught up.
func (n *Node) mqttFeatures() func(record.Feature) bool {
	knewUsers := record.SetOf(n.ident.Get().Features).Has(record.Users)
	return func(f record.Feature) bool {
		if f == record.LiveMessages && knewUsers && !n.view.CaughtUp() && !n.view.Picture().Policy().Closed() {
			return false
		}
		return n.view.Picture().Enabled(f)
	}
}
