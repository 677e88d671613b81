package wiring

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"edged/client"
	"edged/internal/coordinator/consumergroup"
	"edged/internal/rights"
	"edged/node/metadata"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// ruled is a node with the admin ann and the topics readings and weather, of one record each. All passwords are "secret".
type ruled struct {
	*testNode
	t *testing.T
}

func (n ruled) write(topic string) {
	n.t.Helper()
	_, err := n.native("ann").NewProducer(client.ProducerConfig{}).ProduceSync(within(n.t), client.Record{Topic: topic, Value: []byte("v")})
	n.must(err)
}

// rule adds "ACCESS OPERATION KIND NAME".
func (n ruled) rule(user, text string) error {
	f := strings.Fields(text)
	return n.Broker().ChangeRules(within(n.t), wire.ChangeRulesRequest{Add: []wire.Rule{{User: user, Access: f[0], Operation: f[1], Kind: f[2], Name: f[3]}}})
}

func (n ruled) kafka(user string, opts ...kgo.Opt) *kgo.Client {
	return kafkaClient(n.t, []*testNode{n.testNode}, append(opts, kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha256Mechanism()))...)
}

func (n ruled) member(user, topic string) *kgo.Client {
	return n.kafka(user, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(100*time.Millisecond))
}

func refusedWith(t *testing.T, what string, err error, hint string) {
	t.Helper()
	if !errors.Is(err, record.ErrForbidden) || !strings.Contains(err.Error(), hint) {
		t.Errorf("%s: %v; want a refusal that names %q", what, err, hint)
	}
}

func TestRules_starLeavesOutTheClustersOwn(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		n.user("etl", "allow all topic *", "allow all group *")
		_, err := n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: mqtt.StateTopic, Partitions: 1, Configs: map[string]string{metadata.RetentionMs: "-1"}})
		n.must(err)
		look := func(user, topic string) error {
			_, err := n.native(user).Offsets(within(t), topic, 0, wire.AtStart)
			return err
		}
		refusedWith(t, mqtt.StateTopic, look("etl", mqtt.StateTopic), "acl allow etl read "+mqtt.StateTopic)
		for _, topic := range []string{mqtt.StateTopic, metadata.GroupsTopic} {
			for _, op := range []rights.Operation{rights.Read, rights.Write, rights.Delete, rights.Alter} {
				refusedWith(t, topic, n.ports.auth.OnTopic(rights.Who{Name: "etl", By: rights.Password}, op, topic), "acl allow etl read "+topic)
			}
		}
		err = n.native("etl").Admin().CommitGroup(within(t), consumergroup.UpstreamGroup, map[record.TopicPartition]record.Offset{{Topic: "readings"}: 1})
		refusedWith(t, "the offsets of what goes upstream", err, "acl allow etl admin group:"+consumergroup.UpstreamGroup)
		if err := n.kafka("etl").ProduceSync(within(t), &kgo.Record{Topic: mqtt.StateTopic}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("a Kafka producer: %v", err)
		}
		n.must(look("ann", mqtt.StateTopic))
		n.must(n.rule("etl", "allow read topic "+mqtt.StateTopic))
		n.must(look("etl", mqtt.StateTopic))
	})
}

func TestRules_thatCannotWorkAreRefusedButCanBeRemoved(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		for user, text := range map[string]string{"plc": "allow write mqtt $kafka/cmd/plc", "ann": "deny read topic readings"} {
			if err := n.rule(user, text); !errors.Is(err, record.ErrInvalidRequest) {
				t.Errorf("%s %s: %v", user, text, err)
			}
		}
		old := rights.Rule{User: "plc", Operation: rights.Write, Kind: rights.Message, Name: "$kafka/cmd/plc"}
		n.must(errorOf(n.proposer.Propose(within(t), &metadata.ChangeRules{Add: []rights.Rule{old}})))
		n.must(n.view.Await(within(t), func(p *metadata.Picture) bool { return len(p.Policy().Rules) > 0 }))
		all, err := n.Broker().Users(within(t))
		n.must(err)
		n.must(n.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Remove: all.Rules}))
		if left := n.view.Picture().Policy().Rules; len(all.Rules) != 1 || len(left) != 0 {
			t.Errorf("of %+v are left %+v", all.Rules, left)
		}
	})
}

