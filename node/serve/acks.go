package serve

import (
	"edged/partition"
	"edged/transport/wire"
)

// kafkaAcks returns what a batch of a Kafka client waits for. Several clients send acks=1 by default, so their users
// have not chosen to lose records with a leader. Such a batch waits for its commit.
func kafkaAcks(acks int16) partition.Acks {
	if acks == wire.AcksLeader {
		return partition.AcksCommitted
	}
	return partition.Acks(acks)
}

// leastCommitWaitMs is the least timeout of a Kafka client's batch with acks=1. Apache Kafka answers such a batch
// without waiting, so clients send timeouts that no commit could keep: kafka-node sends 100 ms.
const leastCommitWaitMs = 10_000

// kafkaTimeoutMs returns how long a batch of a Kafka client may wait for its answer.
func kafkaTimeoutMs(acks int16, askedMs int32) int32 {
	if acks == wire.AcksLeader {
		return max(askedMs, leastCommitWaitMs)
	}
	return askedMs
}

// nativeAcks returns what a batch of the native protocol waits for. Its clients get acks=1 only if they choose it, so
// only a batch that a proxy forwards for a Kafka client waits longer than it asks.
func nativeAcks(req *wire.ProduceRequest) partition.Acks {
	if req.Acks == wire.AcksLeader && req.AwaitCommit {
		return partition.AcksCommitted
	}
	return partition.Acks(req.Acks)
}
