package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
)

// TxnOffsetCommit, key 28, versions 0 to 5. The group's coordinator answers it.
//
// A fenced producer gets INVALID_PRODUCER_EPOCH in every version.
//
//	v2: leader epoch
//	v3: flexible; the member and its generation
//	v5: adds the group to the transaction
func init() {
	register(0, 5, (*call).txnOffsetCommit, requiresTransactions,
		relayedBy(func(q *call, req *kmsg.TxnOffsetCommitRequest, frame []byte) kmsg.Response {
			return q.followCoordinator(q.conn.groups.FindCoordinator, req.Group, frame)
		}))
}

func (q *call) txnOffsetCommit(req *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	ctx, cancel := q.fenced(&req.UnknownTags)
	defer cancel()
	commit := CommitOffsetsRequest{MemberIdentity: MemberIdentity{Group: req.Group, Generation: NoGeneration}}
	if q.version >= 3 {
		commit.Member, commit.Instance, commit.Generation = req.MemberID, deref(req.InstanceID), req.Generation
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			epoch := record.NoEpoch
			if q.version >= 2 {
				epoch = record.Epoch(max(p.LeaderEpoch, int32(record.NoEpoch)))
			}
			commit.Offsets = append(commit.Offsets, CommittedOffset{
				TopicPartition: record.TopicPartition{Topic: t.Topic, Partition: p.Partition},
				Offset:         record.Offset(p.Offset), Epoch: epoch, Metadata: deref(p.Metadata),
			})
		}
	}
	producer := TransactionalProducer{req.TransactionalID, req.ProducerID, req.ProducerEpoch}
	var errs []error
	var err error
	if q.version >= implicitInOffsets {
		err = q.conn.addGroup(producer, req.Group)
	}
	if err == nil {
		errs, err = q.conn.transactions().CommitOffsets(ctx, producer, commit)
	}
	errs = errorOfEach(len(commit.Offsets), errs, q.conn.closeIfOld(err))
	for _, t := range req.Topics {
		out := kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions,
				kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: q.code(q.abortableSince(4, errs[0]))})
			errs = errs[1:]
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
