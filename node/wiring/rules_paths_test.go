package wiring

import (
	"bufio"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"edged/client"
	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// askMQTT connects app by MQTT 5 and sends one packet. It fails if the answer's reason code, at codeAt, is an error.
func (n ruled) askMQTT(will string, packet []byte, answer mqtt.Kind, codeAt int) (*sensor, error) {
	nc, err := dialAt(n.mqttAddr())
	n.must(err)
	n.t.Cleanup(func() { _ = nc.Close() })
	s, flags := &sensor{nc: nc, r: bufio.NewReader(nc)}, "\xc2"
	if will != "" {
		flags, will = "\xc6", "\x00"+mqttText(will)+mqttText("v")
	}
	connect := mqttText("MQTT") + "\x05" + flags + "\x00\x00\x00" + mqttText("") + will + mqttText("app") + mqttText("secret")
	n.must(errorOf(nc.Write(append(mqttPacket(0x10, connect), packet...))))
	body, err := s.answer(answer)
	if n.must(err); len(body) > codeAt && body[codeAt] >= 0x80 {
		return nil, fmt.Errorf("code %#x", body[codeAt])
	}
	return s, nil
}

// recordPath moves a record with a key for the user app. A denied key must fail with refusal in its error.
type recordPath struct {
	name, refusal string
	try           func(key string) error
}

// kafkaWays returns the options of each way to use Kafka.
func (n ruled) kafkaWays() map[string][]kgo.Opt {
	old := kversion.Stable()
	old.SetMaxKeyVersion(int16(kmsg.Produce), 2)
	old.SetMaxKeyVersion(int16(kmsg.Fetch), 3)
	return map[string][]kgo.Opt{
		"Kafka": nil, "kafka-proxy": onlyAt(natAddr(n.testNode)), "old Kafka": {kgo.MaxVersions(old), kgo.DisableIdempotentWrite()},
		"transaction": {kgo.TransactionalID("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())},
	}
}

func (n ruled) writePaths() []recordPath {
	t := n.t
	paths := []recordPath{
		{"native", "MQTT deny rule", func(key string) error {
			return errorOf(n.native("app").NewProducer(client.ProducerConfig{}).ProduceSync(within(t), client.Record{Topic: "mqtt", Key: []byte(key)}))
		}},
		{"native, as a following batch", "MQTT deny rule", func(key string) error {
			batchOf := func(key string, producer int64) record.Batch {
				b := record.NewBuilder(record.None, 1000)
				b.SetProducer(record.FirstKeyedProducer+producer, 0, 0)
				b.Append(1, []byte(key), []byte("v"), nil)
				return b.Build()
			}
			done := make(chan error, 1)
			n.native("app").NewProducer(client.ProducerConfig{}).Forward(client.Forward{
				Topic: "mqtt", Batch: batchOf("first", 1), Following: batchOf(key, 2),
				Done: func(f client.Forwarded) { done <- f.Err },
			})
			return <-done
		}},
		{"HTTP", "MQTT deny rule", func(key string) error {
			if status, _, body := ask(t, n.testNode, "POST", "/topics/mqtt?key="+key, "v", basicAuth("app", "secret")...); status != http.StatusOK {
				return errors.New(body)
			}
			return nil
		}},
	}
	for _, prefix := range []string{"", "$kafka/mqtt/"} {
		paths = append(paths, recordPath{"retained " + prefix, "0x87", func(key string) error {
			p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: prefix + key, QoS: 1, ID: 1, Retain: true}
			return errorOf(n.askMQTT("", p.Append(nil, mqtt.V5), mqtt.PUBACK, 2))
		}})
	}
	for name, opts := range n.kafkaWays() {
		paths = append(paths, recordPath{name, "TOPIC_AUTHORIZATION_FAILED", func(key string) error {
			c := n.kafka("app", append(opts, kgo.ProducerBatchCompression(kgo.GzipCompression()))...)
			if name == "transaction" {
				n.must(c.BeginTransaction())
				defer func() { n.must(c.EndTransaction(within(t), kgo.TryAbort)) }()
			}
			return c.ProduceSync(within(t), &kgo.Record{Topic: "mqtt", Key: []byte(key), Value: make([]byte, 1000)}).FirstErr()
		}})
	}
	return paths
}

func (n ruled) readPaths() []recordPath {
	t, producer := n.t, n.native("ann").NewProducer(client.ProducerConfig{})
	put := func(key string) record.Offset {
		end, err := n.native("ann").Offsets(within(t), "mqtt", 0, wire.AtEnd)
		n.must(errors.Join(err, errorOf(producer.ProduceSync(within(t), client.Record{Topic: "mqtt", Key: []byte(key), Value: []byte("1")}))))
		return end.Offset
	}
	has := func(got, want string, err error) error {
		if strings.Contains(got, want) {
			return nil
		}
		return errors.Join(err, fmt.Errorf("left out of %q", got))
	}
	paths := []recordPath{{"native fetch", "MQTT deny rule", func(key string) error {
		resp, err := n.native("app").Fetch(within(t), record.TopicPartition{Topic: "mqtt"}, put(key), 1000, waitTimeout/2)
		return has(string(resp.Batches), key, err)
	}}, {"series", "MQTT deny rule", func(key string) error {
		_, _, body := n.get("app:secret", "/topics/mqtt/series?from=1&key="+key)
		return has(body, `"done"`, nil)
	}}}
	for _, route := range []string{"records?last=5", "records?last=5&format=csv", "keys"} {
		paths = append(paths, recordPath{route, "left out", func(key string) error {
			_, _, body := n.get("app:secret", "/topics/mqtt/"+route) // the native fetch has put both keys
			return has(body, key, nil)
		}})
	}
	for filter, refusal := range map[string]string{"#": "left out", "$kafka/mqtt/#": "left out", "$share/a/KEY": "0x87", "$share/b/$kafka/mqtt/KEY": "0x87"} {
		paths = append(paths, recordPath{"subscribe " + filter, refusal, func(key string) error {
			s, err := n.askMQTT("", mqttPacket(0x82, "\x00\x01\x00"+mqttText(strings.Replace(filter, "KEY", key, 1))+"\x01"), mqtt.SUBACK, 3)
			if err != nil {
				return err
			}
			put(key)
			put("next")
			body, err := s.answer(mqtt.PUBLISH)
			n.must(err)
			return has(string(body), key, nil)
		}})
	}
	for name, opts := range n.kafkaWays() {
		paths = append(paths, recordPath{name + " fetch", "TOPIC_AUTHORIZATION_FAILED", func(key string) error {
			c := n.kafka("app", append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"mqtt": {0: kgo.NewOffset().At(int64(put(key)))}}))...)
			defer c.Close()
			return c.PollFetches(within(t)).Err()
		}})
	}
	return paths
}

