package wiring

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

func TestGroups_showTopicsAndMembersOnlyToTheirUsers(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, withUsers(writeSecret(t, "s")))
		n := nodes[0]
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		allow := func(user, operation, kind, name string) wire.Rule {
			return wire.Rule{User: user, Access: wire.Allow, Operation: operation, Kind: kind, Name: name}
		}
		for _, user := range []string{"root", "app", "monitor", "guest", "writer"} {
			must(addUser(t, n, user, "secret"))
		}
		must(n.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Add: []wire.Rule{
			allow("app", "read", "topic", "t"),
			allow("monitor", "describe", "topic", "*"), allow("monitor", "describe", "group", "*"),
			allow("guest", "read", "topic", "other"),
			allow("writer", "read", "topic", "other"), allow("writer", "write", "topic", "t"),
		}}))
		kafkaAs := func(user string) *kgo.Client {
			return kafkaClient(t, nodes, kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha256Mechanism()))
		}
		adminAs := func(user string) client.Admin {
			return native(t, client.Config{Nodes: []string{n.Addrs().Native}, User: user, Password: "secret"}).Admin()
		}

		offsets := map[record.TopicPartition]record.Offset{{Topic: "t"}: 0}
		must(adminAs("app").CommitGroup(within(t), "committed", offsets))
		subscription := (&kmsg.ConsumerMemberMetadata{Topics: []string{"t"}}).AppendTo(nil)
		for _, group := range []string{"committed", "new"} {
			app := kafkaAs("app")
			join := kmsg.JoinGroupRequest{
				Group: group, SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000, ProtocolType: "consumer",
				InstanceID: new("one"),
				Protocols:  []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
			}
			joined, err := join.RequestWith(within(t), app)
			must(err)
			must(kerr.ErrorForCode(joined.ErrorCode))
		}

		for user, want := range map[string]int{"root": 1, "app": 1, "monitor": 1, "guest": 0, "writer": 0} {
			kafka, admin := kafkaAs(user), adminAs(user)
			for _, group := range []string{"committed", "new"} {
				described, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(within(t), kafka)
				must(err)
				got := described.Groups[0]
				refused := errors.Is(kerr.ErrorForCode(got.ErrorCode), kerr.GroupAuthorizationFailed)
				if len(got.Members) != want || refused != (want == 0 && group == "committed") {
					t.Errorf("Kafka's port tells %s of group %s: %+v", user, group, got)
				}
				d, err := admin.Group(within(t), group)
				must(err)
				showsTooMuch := want == 0 && (d.Leader != "" || len(d.Offsets) > 0)
				if len(d.Members) != want || showsTooMuch {
					t.Errorf("the native port tells %s of group %s: %+v", user, group, d)
				}
			}
			fetched, err := (&kmsg.OffsetFetchRequest{Group: "committed"}).RequestWith(within(t), kafka)
			must(err)
			if len(fetched.Topics) != want {
				t.Errorf("%s fetches the offsets %+v", user, fetched.Topics)
			}
		}
	})
}
