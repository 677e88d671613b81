package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"edged/consumergroup"
	"edged/record"
)

// ForwardedSwap is a compare-and-swap of a partition's upstream checkpoint, from Was to Now. If both are equal, it only
// reads. Nodes send it to each other.
type ForwardedSwap struct {
	Topic     string
	Partition int32
	Was, Now  Forwarded
	// Group holds the checkpoint; see consumergroup.HoldsCheckpoints. Empty means consumergroup.UpstreamGroup. Older nodes
	// ignore the field, so any other group needs a feature.
	Group string `msgpack:",omitempty"`
}

func (s ForwardedSwap) group() string { return cmp.Or(s.Group, consumergroup.UpstreamGroup) }

// Forwarded is an upstream checkpoint: the offset up to which all records have arrived, or -1, and a note about the
// records in flight.
type Forwarded struct {
	Offset record.Offset
	Note   string
}

// SwapForwarded runs the swap at the coordinator of the checkpoints, on any node. It returns the stored checkpoint.
func (srv *Server) SwapForwarded(ctx context.Context, call ForwardedSwap) (Forwarded, error) {
	at, err := srv.findCoordinator(ctx, call.group())
	if err != nil {
		return Forwarded{}, err
	}
	if at != srv.View.Self() {
		return srv.Node.SwapForwarded(ctx, at, call)
	}
	return srv.SwapForwardedHere(ctx, call)
}

// SwapForwardedHere is SwapForwarded on the coordinating node.
func (srv *Server) SwapForwardedHere(ctx context.Context, call ForwardedSwap) (Forwarded, error) {
	commit := func(f Forwarded) consumergroup.Commit {
		return consumergroup.Commit{Partition: call.Partition, Offset: f.Offset, Epoch: record.NoEpoch, Metadata: f.Note}
	}
	stored, err := askGroup(ctx, srv.groups, call.group(), func(c *consumergroup.Coordinator, done func(consumergroup.Commit, error)) {
		c.SwapIn(call.group(), call.Topic, commit(call.Was), commit(call.Now), done)
	})
	if errors.Is(err, record.ErrUnknownMember) {
		err = fmt.Errorf("the group %s is reserved for upstream checkpoints, but consumers have joined it: %w",
			call.group(), record.ErrGroupNotEmpty)
	}
	return Forwarded{stored.Offset, stored.Metadata}, err
}

// checkpointsError returns an error with a code if a client may not change a group because it holds checkpoints.
func checkpointsError(group string, code *record.Error) error {
	if !consumergroup.HoldsCheckpoints(group) {
		return nil
	}
	return &record.Error{Code: code.Code, Message: fmt.Sprintf("group %.80q holds the progress of upstream and is not a consumer group; "+
		"change that with `edgectl upstream reset`, and give consumers another group", group)}
}

// refuseCheckpoints is checkpointsError for Kafka's protocol, which carries only the code.
func (k kafkaGroups) refuseCheckpoints(group string) error {
	err := checkpointsError(group, record.ErrInvalidGroup)
	if err != nil && k.srv.CheckpointsRefused != nil {
		k.srv.CheckpointsRefused(err)
	}
	return err
}

// announceReset reports the partitions of a commit that has reset their checkpoints.
func (srv *Server) announceReset(ctx context.Context, commit consumergroup.CommitRequest) {
	if srv.CheckpointsReset == nil {
		return
	}
	partitions := make([]record.TopicPartition, len(commit.Offsets))
	for i, o := range commit.Offsets {
		partitions[i] = record.TopicPartition{Topic: o.Topic, Partition: o.Partition}
	}
	srv.CheckpointsReset(ctx, partitions)
}
