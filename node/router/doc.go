// Package router is a node's router: it reaches every partition and consumer group of the cluster, on any leader.
// MQTT, HTTP and upstream use it, so they need not know the leaders. A failover is only a short wait for them.
//
// It is the Go client, used by the node itself: a connection in memory to its own native server, and
// one to each other node.
package router
