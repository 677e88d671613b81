package wiring

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/node/board"
	"edged/node/config"
	"edged/node/metadata"
	"edged/node/retention/keeprule"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/kafka"
	"edged/transport/wire"
)

func autoCreating(partitions int) func(*Config, *Options) {
	return func(c *Config, _ *Options) {
		c.KafkaAutoCreate = partitions
		c.MQTTMap = []string{"a/#=alarms", "b/#=boilers", "c/#=cameras", "d/#=doors"}
	}
}

// askForTopics sends one metadata request, and returns the error of each topic.
func askForTopics(t *testing.T, n *testNode, allowCreation bool, names ...string) (errs []error) {
	t.Helper()
	req := &kmsg.MetadataRequest{AllowAutoTopicCreation: allowCreation}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	for _, topic := range raw[*kmsg.MetadataResponse](t, n, req).Topics {
		errs = append(errs, kerr.ErrorForCode(topic.ErrorCode))
	}
	return errs
}

// creationOfManyTopics asks for more new topics than one request creates.
func creationOfManyTopics() *kmsg.MetadataRequest {
	req := &kmsg.MetadataRequest{AllowAutoTopicCreation: true}
	for i := range 100 {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: new(fmt.Sprint("many", i))})
	}
	return req
}

func wantUnknownTopics(t *testing.T, resp *kmsg.MetadataResponse) {
	t.Helper()
	if len(resp.Topics) == 0 {
		t.Fatal("the answer has no topic")
	}
	for _, topic := range resp.Topics {
		if topic.ErrorCode != kerr.UnknownTopicOrPartition.Code {
			t.Fatalf("topic %s has the error %v", *topic.Topic, kerr.ErrorForCode(topic.ErrorCode))
		}
	}
}

func missingEvents(n *testNode) []board.Event {
	events, _ := n.board.Events.After(0)
	return slices.DeleteFunc(events, func(e board.Event) bool { return e.Kind != board.EventMissing })
}

func TestAutoCreation_namesTopicAndClientAndSparesOwnNames(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, autoCreating(1))
		n := nodes[0]
		producer := kafkaClient(t, nodes, kgo.AllowAutoTopicCreation(), kgo.ClientID("boiler\n\x1b"))
		noErrors(t, producer.ProduceSync(within(t), &kgo.Record{Topic: "new"}).FirstErr())
		wantEvents(t, n, `created topic "new" by asking for it (client id "boiler\n\x1b")`)

		described, err := kadm.NewClient(kafkaClient(t, nodes)).ListTopics(within(t), "described")
		noErrors(t, err)
		if described["described"].Err == nil || n.view.Picture().Topic("described") != nil {
			t.Error("a tool has created the topic that it describes")
		}

		own := []string{"__clock", "__set_aside", "__hourly.mqtt", "__consumer_offsets", "__transaction_state"}
		for i := range 20 {
			own = append(own, fmt.Sprint("__hourly.", i))
		}
		errs := askForTopics(t, n, true, append(own, "__debezium-heartbeat.shop")...)
		noErrors(t, errs[len(own)]) // Refused names do not use up the request's creations.
		for i, name := range own {
			if n.view.Picture().Topic(name) != nil || !errors.Is(errs[i], kerr.UnknownTopicOrPartition) {
				t.Errorf("topic %s was created, or got the error %v", name, errs[i])
			}
		}
		if events := missingEvents(n); len(events) != 1 {
			t.Errorf("only described may get advice:\n%s", texts(events))
		}
		if got := n.describeSelf().KafkaAutoCreate; got != "1" {
			t.Errorf("the node describes its setting as %q", got)
		}
	})
}

func TestAutoCreation_givesTheTopicToAllWhoRaceForIt(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, autoCreating(1))
		var clients sync.WaitGroup
		for _, n := range slices.Concat(nodes, nodes) {
			clients.Go(func() {
				if err := errors.Join(askForTopics(t, n, true, "new", "mqtt")...); err != nil {
					t.Error(err)
				}
			})
		}
		clients.Wait()
		for _, n := range nodes {
			if events := missingEvents(n); len(events) > 0 {
				t.Errorf("a topic that exists is called missing:\n%s", texts(events))
			}
		}
	})
}