func TestRules_upstreamNeedsARightOnTheCluster(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		n.user("intern", "allow all topic *")
		ctx, admin, adm := within(t), n.native("intern").Admin(), kadm.NewClient(n.kafka("intern"))
		n.must(n.native("ann").Admin().AlterTopic(ctx, wire.AlterTopicRequest{Name: "weather", Set: map[string]string{metadata.UpstreamKey: "site.weather"}}))
		alter := func(replace bool, topic string, configs ...kadm.AlterConfig) error {
			call := adm.AlterTopicConfigs
			if replace {
				call = adm.AlterTopicConfigsState
			}
			got, err := call(ctx, configs, topic)
			n.must(err)
			return got[0].Err
		}
		for _, name := range []string{metadata.UpstreamKey, metadata.UpstreamFrom} {
			set, config := map[string]string{name: "payroll"}, kadm.AlterConfig{Name: name, Value: new("payroll")}
			_, err := admin.CreateTopic(ctx, wire.CreateTopicRequest{Name: "new", Partitions: 1, Configs: set})
			refusedWith(t, "create", err, "admin cluster:")
			refusedWith(t, "alter", admin.AlterTopic(ctx, wire.AlterTopicRequest{Name: "readings", Set: set}), "admin cluster:")
			_, err = adm.CreateTopic(ctx, 1, 1, map[string]*string{name: config.Value}, "new")
			for i, err := range []error{err, alter(false, "readings", config), alter(true, "readings", config), alter(true, "weather")} {
				if !errors.Is(err, kerr.TopicAuthorizationFailed) {
					t.Errorf("Kafka's request %d with %s: %v", i, name, err)
				}
			}
		}
		n.must(alter(true, "weather", kadm.AlterConfig{Name: metadata.UpstreamKey, Value: new("site.weather")}, kadm.AlterConfig{Name: metadata.RetentionMs, Value: new("86400000")}))
		n.must(n.rule("intern", "allow alter-configs cluster "+rights.ClusterName))
		n.must(alter(false, "readings", kadm.AlterConfig{Name: metadata.UpstreamKey, Value: new("site.readings")}))
	})
}

func TestRules_aStrangerInAGroupDoesNotStallIt(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	n := startRuled(t, nil)
	n.user("app", "allow read topic readings")
	n.user("guest", "allow read topic weather")
	n.must(n.member("guest", "weather").PollFetches(within(t)).Err0()) // the guest leads the group, and cannot see readings
	app := n.member("app", "readings")
	n.must(app.PollFetches(within(t)).Err0())
	n.must(app.CommitUncommittedOffsets(within(t)))
}

func TestRules_nobodyDisturbsAForeignGroup(t *testing.T) {
	t.Parallel()
	n := startRuled(t, nil)
	n.user("app", "allow read topic readings")
	n.user("guest", "allow read topic weather", "allow all group *")
	ctx, app, guest := within(t), n.member("app", "readings"), n.kafka("guest")
	n.must(app.PollFetches(ctx).Err0())
	n.must(app.CommitUncommittedOffsets(ctx))
	member, generation := app.GroupMetadata()
	join := func(group, topic string) int16 {
		subscription := kmsg.ConsumerMemberMetadata{Topics: []string{topic}}
		resp, err := (&kmsg.JoinGroupRequest{Group: group, SessionTimeoutMillis: 10_000, ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "cooperative-sticky", Metadata: subscription.AppendTo(nil)}}}).RequestWith(ctx, guest)
		n.must(err)
		return resp.ErrorCode
	}
	commit := func(member string, generation int32) int16 {
		resp, err := (&kmsg.OffsetCommitRequest{Group: "billing", MemberID: member, Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "weather", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}}).RequestWith(ctx, guest)
		n.must(err)
		return resp.Topics[0].Partitions[0].ErrorCode
	}
	beat, err := (&kmsg.HeartbeatRequest{Group: "billing", MemberID: member, Generation: generation}).RequestWith(ctx, guest)
	n.must(err)
	synced, err := (&kmsg.SyncGroupRequest{Group: "billing", MemberID: member, Generation: generation,
		ProtocolType: new("consumer"), Protocol: new("cooperative-sticky")}).RequestWith(ctx, guest)
	n.must(err)
	left, err := (&kmsg.LeaveGroupRequest{Group: "billing", Members: []kmsg.LeaveGroupRequestMember{{MemberID: member}}}).RequestWith(ctx, guest)
	n.must(err)
	codes := map[string]int16{
		"join": join("billing", "weather"), "join a new group for a foreign topic": join("new", "readings"),
		"heartbeat": beat.ErrorCode, "sync": synced.ErrorCode, "leave": left.ErrorCode, "commit as the member": commit(member, generation),
	}
	app.Close()
	deleted, err := (&kmsg.DeleteGroupsRequest{Groups: []string{"billing"}}).RequestWith(ctx, guest)
	n.must(err)
	codes["delete"], codes["commit"] = deleted.Groups[0].ErrorCode, commit("", -1)
	for what, code := range codes {
		if code != kerr.GroupAuthorizationFailed.Code {
			t.Errorf("%s: %v", what, kerr.ErrorForCode(code))
		}
	}

	admin, offsets := n.native("guest").Admin(), map[record.TopicPartition]record.Offset{{Topic: "weather"}: 1}
	refusedWith(t, "a native commit", admin.CommitGroup(ctx, "billing", offsets), "acl allow guest read group:billing")
	refusedWith(t, "a native delete", admin.DeleteGroup(ctx, "billing"), "acl allow guest admin group:billing")
	_, header, _ := n.get("guest:secret", "/topics/weather/records")
	for group, want := range map[string]int{"billing": http.StatusForbidden, "own": http.StatusOK} {
		if status, _, body := n.get("guest:secret", "/topics/weather/records?group="+group+"&ack="+header.Get("Cursor")); status != want {
			t.Errorf("a commit to %s by HTTP: %d %s", group, status, body)
		}
	}
	n.must(n.rule("guest", "allow read group billing"))
	n.must(admin.CommitGroup(ctx, "billing", offsets))
}

