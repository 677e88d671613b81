// Package cluster is what one node knows of its cluster: the metadata, which nodes are alive, who leads which
// partition, and which replicas are in sync. It decides nothing and changes nothing.
package cluster
