// Package bridge connects the MQTT topics of a cluster with those of another broker.
//
// The log is the queue of outgoing messages, and the session at the remote broker is the queue of incoming messages.
// Every connection passes through the same phases, whatever the remote broker says of its session:
//
//	           CONNACK             acknowledged            all stored             all compared
//	offline ----------> offering --------------> draining ------------> replaying -------------> live
//	   ^                the site's               the session's          SUBSCRIBE brings the
//	   |                retained values          queue comes in         remote retained values
//	   +---------------- the connection ends, in any phase; the pauses grow ----------------------+
//
// Every outgoing topic is in one of two states:
//
//	          refused, or three connections ended at the same message
//	flowing -----------------------------------------------------------> parked: retried slowly,
//	        <-----------------------------------------------------------  other topics pass
//	                   a retry is accepted, or the owner skips
//
// For example, a site sends plant/# and fetches heating/#. While the link is down, the hub loses power and forgets the
// value of plant/pump, and then somebody sets heating/setpoint from 21 to 8. The next connection offers plant/pump
// again, and subscribes. The hub replays heating/mode, which equals the local value and is dropped, and
// heating/setpoint, which is stored. The hub now refuses plant/door, so that topic is parked while plant/temp flows.
// When the hub's ACL is corrected, a retry passes, and the messages of plant/door follow in their order.
//
// The type machine decides all this, without a clock or I/O:
//
//	machine.go     connects, watches the connection, and ends it
//	phases.go      takes a connection from offering to live
//	values.go      offers the site's retained values
//	outbox.go      sends the log
//	parking.go     parks, retries and skips topics
//	backlog.go     leaves waiting messages in the log
//	inbox.go       takes incoming messages
//	checkpoint.go  notes what is done
//
// run.go and local.go carry out its effects.
package bridge