func TestRules_aWaitingFetchGetsNothingAfterADeny(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		n.user("app", "allow read topic readings")
		ctx, viaNative := within(t), n.native("app")
		viaKafka := n.kafka("app", kgo.FetchMaxWait(15*time.Second), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"readings": {0: kgo.NewOffset().At(1)}}))
		var wg sync.WaitGroup
		wg.Go(func() {
			if resp, err := viaNative.Fetch(ctx, record.TopicPartition{Topic: "readings"}, 1, 1000, 15*time.Second); len(resp.Batches) > 0 {
				t.Errorf("the native fetch got records, and %v", err)
			}
		})
		await(t, "both fetches", func() bool {
			return n.ports.wire.Metrics().Requests["fetch"] > 0 && n.ports.kafkaServer.Metrics().Requests["Fetch"] > 0
		})
		n.must(n.rule("app", "deny read topic readings"))
		n.must(n.rule("app", "allow describe topic readings"))
		n.write("readings")
		if got := viaKafka.PollFetches(ctx); !errors.Is(got.Err0(), kerr.TopicAuthorizationFailed) {
			t.Errorf("Kafka's fetch got %d records, and %v", got.NumRecords(), got.Err0())
		}
		wg.Wait()
	})
}

func TestUsers_aPasswordChangedByKafkaHoldsEverywhere(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		for user, m := range map[string]kadm.ScramMechanism{"plc1": kadm.ScramSha256, "plc2": kadm.ScramSha512} {
			n.user(user)
			got, err := kadm.NewClient(n.kafka("ann")).AlterUserSCRAMs(within(t), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: m, Iterations: 4096, Password: "new"}})
			n.must(errors.Join(err, got.Error()))
			_, err = native(t, client.Config{Nodes: []string{n.Addrs().Native}, User: user, Password: "new"}).Metadata(within(t), nil)
			if status, _, _ := n.get(user+":new", "/topics"); err != nil || status != http.StatusOK {
				t.Errorf("the new password of %s: %v, %d", user, err, status)
			}
			if keys := n.view.Picture().Policy().User(user).Keys; len(keys) != 1 {
				t.Errorf("%s has %d keys", user, len(keys))
			}
		}
		if status, _, _ := n.get("plc2:secret", "/topics"); status != http.StatusUnauthorized {
			t.Errorf("the old password: %d", status)
		}
		// The connection that changes its own password gets its answer.
		n.must(n.native("ann").Admin().PutUser(within(t), wire.PutUserRequest{Name: "ann", Admin: wire.AdminAsItIs}, "new"))
	})
}

// watchedConn reports when the node has closed it.
type watchedConn struct {
	net.Conn
	closed func()
}

func (c watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, net.ErrClosed) {
		c.closed()
	}
	return n, err
}