func TestAutoCreation_leavesRoomForOwnTopics(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it creates thousands of partitions")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const partitions, reserved = 200, 400
		n := startClusterWith(t, 1, autoCreating(partitions))[0]
		var clients sync.WaitGroup
		for i := range 30 {
			clients.Go(func() {
				req := kafka.CreateTopic{Name: fmt.Sprint("t", i), Partitions: -1, Replication: -1, Automatic: true}
				_, err := n.serve.Kafka().CreateTopic(within(t), req)
				if err != nil && !errors.Is(err, record.ErrLimit) {
					t.Error(err)
				}
			})
		}
		clients.Wait()
		room := metadata.MaxReplicasPerNode - n.view.Picture().PartitionCount()
		if room < reserved || room >= reserved+partitions {
			t.Errorf("auto-creation has left room for %d partitions, want %d", room, reserved)
		}
		errs := askForTopics(t, n, true, "more", "alarms")
		if !errors.Is(errs[0], kerr.UnknownTopicOrPartition) || errs[1] != nil {
			t.Errorf("a topic and a log of MQTT get the errors %v", errs)
		}
		wantEvents(t, n, "too near its limits for auto-creation); type: edgectl topic create more")
		wantUnknownTopics(t, raw[*kmsg.MetadataResponse](t, n, creationOfManyTopics()))
	})
}

func TestMissingTopic_isNamedWithClientAndCommand(t *testing.T) {
	t.Parallel()
	for _, proxy := range []string{config.ProxyOff, config.ProxyOn} {
		t.Run(proxy, func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				n := startClusterWith(t, 1, func(c *Config, _ *Options) { c.KafkaProxy = proxy })[0]
				long := strings.Repeat("x", 249)
				for range 3 {
					askForTopics(t, n, true, "asked", "t", "mqtt", "-x", "a/b;\n$(id)", long)
				}
				batch := record.NewBuilder(record.None, 1<<16)
				batch.Append(1, nil, []byte("x"), nil)
				records := batch.Build()
				write := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 1000}
				for _, name := range []string{"written", "t"} { // Topic t exists, and lacks that partition.
					partitions := []kmsg.ProduceRequestTopicPartition{{Partition: 99, Records: records}}
					write.Topics = append(write.Topics, kmsg.ProduceRequestTopic{Topic: name, Partitions: partitions})
				}
				raw[*kmsg.ProduceResponse](t, n, write)
				want := []string{
					`missing: a client at 127.0.0.1 (client id "kgo") asked for topic "asked", which does not exist; ` +
						"type: edgectl topic create asked\n",
					`"mqtt", which does not exist; MQTT creates`,
					"edgectl topic create -- -x\n",
					`"a/b;\n$(id)", which does not exist; give the client a name`,
					"edgectl topic create " + long + "\n",
					"edgectl topic create written\n",
				}
				wantEvents(t, n, want...)
				events := missingEvents(n)
				if len(events) != len(want) || events[0].About != nil {
					t.Errorf("want each topic once, and only for the readers of client ids:\n%s", texts(events))
				}

				var flood []string
				for i := range 500 {
					flood = append(flood, fmt.Sprint("flood", i))
				}
				askForTopics(t, n, true, flood...)
				if got := strings.Count(texts(missingEvents(n)), "asked for"); got != 20 {
					t.Errorf("one client has caused %d events", got)
				}
				if problems := n.describeSelf().Problems; len(problems) > 0 {
					t.Errorf("missing topics are an alarm: %q", problems)
				}
			})
		})
	}
}

