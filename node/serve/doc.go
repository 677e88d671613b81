// Package serve answers clients: native ones, Kafka's and operators. It holds no data: records are in the store, the
// cluster's state is in the metadata, and the replicas belong to the Core.
//
//	native port ─> transport/wire ──> Broker, Groups ───────┐
//	Kafka ports ─> transport/kafka ─> Kafka, KafkaGroups ───┴─> Server ─> append.go, read.go ─> partition, storage
package serve
