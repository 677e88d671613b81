package timeline

import (
	"fmt"
	"slices"
	"time"

	"edged/record"
	"edged/transport/wire"
)

// opensWithin is how long a node may take from its start until it has opened its replicas.
const opensWithin = 30 * time.Second

// Explain corrects the reasons of the changes to a leader, in a cluster of so many nodes. The changes are newest first.
//
// A replica calls each leader elected that is new to it, also if the replica has only started or returned. But the
// observer knows of an election by its own vote, and of an earlier leader by an epoch that has not changed.
func (o Observer) Explain(changes []wire.LeaderChange, nodes int) {
	earlier := map[record.TopicPartition][]wire.LeaderChange{}
	for i, c := range slices.Backward(changes) {
		tp := record.TopicPartition{Topic: c.Topic, Partition: c.Partition}
		if c.Leader != record.NoNode && c.Leader != o.Node {
			changes[i].Reason = o.whyLeads(c, earlier[tp], nodes)
		}
		earlier[tp] = append(earlier[tp], c)
	}
}

// whyLeads returns the reason of a change to another node. The earlier changes of the partition are oldest first.
func (o Observer) whyLeads(c wire.LeaderChange, earlier []wire.LeaderChange, nodes int) string {
	ledBefore := func(event string) string {
		return fmt.Sprintf("node %d already led when node %d %s", c.Leader, o.Node, event)
	}
	led, sinceLed := lastLeader(earlier)
	isFirst := led.Leader == record.NoNode
	isNewLeader := c.Epoch != led.Epoch
	created, isKnown := o.Created[c.Topic]
	wasAway := len(sinceLed) > 0 &&
		o.mayHaveMissedLeader(led, sinceLed[0].At.UnixMilli(), []wire.LeaderChange{c}, nodes)
	switch {
	case isFirst && isKnown && o.sawFirstElection(created, c.At.UnixMilli()):
		return c.Reason
	case isFirst && len(earlier) > 0 && o.startedIn(c.Epoch, earlier[0]):
		return ledBefore("started")
	case c.Voted && isNewLeader:
	case o.followsThaw(c):
		return ledBefore("ran again")
	case wasAway && !isNewLeader:
		return ledBefore("made contact")
	case wasAway, isFirst:
		return fmt.Sprintf("node %d did not see the election of node %d", o.Node, c.Leader)
	}
	explainsLoss := len(earlier) > 0 && !c.Handover && c.Reason == earlier[len(earlier)-1].Reason
	if explainsLoss {
		return fmt.Sprintf("node %d was elected", c.Leader)
	}
	return c.Reason
}

// lastLeader returns the last change to a leader, and the changes after it. Without such a change, led has no leader.
func lastLeader(changes []wire.LeaderChange) (led wire.LeaderChange, since []wire.LeaderChange) {
	for i, c := range slices.Backward(changes) {
		if c.Leader != record.NoNode {
			return c, changes[i+1:]
		}
	}
	return wire.LeaderChange{Leader: record.NoNode, Epoch: record.NoEpoch}, nil
}

// startedIn reports whether the first change of a replica shows that the observer has started with an epoch.
func (o Observer) startedIn(epoch record.Epoch, first wire.LeaderChange) bool {
	return first.Epoch == epoch && first.At.Sub(o.Started) < opensWithin
}
