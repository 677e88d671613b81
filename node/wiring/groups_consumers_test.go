package wiring

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"edged/record"
	"edged/test/kit/testrun"
)

func awaitConsumerProtocol(t *testing.T, nodes ...*testNode) {
	t.Helper()
	for _, n := range nodes {
		await(t, "the feature", func() bool { return n.view.Picture().Enabled(record.ConsumerProtocol) })
	}
}

// describeConsumers needs a client that knows no dead node. franz-go looks for the coordinator once, at the next of its
// brokers and seeds, and a refused connection does not clear a coordinator that it has cached.
func describeConsumers(t *testing.T, client *kgo.Client, group string) kmsg.ConsumerGroupDescribeResponseGroup {
	t.Helper()
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{group}
	resp, err := req.RequestWith(within(t), client)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Groups[0]
}

func TestConsumerProtocol_membersKeepTheirPartitionsWhenTheCoordinatorDies(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "three nodes, and heartbeats of three seconds")
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitConsumerProtocol(t, nodes...)
	producer, got := newProducer(t, nodes), &tally{seen: map[string]int{}}
	a, b := startMember(t, nodes, "g", got, kgo.ServerSideBalancer()), startMember(t, nodes, "g", got, kgo.ServerSideBalancer())
	await(t, "two members share", shared(a, b))
	produce(t, producer, 0, 60)
	await(t, "all is committed", func() bool { return committed(t, nodes, "g") == 60 })
	awaitSettled(t, nodes)
	before := describeConsumers(t, producer, "g")
	i := slices.IndexFunc(nodes, func(n *testNode) bool { return committed(t, []*testNode{n}, "g") >= 0 })
	nodes[i].die()
	nodes = slices.Delete(nodes, i, i+1)
	produce(t, producer, 60, 60)
	await(t, "all is read", func() bool { return got.count() == 120 })
	if after := describeConsumers(t, newProducer(t, nodes), "g"); after.Epoch != before.Epoch || after.State != "Stable" || len(after.Members) != 2 {
		t.Errorf("the group was %+v and is %+v", before, after)
	}
	b.leave()
	await(t, "one member has all", shared(a))
	if a.leave(); a.lost+b.lost > 0 {
		t.Errorf("%d partitions were lost", a.lost+b.lost)
	}
}

func TestConsumerProtocol_aRollingRestartChangesItBothWays(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "heartbeats of three seconds")
	t.Parallel()
	nodes := startCluster(t, 1)
	awaitConsumerProtocol(t, nodes...)
	producer, got := newProducer(t, nodes), &tally{seen: map[string]int{}}
	last := startMember(t, nodes, "g", got)
	for round, protocol := range []string{"consumer", "classic", ""} {
		await(t, "the group is stable in its member's protocol", func() bool {
			if round == 1 {
				return describeConsumers(t, producer, "g").State == "Stable"
			}
			d, err := nodes[0].serve.KafkaGroups().DescribeGroup(t.Context(), "g")
			return err == nil && d.State == "Stable" && d.Protocol != ""
		})
		produce(t, producer, 60*round, 60)
		await(t, "all is committed", func() bool { return committed(t, nodes, "g") == int64(60*round+60) })
		if protocol == "" {
			break
		}
		var opts []kgo.Opt
		if protocol == "consumer" {
			opts = append(opts, kgo.ServerSideBalancer())
		}
		next := startMember(t, nodes, "g", got, opts...)
		await(t, "both protocols share", shared(last, next))
		last.leave()
		await(t, "the new member has all", shared(next))
		last = next
	}
	if twice := got.twice(); len(twice) > 0 || got.count() != 180 {
		t.Errorf("%d records were read, %d of them twice", got.count(), len(twice))
	}
}

