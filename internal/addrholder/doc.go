// Package addrholder keeps the site's shared address on a node that can serve. It runs as root beside each node.
//
//	node  --reports-->  holder  --priority-->  keepalived  <--VRRP-->  keepalived of the other nodes
//
// keepalived elects the machine that has the address, and adds the address there. The holder writes its configuration,
// runs it, and gives it a priority from the node's reports; see package sharedaddr. A ready node outranks a node that
// only runs, and a node that does not answer takes no part. Among equals the address stays where it is.
package addrholder
