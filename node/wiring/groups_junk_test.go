package wiring

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/client"
	"edged/internal/rights"
	"edged/node/health/lag"
	"edged/node/health/sitereport"
	"edged/record"
	"edged/transport/wire"
)

// abandonGroups leaves groups whose names sort before all others, each with a commit on a topic.
func abandonGroups(t *testing.T, admin client.Admin, count int, topic string) {
	t.Helper()
	for i := range count {
		commitAtStart(t, admin, fmt.Sprint("abandoned-", i), topic)
	}
}

func commitAtStart(t *testing.T, admin client.Admin, group, topic string) {
	t.Helper()
	noErrors(t, admin.CommitGroup(within(t), group, map[record.TopicPartition]record.Offset{{Topic: topic}: 0}))
}

// joinSilently gives a group a member that sends no heartbeat.
func joinSilently(t *testing.T, nodes []*testNode, group string) {
	t.Helper()
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group = group
	req.SessionTimeoutMillis = 60_000
	req.RebalanceTimeoutMillis = 60_000
	req.ProtocolType = "connect"
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "plain"}}
	cl := kafkaClient(t, nodes)
	await(t, "a member of "+group, func() bool {
		resp, err := req.RequestWith(within(t), cl)
		noErrors(t, err)
		req.MemberID = resp.MemberID
		return resp.ErrorCode == 0
	})
}

// wantGroups checks the list of groups in an answer of the page.
func wantGroups(t *testing.T, what, body string, shown int, omitted int32, names ...string) {
	t.Helper()
	var list struct {
		Groups  []sitereport.Group `json:"groups"`
		Omitted int32              `json:"groups_omitted"`
	}
	noErrors(t, json.Unmarshal([]byte(body), &list))
	if len(list.Groups) != shown || list.Omitted != omitted {
		t.Errorf("%s has %d groups and omits %d, want %d and %d", what, len(list.Groups), list.Omitted, shown, omitted)
	}
	for _, name := range names {
		if !slices.ContainsFunc(list.Groups, func(g sitereport.Group) bool { return g.Name == name }) {
			t.Errorf("%s lacks the group %q", what, name)
		}
	}
}

func TestGroups_abandonedOnesHideNeitherARunningNorACrashedOne(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		admin := upstreamAdmin(t, nodes[0])
		commitAtStart(t, admin, "running", "t")
		abandonGroups(t, admin, 70, "t")
		time.Sleep(time.Second)
		commitAtStart(t, admin, "crashed\xff", "t")
		joinSilently(t, nodes, "running")

		for _, n := range nodes {
			_, _, body := ask(t, n, "GET", "/api/cluster", "")
			wantGroups(t, "the page", body, 20, 52, "running", "crashed\ufffd")

			// The metrics keep the first lags that they are offered.
			var offered []string
			metricsDeps{n.Node}.Lags(func(group, _ string) bool {
				offered = append(offered, group)
				return false
			})
			isAbandoned := func(group string) bool { return strings.HasPrefix(group, "abandoned") }
			living := slices.DeleteFunc(slices.Clone(offered), isAbandoned)
			if !slices.Equal(offered[:len(living)], living) {
				t.Errorf("the metrics are offered %q", offered)
			}
		}
		top, err := sitereport.Look(within(t), admin)
		noErrors(t, err)
		body, err := json.Marshal(top)
		noErrors(t, err)
		wantGroups(t, "top", string(body), 20, 52, "running", "crashed\ufffd")
	})
}

func TestGroups_areCutAndCountedAfterTheRightsAndTheTopic(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		admin := n.native("ann").Admin()
		commitAtStart(t, admin, "mine", "readings")
		commitAtStart(t, admin, "rain", "weather")
		time.Sleep(time.Second)
		abandonGroups(t, admin, lag.MaxRanked+1, "readings")
		n.user("bob", "allow describe cluster *", "allow read topic readings")
		hide := wire.Rule{User: "bob", Access: "deny", Operation: "describe", Kind: "group", Name: "aban", Prefix: true}
		n.must(n.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Add: []wire.Rule{hide}}))
		n.must(n.rule("bob", "deny describe group rain"))
		get := func(user, path string) string {
			_, _, body := n.get(user+":secret", path)
			return body
		}

		wantGroups(t, "the page of an admin", get("ann", "/api/cluster"), 20, lag.MaxRanked+3-20)
		wantGroups(t, "the crowded topic", get("ann", "/api/topics/readings"), lag.MaxRanked, 2)
		wantGroups(t, "the other topic", get("ann", "/api/topics/weather"), 1, 0, "rain")
		wantGroups(t, "the page of a user", get("bob", "/api/cluster"), 1, 0, "mine")
		wantGroups(t, "the topic for a user", get("bob", "/api/topics/readings"), 1, 0, "mine")

		bob := n.native("bob").Admin()
		top, err := sitereport.Look(within(t), bob)
		if err != nil || len(top.Groups) != 1 || top.GroupsOmitted != 0 {
			t.Errorf("top of a user: %+v, %v", top, err)
		}
		asAnn := lag.Query{Limit: 1, For: &rights.Who{Name: "ann", By: rights.Certificate}}
		if _, err := lag.RankAt(within(t), bob, "", asAnn); !errors.Is(err, record.ErrForbidden) {
			t.Errorf("a user asks for an admin: %v", err)
		}
		if _, err := lag.RankAt(within(t), bob, "", lag.Query{Limit: -1}); !errors.Is(err, record.ErrInvalidRequest) {
			t.Errorf("a negative limit: %v", err)
		}
	})
}

func TestLosses_sayOfAGroupAtAnyCoordinatorThatItMayBeAbandoned(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		admin := upstreamAdmin(t, nodes[0])
		const groups = 7
		abandonGroups(t, admin, groups, "t")
		produce(t, newProducer(t, nodes), 0, 12)
		time.Sleep(2 * time.Minute)
		id, _ := nodes[0].view.Leader(nodes[0].view.Picture().Topic("t").Partitions[0].Group)
		leader := nodeByID(nodes, id)
		deleteBefore(t, leader, "t", 1)

		advises := func(group string) bool {
			const advice = "no members, and no commit for 2 minutes; if it is abandoned, run: edgectl group delete "
			return hasProblem(leader, advice+group)
		}
		for i := range groups {
			await(t, "the advice", func() bool { return advises(fmt.Sprint("abandoned-", i)) })
		}
		joinSilently(t, nodes, "abandoned-0")
		await(t, "the end of the advice", func() bool { return !advises("abandoned-0") })
		if !advises("abandoned-1") || !hasProblem(leader, `consumer group "abandoned-0" lost`) {
			t.Error("the member has ended more than the advice about its group")
		}
	})
}