// joinConsumers joins the group billing by names, or by a pattern that begins with a dot.
func joinConsumers(t *testing.T, client *kgo.Client, member, topic string) (*kmsg.ConsumerGroupHeartbeatResponse, error) {
	t.Helper()
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.RebalanceTimeoutMillis, req.Topics = "billing", member, 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	if strings.HasPrefix(topic, ".") {
		req.SubscribedTopicRegex = &topic
	} else {
		req.SubscribedTopicNames = []string{topic}
	}
	resp, err := req.RequestWith(within(t), client)
	if err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

func TestConsumerProtocol_rightsDecideOnTopicsAndMembers(t *testing.T) {
	t.Parallel()
	n := startRuled(t, nil)
	awaitConsumerProtocol(t, n.testNode)
	n.user("bob", "allow read topic readings")
	n.user("eve", "allow read topic weather")
	n.user("joe", "allow read topic readings", "deny read group billing")
	resp, err := joinConsumers(t, n.kafka("bob"), "b", ".*")
	n.must(err)
	if topics := resp.Assignment.Topics; len(topics) != 1 || topics[0].TopicID != n.view.Picture().Topic("readings").ID {
		t.Errorf("the pattern of a user with one topic gets %+v", topics)
	}
	for _, c := range []struct {
		user, member, topic string
		want                error
	}{
		{"joe", "j", "readings", kerr.GroupAuthorizationFailed},
		{"eve", "e", "readings", kerr.TopicAuthorizationFailed},
		{"eve", "b", "weather", kerr.GroupAuthorizationFailed}, // under another's member id
		{"ann", "a", ".(", kerr.InvalidRegularExpression},
		{"ann", "a", ".*", nil},
		{"eve", "e", "weather", kerr.GroupAuthorizationFailed}, // shares a topic with a member that reads more
	} {
		if _, err := joinConsumers(t, n.kafka(c.user), c.member, c.topic); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	if got := describeConsumers(t, n.kafka("bob"), "billing"); got.ErrorCode != kerr.TopicAuthorizationFailed.Code || len(got.Members) > 0 {
		t.Errorf("a user with one of the topics sees %+v", got)
	}
	got := describeConsumers(t, n.kafka("ann"), "billing")
	if len(got.Members) != 2 || len(got.Members[0].TargetAssignment.TopicPartitions) != 1 ||
		got.Members[0].TargetAssignment.TopicPartitions[0].Topic != "weather" {
		t.Errorf("an admin, whose pattern must not match the cluster's own topics, sees %+v", got)
	}
}

func TestConsumerProtocol_theOlderRequestsKnowSuchAGroup(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		awaitConsumerProtocol(t, n.testNode)
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(int16(kmsg.OffsetCommit), 8)
		versions.SetMaxKeyVersion(int16(kmsg.ConsumerGroupHeartbeat), 0)
		client, old := n.kafka("ann"), n.kafka("ann", kgo.MaxVersions(versions))
		joined, err := joinConsumers(t, old, "", "readings") // in version 0 the coordinator chooses the id
		n.must(err)
		commit := func(client *kgo.Client, epoch int32) int16 {
			req := kmsg.NewPtrOffsetCommitRequest()
			req.Group, req.MemberID, req.Generation = "billing", *joined.MemberID, epoch
			req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "readings", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}
			resp, err := req.RequestWith(within(t), client)
			n.must(err)
			return resp.Topics[0].Partitions[0].ErrorCode
		}
		fetch := func(member string, epoch int32) int16 {
			req := kmsg.NewPtrOffsetFetchRequest()
			req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "billing", MemberID: &member, MemberEpoch: epoch}}
			resp, err := req.RequestWith(within(t), client)
			n.must(err)
			return resp.Groups[0].ErrorCode
		}
		deleted, err := (&kmsg.DeleteGroupsRequest{Groups: []string{"billing"}}).RequestWith(within(t), client)
		n.must(err)
		epoch := joined.MemberEpoch
		got := []int16{
			commit(client, epoch), commit(client, epoch+1), commit(old, epoch),
			fetch(*joined.MemberID, epoch), fetch(*joined.MemberID, epoch+1), fetch("other", epoch), deleted.Groups[0].ErrorCode,
		}
		if want := []int16{0, 113, 35, 0, 113, 25, 68}; !slices.Equal(got, want) {
			t.Errorf("the error codes are %v, want %v", got, want)
		}
		for kind, want := range map[string]int{"Consumer": 1, "classic": 0} {
			req := &kmsg.ListGroupsRequest{TypesFilter: []string{kind}, StatesFilter: []string{"Stable"}}
			listed, err := req.RequestWith(within(t), client)
			if n.must(err); len(listed.Groups) != want {
				t.Errorf("%s: %+v", kind, listed.Groups)
			}
		}
		described, err := (&kmsg.DescribeGroupsRequest{Groups: []string{"billing"}}).RequestWith(within(t), client)
		if n.must(err); described.Groups[0].State != "Dead" {
			t.Errorf("DescribeGroups: %+v", described.Groups)
		}
	})
}

func TestConsumerProtocol_aMemberContinuesAfterARecovery(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts many nodes")
	t.Parallel()
	nodes := startCluster(t, 3)
	awaitConsumerProtocol(t, nodes...)
	producer, got := newProducer(t, nodes), &tally{seen: map[string]int{}}
	startMember(t, nodes, "g", got, kgo.ServerSideBalancer())
	produce(t, producer, 0, 12)
	await(t, "all is committed", func() bool { return committed(t, nodes, "g") == 12 })
	awaitSettled(t, nodes)
	lose(t, nodes[1:], nodes[:1])
	recoverOn(t, nodes[0])
	produce(t, producer, 12, 12)
	await(t, "all is read", func() bool { return got.count() == 24 })
	if d := describeConsumers(t, newProducer(t, nodes[:1]), "g"); d.State != "Stable" || len(d.Members) != 1 {
		t.Errorf("the group is %+v", d)
	}
}