func TestMissingTopic_isNotOneThatTheUserMayNotSee(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := auditedNode(t)
		bob := kafkaAs(t, n, "bob", "hunter2")
		for _, allowCreation := range []bool{false, true} {
			req := &kmsg.MetadataRequest{AllowAutoTopicCreation: allowCreation}
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: new("t")}, {Topic: new("new")}}
			noErrors(t, errorOf(bob.SeedBrokers()[0].Request(within(t), req)))
		}
		wantEvents(t, n, `"new", which does not exist (auto-creation lacked the right)`)
		if all := texts(missingEvents(n)); strings.Contains(all, `"t"`) || n.view.Picture().Topic("new") != nil {
			t.Errorf("bob has created a topic, or has caused advice for a topic that exists:\n%s", all)
		}
	})
}

func TestMQTTLog_isSafeWhoeverCreatesIt(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, autoCreating(1))
		n := nodes[0]
		producer := kafkaClient(t, nodes)
		admin := kadm.NewClient(producer)
		byHand := kmsg.CreateTopicsRequestTopic{Topic: "cameras", NumPartitions: -1, ReplicationFactor: -1}
		byHand.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}}
		byHand.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: metadata.UpstreamKey, Value: new("up")}}
		raw[*kmsg.CreateTopicsResponse](t, n, &kmsg.CreateTopicsRequest{
			TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{byHand},
		})
		year := map[string]*string{metadata.RetentionMs: new("31536000000")}
		noErrors(t, askForTopics(t, n, true, "mqtt")[0],
			errorOf(admin.CreateTopic(within(t), 4, 1, nil, "alarms")),
			errorOf(admin.CreateTopic(within(t), 1, 1, year, "boilers")),
			errorOf(admin.CreateTopic(within(t), 1, 1, nil, "plain")),
			errorOf(n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "doors", Replication: 1})))
		awaitSettled(t, nodes)

		topic := n.view.Picture().Topic
		replicas := map[string]int{"mqtt": 3, "alarms": 3, "boilers": 3, "cameras": 3, "plain": 1, "doors": 1}
		for name, want := range replicas {
			isLimited := keeprule.Automatic(topic(name).Settings) > 0
			if got := len(topic(name).Partitions[0].Replicas); got != want || isLimited != (want == 3) {
				t.Errorf("topic %s has %d replicas and the settings %v", name, got, topic(name).Settings)
			}
		}
		whole, quarter := topic("mqtt").Configs.RetentionBytes, topic("alarms").Configs.RetentionBytes
		if quarter < whole/5 || quarter > whole/3 {
			t.Errorf("one partition may take %d bytes, and each of four %d", whole, quarter)
		}
		if got := topic("boilers").Configs.RetentionBytes; got != metadata.Unlimited {
			t.Errorf("the owner's time has not lifted the limit of %d bytes", got)
		}
		if cameras := topic("cameras"); !cameras.Configs.UpstreamKeeps {
			t.Errorf("the size limit deletes unforwarded records: %v", cameras.Settings)
		}
	})
}

func TestAutoCreation_keepsTheFirstRecordsToManyTopics(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it creates hundreds of topics")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const topics = 400 // franz-go fails the records of a topic that five answers have called unknown.
		nodes := startClusterWith(t, 1, autoCreating(1))
		var records []*kgo.Record
		for i := range topics {
			records = append(records, &kgo.Record{Topic: fmt.Sprint("table", i)})
		}
		producer := kafkaClient(t, nodes, kgo.AllowAutoTopicCreation())
		for _, result := range producer.ProduceSync(within(t), records...) {
			if result.Err != nil || result.Record.Offset != 0 {
				t.Fatalf("topic %s: offset %d, %v", result.Record.Topic, result.Record.Offset, result.Err)
			}
		}
	})
}

func TestAutoCreation_letsNoClientWithoutTheRightWait(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		bob := kafkaAs(t, auditedNode(t), "bob", "hunter2")
		resp, err := creationOfManyTopics().RequestWith(within(t), bob.SeedBrokers()[0])
		noErrors(t, err)
		wantUnknownTopics(t, resp)
	})
}
