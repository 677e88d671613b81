package kafka

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type (
	beat     = kmsg.ConsumerGroupHeartbeatRequest
	beatResp = kmsg.ConsumerGroupHeartbeatResponse
)

// assignAtOnce makes Kafka compute an assignment within the heartbeat that needs it, so that its answers can be repeated.
var assignAtOnce = []string{"group.consumer.assignment.interval.ms=0", "group.consumer.assignor.offload.enable=false"}

func init() {
	of(68, "two members", twoConsumers)
	of(68, "refusals", refusedHeartbeats)
	of(68, "static member", staticConsumer)
	of(68, "offsets", consumerOffsets)
	within(68, 1, 1, "pattern", consumerPattern)
	of(69, "plain", describeConsumers)
	accept(`^ConsumerGroupHeartbeat, .*HeartbeatIntervalMillis is 5000 in Kafka, (3000|200) in edged`,
		"heartbeats come every 3 s, and faster while partitions move")
	accept(`^ConsumerGroupHeartbeat, refusals, unknown group: .* is GROUP_ID_NOT_FOUND in Kafka, UNKNOWN_MEMBER_ID in edged`,
		"a member whose group is gone joins again; Kafka's code would end it")
	accept(`^ConsumerGroupHeartbeat, two members, a has lost that answer: Assignment`,
		"a member that has lost an answer gets its assignment again")
	accept(`^ConsumerGroupHeartbeat, static member, described: .*State is "Reconciling" in Kafka, "Stable" in edged`,
		"a group is stable while a static member is away: no partition moves")
	accept(`^ConsumerGroupDescribe, plain, empty: .*(AssignmentEpoch|AssignorName) is`,
		"an empty group has no assignment to compute, and shows its last assignor")
	accept(`^ConsumerGroupDescribe, plain, no name: .* is INVALID_GROUP_ID in Kafka, GROUP_ID_NOT_FOUND in edged`,
		"no group has the empty name")
}

// consumer is a member with the consumer protocol, as its last answer left it.
type consumer struct {
	c         *conversation
	group, id string
	epoch     int32
	owned     []kmsg.ConsumerGroupHeartbeatRequestTopic
}

func (c *conversation) consumer(group, id string) *consumer {
	c.said[id] = id
	if c.server.name == "Kafka" {
		c.epochsFrom = 1 // its first member gets the epoch 2
	}
	return &consumer{c: c, group: group, id: id}
}

// idle is a heartbeat that changes nothing.
func (m *consumer) idle() *beat {
	return &beat{Group: m.group, MemberID: m.id, MemberEpoch: m.epoch, RebalanceTimeoutMillis: -1}
}

// confirm is a heartbeat with the partitions of the last assignment.
func (m *consumer) confirm() *beat {
	req := m.idle()
	req.Topics = append([]kmsg.ConsumerGroupHeartbeatRequestTopic{}, m.owned...)
	return req
}

// join asks for the assignor range, which leaves the servers no choice.
func (m *consumer) join(topics ...string) *beat {
	m.epoch, m.owned = 0, nil
	req := m.confirm()
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.ServerAssignor = 30000, topics, kmsg.StringPtr("range")
	return req
}

// send compares the answer to a heartbeat, unless label is empty, and follows it.
func (m *consumer) send(label string, req *beat) {
	var resp *beatResp
	if version := min(m.c.version, 1); label == "" {
		resp = m.c.ask(req, version).(*beatResp)
	} else {
		resp = m.c.compareIn(label, req, version).(*beatResp)
	}
	if resp.ErrorCode != 0 {
		return
	}
	if m.epoch = resp.MemberEpoch; resp.Assignment != nil {
		m.owned = nil
		for _, t := range resp.Assignment.Topics {
			m.owned = append(m.owned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
}

func with(req *beat, change func(*beat)) *beat {
	change(req)
	return req
}

func inEpoch(epoch int32) func(*beat) { return func(r *beat) { r.MemberEpoch = epoch } }

func twoConsumers(c *conversation) {
	topic, group := c.makeTopic("", 4), c.group("")
	a, b := c.consumer(group, "a"), c.consumer(group, "b")
	a.send("a joins", a.join(topic))
	a.send("a confirms", a.confirm())
	a.send("a is idle", a.idle())
	b.send("b joins", b.join(topic))
	a.send("a has to give up", a.idle())
	b.send("b waits", b.confirm())
	old := a.epoch
	a.send("a gives up", a.confirm())
	a.send("a has lost that answer", with(a.confirm(), inEpoch(old)))
	b.send("b gets them", b.idle())
	b.send("b confirms", b.confirm())
	a.send("an epoch to come", with(a.confirm(), inEpoch(99)))
	b.send("b leaves", with(b.idle(), inEpoch(-1)))
	b.send("b leaves again", with(b.idle(), inEpoch(-1)))
	a.send("a gets all", a.idle())
	a.send("a wants no topic", with(a.confirm(), func(r *beat) { r.SubscribedTopicNames = []string{} }))
	a.send("a gives up all", a.confirm())
	a.send("a joins again", a.join(topic, topic+".none"))
}

func refusedHeartbeats(c *conversation) {
	topic, group := c.makeTopic("", 1), c.group("")
	m := c.consumer(group, "a")
	m.send("unknown group", with(m.idle(), inEpoch(1)))
	for _, bad := range []struct {
		label  string
		change func(*beat)
	}{
		{"no group", func(r *beat) { r.Group = "" }},
		{"no timeout", func(r *beat) { r.RebalanceTimeoutMillis = -1 }},
		{"no topics", func(r *beat) { r.SubscribedTopicNames = nil }},
		{"no list of partitions", func(r *beat) { r.Topics = nil }},
		{"owns a partition", func(r *beat) {
			r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: c.ids[topic], Partitions: []int32{0}}}
		}},
		{"unknown assignor", func(r *beat) { r.ServerAssignor = kmsg.StringPtr("sticky") }},
		{"empty instance", func(r *beat) { r.InstanceID = kmsg.StringPtr("") }},
		{"epoch -3", inEpoch(-3)},
	} {
		m.send(bad.label, with(m.join(topic), bad.change))
	}
	m.send("no member id", with(m.join(topic), func(r *beat) { r.Group, r.MemberID = group+".other", "" }))
	m.send("", m.join(topic))
	m.send("unknown member", with(m.idle(), func(r *beat) { r.MemberID = "b" }))
}

func staticConsumer(c *conversation) {
	topic, group := c.makeTopic("", 2), c.group("")
	static := func(r *beat) { r.InstanceID = kmsg.StringPtr("i") }
	a, b := c.consumer(group, "a"), c.consumer(group, "b")
	a.send("joins", with(a.join(topic), static))
	b.send("its twin joins", with(b.join(topic), static))
	b.send("its twin beats", with(with(b.idle(), static), inEpoch(a.epoch)))
	epoch := a.epoch
	a.send("goes away", with(with(a.idle(), static), inEpoch(-2)))
	c.compareIn("described", &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}}, c.version)
	b.send("returns", with(b.join(topic), static))
	a.send("the old one beats", with(with(a.idle(), static), inEpoch(epoch)))
	b.send("leaves", with(with(b.idle(), static), inEpoch(-1)))
}

