package consumergroup

import (
	"fmt"
	"strings"

	"edged/record"
)

// UpstreamGroup is the group in which edged stores how far it has forwarded each partition to another cluster. Its
// offsets do not expire, because a link may be down for longer than any consumer.
const UpstreamGroup = "edged-upstream"

// HoldsCheckpoints reports whether a group is UpstreamGroup, or has that name and a dot as its prefix, like the groups
// of MQTT bridges. Such a group has no consumers, and its offsets do not expire.
func HoldsCheckpoints(group string) bool {
	return group == UpstreamGroup || strings.HasPrefix(group, UpstreamGroup+".")
}

// checkpointKey names one offset of a group that holds checkpoints.
type checkpointKey struct {
	group string
	tp    record.TopicPartition
}

// NoCommit stands for a partition without an offset.
func NoCommit(partition int32) Commit {
	return Commit{Partition: partition, Offset: -1, Epoch: record.NoEpoch}
}

// Swap is a compare-and-swap on an offset of UpstreamGroup: it stores now if the stored offset equals was. done gets
// the offset that is stored afterwards. So of two nodes that forward a partition, only one continues. If was equals
// now, it only reads.
func (c *Coordinator) Swap(topic string, was, now Commit, done func(Commit, error)) {
	c.SwapIn(UpstreamGroup, topic, was, now, done)
}

// SwapIn is Swap for any group that HoldsCheckpoints.
func (c *Coordinator) SwapIn(group, topic string, was, now Commit, done func(Commit, error)) {
	if !HoldsCheckpoints(group) {
		done(Commit{}, fmt.Errorf("group %.80q holds no checkpoints: %w", group, record.ErrInvalidRequest))
		return
	}
	tp := record.TopicPartition{Topic: topic, Partition: now.Partition}
	if c.inflight[checkpointKey{group, tp}] > 0 {
		done(Commit{}, fmt.Errorf("another offset of %s is being written: %w", tp, record.ErrBusy))
		return
	}
	if current := c.Fetch(group, []record.TopicPartition{tp})[0].Commit; now == was || current != was {
		done(current, nil)
		return
	}
	c.Commit(CommitRequest{Identity{Group: group, Generation: NoGeneration}, []PartitionCommit{{topic, now}}},
		func(errs []error, err error) {
			if err == nil {
				err = errs[0]
			}
			done(now, err)
		})
}

// markInflight counts the offsets as in flight until done is called.
func (c *Coordinator) markInflight(group string, offsets []PartitionCommit, done func([]error, error)) func([]error, error) {
	for _, o := range offsets {
		c.inflight[checkpointKey{group, record.TopicPartition{Topic: o.Topic, Partition: o.Partition}}]++
	}
	return func(errs []error, err error) {
		for _, o := range offsets {
			key := checkpointKey{group, record.TopicPartition{Topic: o.Topic, Partition: o.Partition}}
			if c.inflight[key]--; c.inflight[key] == 0 {
				delete(c.inflight, key)
			}
		}
		done(errs, err)
	}
}