func TestRules_anMQTTDenyHoldsOnEveryPath(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, func(c *Config, _ *Options) {
			c.MQTTAddr, c.KafkaListeners, c.KafkaProxy = "127.0.0.1:0", []string{"nat=127.0.0.1:0/127.0.0.1"}, "nat"
		})
		awaitConsumerProtocol(t, n.testNode) // transactions come with it
		n.must(errorOf(n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "mqtt", Partitions: 1})))
		n.user("app", "allow all topic *", "allow all mqtt #", "deny write mqtt door/#", "deny read mqtt wages/#")
		check := func(paths []recordPath, allowed, denied string) {
			for _, p := range paths {
				if err := p.try(allowed); err != nil {
					t.Errorf("%s, %s: %v", p.name, allowed, err)
				}
				if err := p.try(denied); err == nil || !strings.Contains(err.Error(), p.refusal) {
					t.Errorf("%s, %s: %v; want %s", p.name, denied, err, p.refusal)
				}
			}
		}
		check(n.writePaths(), "wages/ann", "door/open")
		for _, will := range []string{"door/open", "$kafka/mqtt/door/open", "will/1", "$kafka/mqtt/will/2"} { // a denied one is dropped
			s, err := n.askMQTT(will, nil, mqtt.CONNACK, 1)
			n.must(err)
			n.must(s.nc.Close())
		}
		var body string
		await(t, "the allowed wills", func() bool {
			_, _, body = n.get("ann:secret", "/topics/mqtt/records?last=100")
			return strings.Count(body, "will/") == 2
		})
		if strings.Contains(body, "door/") {
			t.Errorf("the log has %s", body)
		}
		check(n.readPaths(), "door/open", "wages/ann")
		for _, topic := range []string{"__mqtt", "__mqtt_queue", "__set_aside"} {
			n.must(n.rule("app", "allow read topic "+topic))
			if status, _, body := n.get("app:secret", "/topics/"+topic+"/records"); status != http.StatusForbidden || !strings.Contains(body, "MQTT deny rule") {
				t.Errorf("%s: %d %s", topic, status, body)
			}
		}
	})
}

