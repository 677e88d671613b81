// Package proposer changes the metadata: on this node if it leads, else through the leader.
//
//	proposer.go   checks and encodes a command, and tries until it is committed
//	requester.go  says who has asked for a command, and refuses what a guest may not do
//	forward.go    passes a command to the leader, and answers such a call
package proposer