func TestUsers_removalEndsConnections(t *testing.T) {
	t.Parallel()
	nodeFiles, clientFiles := fleetKeys(t)
	n := startRuled(t, func(c *Config, _ *Options) {
		c.TLSCert, c.TLSKey, c.TLSCA = nodeFiles.Cert, nodeFiles.Key, nodeFiles.CA
	})
	n.must(n.rule("*", "allow all topic readings"))
	ended := map[string]context.Context{}
	dialer := func(name string, user string) func(context.Context, string) (net.Conn, error) {
		done, closed := context.WithCancel(context.Background())
		ended[name+" of "+user] = done
		return func(ctx context.Context, addr string) (nc net.Conn, err error) {
			if user == "client" {
				nc, err = (&tls.Dialer{Config: plainTLS(t, clientFiles)}).DialContext(ctx, "tcp", addr)
			} else {
				nc, err = new(net.Dialer).DialContext(ctx, "tcp", addr)
			}
			return watchedConn{nc, closed}, err
		}
	}
	for _, user := range []string{"client", "bob", "stays"} { // client has a certificate
		n.user(user)
		cfg, login := client.Config{Nodes: []string{n.Addrs().Native}, Dial: dialer("native", user)}, ""
		dial := dialer("Kafka", user)
		opts := []kgo.Opt{kgo.ConsumeTopics("readings"), kgo.FetchMaxWait(time.Minute), kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) })}
		if user != "client" {
			cfg.User, cfg.Password, login = user, "secret", "Authorization: Bearer "+user+":secret\r\n"
			opts = append(opts, kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha512Mechanism()))
		}
		_, err := native(t, cfg).Metadata(within(t), nil)
		n.must(err)
		n.must(kafkaClient(t, []*testNode{n.testNode}, opts...).PollFetches(within(t)).Err0())
		for name, head := range map[string]string{
			"a stream":  "GET /topics/readings/records?format=sse HTTP/1.1\r\n",
			"an upload": "POST /topics/readings HTTP/1.1\r\nContent-Length: 9\r\nExpect: 100-continue\r\n",
		} {
			nc, err := dialer(name, user)(within(t), n.Addrs().HTTP)
			n.must(err)
			t.Cleanup(func() { _ = nc.Close() })
			_, err = io.WriteString(nc, head+"Host: localhost\r\n"+login+"\r\n")
			n.must(err)
			if line, err := bufio.NewReader(nc).ReadString('\n'); err != nil || !strings.Contains(line, "00 ") || strings.Contains(line, "400") {
				t.Fatalf("%s: %q, %v", name, line, err)
			}
			go func() { _, _ = io.Copy(io.Discard, nc) }() // it reads for the close
		}
	}
	for _, user := range []string{"client", "bob"} {
		n.must(n.Broker().RemoveUser(within(t), wire.RemoveUserRequest{Name: user}))
	}
	for name, done := range ended {
		if !strings.HasSuffix(name, "stays") {
			await(t, "the end of "+name, func() bool { return done.Err() != nil })
		}
	}
	for name, done := range ended {
		if strings.HasSuffix(name, "stays") && done.Err() != nil {
			t.Errorf("%s has ended", name)
		}
	}
}

func TestUsers_tenThousandFit(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "adds 10,000 users")
	t.Parallel()
	const count, parallel = 10_000, 50
	secret := withUsers(writeSecret(t, "s"))
	n := startRuled(t, secret)
	keys, rules := userKeys(t, "secret"), make([]wire.Rule, count)
	var wg sync.WaitGroup
	for first := range parallel {
		wg.Go(func() {
			for i := first; i < count; i += parallel {
				name := fmt.Sprintf("device-%032d", i)
				rules[i] = wire.Rule{User: name, Access: wire.Allow, Operation: "write", Kind: "mqtt", Name: "plant/hall/" + name + "/#"}
				if err := n.Broker().PutUser(t.Context(), wire.PutUserRequest{Name: name, New: true, Keys: keys}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	n.must(n.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Add: rules}))
	all, err := n.native("ann").Admin().Users(within(t))
	if err != nil || len(all.Users) != count+1 || !slices.Equal(all.Rules, rules) {
		t.Fatalf("%d users and %d rules are listed: %v", len(all.Users), len(all.Rules), err)
	}
	joined := startNodeWith(t, t.TempDir(), secret, 0, n.Addrs().Gossip) // the log is trimmed by now, so it gets a snapshot
	await(t, "the users on a new node", func() bool {
		p := joined.view.Picture().Policy()
		return len(p.Users) == count+1 && len(p.Rules) == count
	})
}
