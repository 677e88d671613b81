package wiring

import (
	"fmt"

	"edged/internal/rights"
	"edged/record"
)

// This file connects the live QoS 0 messages of package mqtt with the other nodes, and with the readers of the log.

// broadcastMQTT is mqtt.Config.Broadcast.
func (n *Node) broadcastMQTT(frame func() []byte) { n.peers.Broadcast(record.LiveMessages, frame) }

// PeerBroadcast passes a broadcast to the MQTT server; see peer.Handler.
func (h peerHandler) PeerBroadcast(node record.NodeID, payload []byte) {
	if err := h.n.mqtt.server().Receive(payload); err != nil {
		h.n.ports.auth.Limited(rights.Who{}, fmt.Errorf("%s: %w", h.n.view.NodeText(node), err))
	}
}
