// Package kafka implements Kafka's protocol, so that Kafka's own clients work unchanged.
//
// Each request has a file that is named by its API key. The comment at its top lists the versions and the differences
// from Apache Kafka. A node implements [Broker] and [Groups].
//
//	conn.go, call.go, writer.go  a connection: reading, ordering and writing requests
//	fetchwait.go                 waiting fetches, and answering inline
//	autocreate.go                creating the topics that Metadata asks for
//	guard.go, share.go           authorization, limits and quotas
//	refusals.go, missing.go      the lines of `edgectl refusals`; guard_refusals.go has those of missing rights
//	proxy*.go, relay.go          serving the whole cluster through one node
//	sticky.go                    which node that is for a client
//	detour.go, sendaway.go       sending clients to other nodes
//	unhang.go                    waking a transactional producer of librdkafka
//	listed.go                    what the list of clients learns
//	answers.go, errors.go        error codes
package kafka
