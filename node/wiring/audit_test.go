package wiring

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"edged/client"
	"edged/internal/audit"
	"edged/internal/fairshare"
	"edged/internal/rights"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// auditedNode has the admin ann, the user bob without rights, and the topic t. The passwords are "hunter2".
func auditedNode(t *testing.T) *testNode {
	t.Helper()
	n := startNodeWith(t, t.TempDir(), func(c *Config, _ *Options) { c.KafkaAutoCreate, c.MQTTAddr = 1, "127.0.0.1:0" }, 0)
	await(t, "ready", func() bool { return n.unready() == nil })
	_, err := n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "t", Partitions: 1})
	noErrors(t, err, addUser(t, n, "ann", "hunter2"), addUser(t, n, "bob", "hunter2"))
	return n
}

func nativeAs(t *testing.T, n *testNode, user, password string) client.Admin {
	return native(t, client.Config{Nodes: []string{n.Addrs().Native}, User: user, Password: password}).Admin()
}

func kafkaAs(t *testing.T, n *testNode, user, password string, opts ...kgo.Opt) *kgo.Client {
	return kafkaClient(t, []*testNode{n}, append(opts, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))...)
}

// publishAs connects by MQTT 3.1.1, publishes to door/open, and waits until the node has answered both or closed.
func publishAs(t *testing.T, n *testNode, user, password string) {
	t.Helper()
	nc, err := dialAt(n.mqttAddr())
	noErrors(t, err)
	defer func() { _ = nc.Close() }()
	body := []byte("\x00\x04MQTT\x04\xc2\x00\x00")
	for _, text := range []string{"c", user, password} {
		body = append(append(body, 0, byte(len(text))), text...)
	}
	publish := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "door/open", QoS: 1, ID: 1}
	noErrors(t, nc.SetDeadline(time.Now().Add(20*time.Second)),
		errorOf(nc.Write(publish.Append(append([]byte{0x10, byte(len(body))}, body...), mqtt.V3))))
	_, _ = io.ReadFull(nc, make([]byte, 8)) // a refusal may close the connection
}

func TestAudit_recordsChangesWithUserAndAddress(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, ctx := auditedNode(t), within(t)
		a, producer := nativeAs(t, n, "ann", "hunter2"), kafkaAs(t, n, "ann", "hunter2", kgo.AllowAutoTopicCreation())
		k := kadm.NewClient(producer)
		rule := wire.Rule{User: "bob", Access: wire.Allow, Operation: "read", Kind: "topic", Name: "t"}
		noErrors(t,
			errorOf(a.CreateTopic(ctx, wire.CreateTopicRequest{Name: "n", Configs: map[string]string{"retention.ms": "60000"}})),
			a.AlterTopic(ctx, wire.AlterTopicRequest{Name: "n", Partitions: 9}),
			a.DeleteTopic(ctx, "n"),
			a.ChangeRules(ctx, nil, []wire.Rule{rule}),
			a.PutQuota(ctx, wire.Quota{User: "bob", Write: 5000}),
			a.RemoveUser(ctx, "bob"),
			errorOf(k.CreateTopic(ctx, 1, 1, nil, "k")),
			errorOf(k.ValidateCreateTopics(ctx, 1, 1, nil, "dry-run")),
			errorOf(k.DeleteTopic(ctx, "k")),
			errorOf(k.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "joe", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "hunter3"}})),
			errorOf(k.CreateACLs(ctx, kadm.NewACLs().Allow("User:joe").Topics("k").Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternPrefixed))),
			producer.ProduceSync(ctx, &kgo.Record{Topic: "auto"}).FirstErr(),
		)
		if a.DeleteTopic(ctx, "missing") == nil {
			t.Error("a topic that does not exist was deleted")
		}
		changes := []string{
			`created topic "n"; set retention.ms="60000"`, `changed topic "n"; 9 partitions`, `deleted topic "n"`,
			`changed the rules: added allow "bob" read topic "t"`, `set the quota of user "bob": write 5000 bytes/s, read unlimited`,
			`removed user "bob"`, `created topic "k"`, `deleted topic "k"`, `added user "joe"`,
			`changed the rules: added allow "joe" write topic prefix "k"`, `created topic "auto"`,
		}
		for _, change := range changes {
			wantEvents(t, n, `change: user "ann" at 127.0.0.1 `+change)
		}
		events, _ := n.board.Events.After(0)
		if got := strings.Count(texts(events), `user "ann" at`); got != len(changes) {
			t.Errorf("%d changes of ann, want %d:\n%s", got, len(changes), texts(events))
		}
	})
}

func TestAudit_recordsRefusalsOnEveryProtocol(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, ctx := auditedNode(t), within(t)
		a, k := nativeAs(t, n, "bob", "hunter2"), kadm.NewClient(kafkaAs(t, n, "bob", "hunter2"))
		ask(t, n, "GET", "/topics", "", "Authorization", "Bearer bob:hunter2")
		noErrors(t, errorOf(a.Metadata(ctx, nil)), errorOf(k.ListTopics(ctx)))
		if got := n.audit.Counts(audit.Refusal).All; got != 0 {
			t.Errorf("listings count as %d refusals", got)
		}
		ask(t, n, "POST", "/topics/t", "v", "Authorization", "Bearer bob:hunter2")
		ask(t, n, "GET", "/topics", "", "Authorization", "Bearer by-http:hunter3")
		publishAs(t, n, "bob", "hunter2")
		publishAs(t, n, "by-mqtt", "hunter3")
		if slices.Contains([]error{
			a.RemoveUser(ctx, "ann"), errorOf(k.CreateTopic(ctx, 1, 1, nil, "k")),
			errorOf(nativeAs(t, n, "by-native", "hunter3").Status(ctx)), kafkaAs(t, n, "by-kafka", "hunter3").Ping(ctx),
		}, nil) {
			t.Error("a request was not refused")
		}
		const bob = `refusal: user "bob" at 127.0.0.1 `
		wantEvents(t, n, bob+`has no right to write topic "t"`, bob+"has no right to alter the cluster",
			bob+`has no right to create topic "k"`, bob+`(client id "c") has no right to write MQTT topic "door/open"`)
		wantEvents(t, n, "sign-in: a client at 127.0.0.1 failed to sign in")
		if got := n.audit.Counts(audit.SignIn).All; got < 4 {
			t.Errorf("four protocols count as %d failed sign-ins", got)
		}
		full := &fairshare.Error{What: "wills", Largest: fairshare.Holder{User: "eve"}}
		n.ports.auth.Limited(rights.Who{Host: "192.0.2.1"}, full)
		wantEvents(t, n, "limit: a client at 192.0.2.1 met a limit: "+full.Error())
		if problems := n.describeSelf().Problems; !slices.Contains(problems, full.Error()) {
			t.Errorf("the problems are %q", problems)
		}
		_, _, metrics := ask(t, n, "GET", "/metrics", "", "Authorization", "Bearer ann:hunter2")
		for _, name := range []string{"failed_sign_ins", "refusals", "limit_refusals"} {
			if line := "\nedged_" + name + "_total "; !strings.Contains(metrics, line) || strings.Contains(metrics, line+"0\n") {
				t.Errorf("%q has not counted", line)
			}
		}
	})
}