func TestWeb_everyRouteChecksTheHost(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		for _, path := range []string{"/", "/topics", "/livez", "/readyz", "/metrics", "/debug/pprof/", "/debug/pprof/symbol"} {
			for host, refused := range map[string]bool{"other.example": true, "127.0.0.1:7480": false, n.cfg.NodeName + ".local": false} {
				if status, _, body := ask(t, n.testNode, "GET", path, "", "Host", host); (status == http.StatusMisdirectedRequest) != refused {
					t.Errorf("%s at %s: %d %.200s", path, host, status, body)
				}
			}
		}
	})
}

func TestRules_aConsumerThatLosesOneTopicKeepsTheOthers(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, both := startRuled(t, nil), []string{"readings", "weather"}
		awaitConsumerProtocol(t, n.testNode)
		n.user("app", "allow read topic *")
		// Each member returns the topics that it has after its next request.
		consumer := func(id string, pattern *string, names []string) func() int {
			c, req := n.kafka("app"), kmsg.NewPtrConsumerGroupHeartbeatRequest()
			req.Group, req.MemberID, req.RebalanceTimeoutMillis, req.Topics = "billing", id, 60_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			req.SubscribedTopicRegex, req.SubscribedTopicNames = pattern, names
			return func() int {
				resp, err := req.RequestWith(within(t), c)
				n.must(err)
				n.must(kerr.ErrorForCode(resp.ErrorCode))
				req.MemberEpoch, req.SubscribedTopicRegex, req.SubscribedTopicNames = resp.MemberEpoch, nil, nil
				use, err := n.serve.KafkaGroups().GroupUse(within(t), "billing")
				n.must(err)
				return len(use.Members[id])
			}
		}
		classic := func(group string) func() int {
			c, req := n.kafka("app"), kmsg.JoinGroupRequest{Group: group, SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 60_000,
				InstanceID: new("i"), ProtocolType: "consumer",
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: both}).AppendTo(nil)}}}
			return func() int {
				resp, err := req.RequestWith(within(t), c)
				n.must(err)
				n.must(kerr.ErrorForCode(resp.ErrorCode))
				req.MemberID = resp.MemberID
				var sub kmsg.ConsumerMemberMetadata
				n.must(sub.ReadFrom(resp.Members[0].ProtocolMetadata))
				return len(sub.Topics)
			}
		}
		expect := func(when string, want int, members ...func() int) {
			for i, next := range members {
				if got := next(); got != want {
					t.Errorf("%s, member %d has %d topics", when, i, got)
				}
			}
		}
		running := []func() int{consumer("names", nil, both), classic("old"), consumer("pattern", new(".*"), nil)}
		expect("at first", 2, running...)
		n.must(n.rule("app", "deny read topic weather"))
		expect("after the deny", 1, slices.Insert(slices.Clone(running), 0, consumer("new", nil, both), classic("new"))...)
		deny := wire.Rule{User: "app", Access: wire.Deny, Operation: "read", Kind: "topic", Name: "weather"}
		n.must(n.Broker().ChangeRules(within(t), wire.ChangeRulesRequest{Remove: []wire.Rule{deny}}))
		expect("with the right again", 2, running[:2]...)
	})
}
