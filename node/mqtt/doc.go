// Package mqtt serves MQTT 3.1, 3.1.1 and 5.0. The log is the queue: each message is a record, and subscribers read
// records. Sessions and retained messages are in a log of their own, the state log, so any node serves any client.
//
// Two pure state machines decide:
//
//	node/mqtt/mqttsession   one connection: its phases, its publishes, its deliveries, its output
//	node/mqtt/mqttstate     the state log: who owns a session, and what is stored of it
//
// The files here wait, lock and do I/O for them:
//
//	server.go                starts and stops
//	conn.go                  turns packets and results into events of a session, and carries out its effects
//	admit.go                 a connection's share of connections and memory
//	connect.go               CONNECT: claims a session, and waits for the connection before
//	departures.go            the end of a clean session without a will, which shares a later write
//	resume.go                finds where its subscriptions go on
//	publish.go, subscribe.go PUBLISH, SUBSCRIBE and UNSUBSCRIBE
//	alias.go                 the topic aliases of a client
//	park.go, output.go       reading and writing without a goroutine for each client; websocket.go
//	appender.go              writes messages, search.go finds repeated ones, statewriter.go writes the state log
//	site.go                  takes the envelopes of another edged's bridge
//	repeats.go               leaves out what that bridge repeats, and repeats_search.go finds it in the log
//	large.go                 packets above 1 MiB
//	live*.go                 QoS 0: delivered at once, and gathered for the log (gather.go, retainer.go)
//	outage.go, provisional.go what goes on while the log cannot be written
//	hub.go, tail.go          one read of each partition for all subscribers; reader.go for those that are behind
//	replay.go                retained messages for a new subscriber; retained_*.go read and limit them
//	sharedsub.go             the members of a shared subscription on this node
//	janitor.go, sweep.go     wills and expiry
//	lost_wills.go, withdraw.go keep the wills and messages of a node that was away from following newer values
//	compact.go, index.go     keep the state log short, and spare idle sessions the messages for others
//	queue_*.go               keep what sessions and bridges wait for when the log is trimmed, and report what they lose
//	signin.go, rights.go     who a client is, and what it may use
//	limits.go                its share of what is stored; buffer.go and congestion.go of what is under way
//	system.go                the topics below $SYS
//	bridge.go                the local end of the node's bridges to other brokers
//	inspect.go, admin.go     for edgectl and the metrics
//
// An acknowledgement waits for the sync of its record. These wait for a sync of the state log too:
//
//   - The acknowledgement of a retained message that has QoS 2 or clears its topic; see retained_acked.go for QoS 1.
//   - A delivery with QoS 2 to a persistent session. Without a stored packet id, another node could send it under a second one.
//   - PUBREL and PUBCOMP to a persistent session. They free a packet id, which every node has to know.
//   - The first QoS 2 publish of a persistent session's connection, which stores a ticket.
//   - A delivery to a shared subscription, with any QoS, so that only one member gets the message.
//
// Locks are taken in this order, and a goroutine never takes an earlier lock while it holds a later one:
//
//  1. topic.syncing, and then hub.refreshing. These are channels, because their holders wait for other nodes.
//  2. hub.mu, which guards the table, the retained messages and the subscriptions.
//  3. conn.mu, which guards the session and its output.
//  4. Any one of the other locks.
package mqtt