func consumerOffsets(c *conversation) {
	topic, group := c.makeTopic("", 1), c.group("")
	m := c.consumer(group, "a")
	m.send("", m.join(topic))
	commit := func(label, member string, epoch int32, version int16) {
		c.compareIn(label, commitOf(group, member, epoch, topic, 0, 5, nil), version)
	}
	fetch := func(label, member string, epoch int32) {
		req := offsetsOf(9, group, topic, 0)
		req.Groups[0].MemberID, req.Groups[0].MemberEpoch = &member, epoch
		c.compareIn(label, req, 9)
	}
	commit("commit", "a", m.epoch, 9)
	commit("commit in version 8", "a", m.epoch, 8)
	commit("commit in an epoch to come", "a", m.epoch+1, 9)
	commit("commit of a stranger", "b", m.epoch, 9)
	commit("commit of an operator", "", -1, 9)
	fetch("fetch", "a", m.epoch)
	fetch("fetch in another epoch", "a", m.epoch+1)
	fetch("fetch of a stranger", "b", m.epoch)
	old := m.epoch
	m.send("", with(m.confirm(), func(r *beat) { r.SubscribedTopicNames = []string{topic, topic + ".none"} }))
	commit("commit in the epoch before", "a", old, 9)
	remove := &kmsg.DeleteGroupsRequest{Groups: []string{group}}
	c.compareIn("deleted with a member", remove, 2)
	m.send("", with(m.idle(), inEpoch(-1)))
	c.member(group)
	c.compareIn("offsets after a classic join", offsetsOf(8, group, topic, 0), 8)
}

func consumerPattern(c *conversation) {
	c.makeTopic(".not", 1)
	topic, m := c.makeTopic("", 2), c.consumer(c.group(""), "a")
	pattern := func(p string) func(*beat) { return func(r *beat) { r.SubscribedTopicRegex = &p } }
	m.send("invalid", with(m.join(), pattern("(")))
	m.send("", with(m.join(), pattern(topic)))
	for limit := time.Now().Add(answerTimeout); len(m.owned) == 0 && time.Now().Before(limit); time.Sleep(20 * time.Millisecond) {
		m.send("", m.confirm()) // Kafka matches patterns in the background
	}
	c.note("whole names match", map[string]string{
		"topics": fmt.Sprint(len(m.owned)), "the topic": fmt.Sprint(len(m.owned) > 0 && m.owned[0].TopicID == c.ids[topic]),
	})
}

func describeConsumers(c *conversation) {
	topic, group, classic := c.makeTopic("", 2), c.group(""), c.group(".classic")
	describe := func(label string, groups ...string) {
		c.compare(label, &kmsg.ConsumerGroupDescribeRequest{Groups: groups, IncludeAuthorizedOperations: label == "stable"})
	}
	c.member(classic)
	describe("classic and unknown", classic, group)
	describe("no name", "")
	a, b := c.consumer(group, "a"), c.consumer(group, "b")
	a.send("", with(a.join(topic), func(r *beat) { r.RackID = kmsg.StringPtr("hall") }))
	describe("stable", group)
	c.compareIn("as a classic group", &kmsg.DescribeGroupsRequest{Groups: []string{group}}, 5)
	b.send("", b.join(topic))
	a.send("", a.confirm())
	describe("reconciling", group)
	b.send("", with(b.idle(), inEpoch(-1)))
	describe("assigning", group)
	a.send("", with(a.idle(), inEpoch(-1)))
	describe("empty", group)
}
