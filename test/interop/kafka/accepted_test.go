package kafka

// The list of differences from Apache Kafka that stay, each with its reason. docs/reference/kafka.md links here.
func init() {
	accept(`ErrorMessage is null in Kafka, some text in edged`,
		"edged says what is wrong where Kafka has only the code")
	accept(`^(Produce|InitProducerID), .*LogStartOffset is (0|-1) in Kafka, (-1|0) in edged`,
		"the start of the log is reported beside other errors of a batch than in Kafka")
	accept(`^Produce, .*ErrorRecords is . of them in Kafka, null or none in edged`,
		"which records of a refused batch are at fault is reported in words only")
	accept(`^(Produce|Fetch|OffsetCommit|OffsetDelete), .*, no partition: Topics is null or none in Kafka, 1 of them in edged`,
		"a topic that is named without a partition is in the answer")
	accept(`^Produce, (idempotence|in a transaction), .*LogAppendTime is 1002 in Kafka, -1 in edged`,
		"a batch that was there before is answered as it was the first time; Kafka gives the time of its last record")
	accept(`^Produce, idempotence, older than five: .* is OUT_OF_ORDER_SEQUENCE_NUMBER in Kafka, DUPLICATE_SEQUENCE_NUMBER in edged`,
		"a batch that is all in the log, but not among the five that are remembered, is a duplicate")
	accept(`^Produce, idempotence, (negative producer with sequence|no epoch): .* is NONE in Kafka, INVALID_RECORD in edged`,
		"a producer identity is whole or none")
	accept(`^Produce, broken batches, a byte too many: .* is NONE in Kafka, INVALID_RECORD in edged`,
		"bytes after a batch are refused, not dropped")
	accept(`^Produce, broken batches, log append time: .* is NONE in Kafka, INVALID_TIMESTAMP in edged`,
		"a client that claims the append time is refused, not corrected")
	accept(`^Produce, broken batches, (length huge|codec .|.* that is none): .* is UNKNOWN_SERVER_ERROR in Kafka, (INVALID_RECORD|UNSUPPORTED_COMPRESSION_TYPE) in edged`,
		"some faults, at which Kafka stumbles, have a code of their own")
	accept(`^Produce, broken batches, offset deltas from 1 on: .* is NONE in Kafka, INVALID_RECORD in edged`,
		"records with offsets beyond their batch are refused, not renumbered")
	accept(`^Produce, times, negative: .* is NONE in Kafka, INVALID_RECORD in edged`,
		"timestamps before 1970 are refused, but for -1")
	accept(`^Produce, times, none: .*BaseOffset is 3 in Kafka, 0 in edged`,
		"timestamps before 1970 are refused, but for -1")
	accept(`^Produce, times, in 10 years: .* is INVALID_TIMESTAMP in Kafka, NONE in edged`,
		"message.timestamp.after.max.ms has no limit by default: the clocks of small devices are wrong")

	accept(`^Fetch, .*AbortedTransactions is (none in Kafka, null or none|null or none in Kafka, none) in edged`,
		"beside an error the list of aborted transactions is null")
	accept(`^Fetch, (limits, negative bytes|plain, unknown isolation): .* is UNKNOWN_SERVER_ERROR in Kafka, (NONE|INVALID_REQUEST) in edged`,
		"each partition of such a fetch is refused with INVALID_REQUEST")
	accept(`^(Fetch, plain, (beyond the end|far beyond|offset -1)|DeleteRecords, plain, fetch below it): .*(HighWatermark|LastStableOffset|LogStartOffset) is -1 in Kafka, . in edged`,
		"OFFSET_OUT_OF_RANGE says where the log is")
	accept(`^Fetch, replicas, debugging consumer: it is closed in Kafka, answered in edged`,
		"replica id -2 is read as a consumer's")
	accept(`^ListOffsets, plain, twice: .*Partitions is 1 of them in Kafka, 2 of them in edged`,
		"a partition that is named twice is answered twice")
	accept(`^OffsetForLeaderEpoch, plain, epoch -2: `,
		"an epoch below -1 has no end")
	accept(`^Metadata, plain, (by |neither)`,
		"Metadata 10 and 11 take topics by id, as 12 does, and a topic with neither name nor id does not spoil the answer for others")

	accept(`RecordBatches\[[0-9]+\].Attributes is 16 in Kafka, 16400 in edged`,
		"a batch of a transaction has a second attribute for the replicas; clients do not look at it")
	accept(`^WriteTxnMarkers, plain, what is read: .*ProducerEpoch is 1 in Kafka, 2 in edged`,
		"an operator's abort fences the producer, so its marker has the next epoch")
	accept(`^Fetch, transactions, (after its records|at its marker): .*AbortedTransactions is 1 of them in Kafka, none in edged`,
		"an aborted transaction is listed only beside its records")
	accept(`^InitProducerID, transactions, during a transaction: ErrorCode is CONCURRENT_TRANSACTIONS in Kafka, NONE in edged`,
		"a new producer waits for the abort of its predecessor's transaction, and need not ask again")
	accept(`^Produce, in a transaction, plain batch: .* is INVALID_TXN_STATE in Kafka, TRANSACTION_ABORTABLE in edged`,
		"Produce 11 has one code for all batches that do not fit the state of the transaction")
	accept(`^EndTxn, new epochs, write after .*LogStartOffset is -1 in Kafka, 0 in edged`,
		"the partition itself refuses a batch of a past epoch, and names its start as with any refusal")
	accept(`^ListOffsets, transactions, open, committed, newest: `,
		"for a committed reader the newest record is the newest stable one; Kafka has none while a newer one is in an open transaction")
	accept(`^DescribeProducers, plain, (idempotent|open): .*(LastTimestamp|CoordinatorEpoch) is`,
		"a producer's time and coordinator epoch are those of the last opening or end of a transaction; without one it has no time")
	accept(`^DescribeTransactions, plain, (aborted|committed): .*StartTimestamp is now in Kafka, -1 in edged`,
		"a transaction that has ended has no start time")

	accept(`^Fetch, messages, beyond the end: .*HighWatermark is -1 in Kafka, 12 in edged`,
		"OFFSET_OUT_OF_RANGE says where the log is")
	accept(`^Fetch, messages, within a compressed batch: .* is 3 messages, .* in Kafka, 2 messages`,
		"messages begin at the offset that was asked for, also where they are compressed")
	accept(`^Fetch, messages, (from the start|partition of 100 bytes): .* is [0-9]+ messages, .* in Kafka, [0-9]+ messages`,
		"limits count the bytes of messages, where Kafka counts those of the batches that they are made from")
	accept(`^Fetch, messages, zstd: .*RecordBatches is null in Kafka, "" in edged`,
		"beside an error there are no messages, where Kafka has null")
	accept(`^ListOffsets, lists of offsets, before all: .* is null or none in Kafka, 1 of them in edged`,
		"a time before all records has the first offset")
	accept(`^Produce, message sets, append time: .* is NONE in Kafka, INVALID_TIMESTAMP in edged`,
		"a client that claims the append time is refused, not corrected")
	accept(`^Produce, message sets, .*cut short: .* is NONE in Kafka, CORRUPT_MESSAGE in edged`,
		"a message that is cut short is refused; Kafka drops it and says that it is written")
	accept(`^Produce, message sets, (codec 5|gzip that is none): .* is UNKNOWN_SERVER_ERROR in Kafka, (INVALID_RECORD|CORRUPT_MESSAGE) in edged`,
		"some faults, at which Kafka stumbles, have a code of their own")
	accept(`^Produce, message sets, nothing: it is no answer within 3s in Kafka, answered in edged`,
		"an empty set of messages is answered at once")

	accept(`^(DeleteGroups|DescribeGroups|FindCoordinator|OffsetCommit|OffsetFetch), .*no (name|group): `,
		"a group has a name")
	accept(`^DescribeGroups, plain, twice: Groups is 2 of them in Kafka, 1 of them in edged`,
		"a group that is named twice is described once")
	accept(`^(FindCoordinator|DescribeConfigs), .*ErrorMessage is ("" in Kafka, (null|some text)|some text in Kafka, null) in edged`,
		"the message beside no error is null")
	accept(`^JoinGroup, two members, described before the assignment: .*MemberAssignment is "work" in Kafka, "" in edged`,
		"a group that waits for its assignment is described without the one before")
	accept(`^OffsetCommit, plain, member of an unknown group: .* is GROUP_ID_NOT_FOUND in Kafka, ILLEGAL_GENERATION in edged`,
		"a commit of a member of a group that there is not is ILLEGAL_GENERATION in version 9 too")
	accept(`^CreateTopics, plain, only checked: .*TopicID is an id in Kafka, id 0 in edged`,
		"a topic that is only checked gets no id")
	accept(`^CreateTopics, plain, .*Configs is 37 of them in Kafka, 38 of them in edged`,
		"the settings of a topic are not quite the same")
	accept(`^DescribeConfigs, plain, all about .*(ConfigSynonyms|Documentation)`,
		"settings of topics have no synonyms among those of nodes, and documentation only where they are not as in Kafka")
	accept(`^DescribeConfigs, plain, message.timestamp.after.max.ms: .*Value is`,
		"message.timestamp.after.max.ms has no limit by default: the clocks of small devices are wrong")
	accept(`^DescribeConfigs, plain, min.insync.replicas: .*Source is 3 in Kafka, 5 in edged`,
		"min.insync.replicas is no setting of the cluster")
	accept(`^IncrementalAlterConfigs, plain, unknown operation: .* is UNKNOWN_SERVER_ERROR in Kafka, INVALID_REQUEST in edged`,
		"some faults, at which Kafka stumbles, have a code of their own")
	accept(`^ElectLeaders, plain, (all|unknown type): Topics is [0-9]+ of them in Kafka, null or none in edged`,
		"an election for all partitions is answered with those that have a new leader")
	accept(`^Produce, where nothing is, internal topic: .* is INVALID_TOPIC_EXCEPTION in Kafka, UNKNOWN_TOPIC_OR_PARTITION in edged`,
		"what groups have committed is not in a topic named __consumer_offsets")
}
