package mqttsession

import "edged/internal/mqtt/mqttmsg"

const (
	// Window is how many messages with QoS 1 and 2 may be under way to a client, and how many of its own are written at a
	// time.
	Window = 100
	// ReceiveMaximum is the Receive Maximum for clients of MQTT 5. It is far above Window, because some do not count: their bursts
	// are slowed down. Only QoS 2 can exceed it, since the PUBRELs of a burst come behind all of it.
	ReceiveMaximum = 5000
	// largeMessage is the size of a payload that needs room in the output of all clients. A smaller one is always sent to
	// a client that has taken all before it.
	largeMessage = 4 << 10
	// UsualPacket is the size of the largest packet that a topic with the default max.message.bytes takes.
	UsualPacket = 1<<20 - 4<<10
	// A message is written soon after its position was stored, or never. So the search for it ends early when it has read
	// both SearchLimit bytes and the records of SearchPeriod.
	SearchLimit  = 16 << 20
	SearchPeriod = 10 * mqttmsg.AppendTimeout
)
