// Package mqttsession is the state machine of one MQTT connection. It takes events, and answers with output and effects.
// It has no clock, no lock and no I/O; package mqtt has those.
//
//	session.go              its phases, its subscriptions, and what it saves
//	inbound.go, ticket.go   the client's publishes
//	outbound.go, match.go   deliveries to the client; shared.go for shared subscriptions
//	live*.go                QoS 0 messages that are delivered before they are stored
//	output.go               the packets that wait for the connection
package mqttsession
