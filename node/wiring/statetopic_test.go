package wiring

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/node/config"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// createStateTopic creates the topic as the MQTT server of a node does.
func createStateTopic(t *testing.T, nodes []*testNode) {
	t.Helper()
	req := wire.CreateTopicRequest{Name: mqtt.StateTopic, Partitions: 1, Configs: map[string]string{metadata.RetentionMs: "-1"}}
	if _, err := nodes[0].ports.router.Admin().CreateTopic(within(t), req); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		await(t, "every node knows the topic", func() bool { return n.view.Picture().Topic(mqtt.StateTopic) != nil })
	}
}

// writeState writes one record with a key that the MQTT server ignores.
func writeState(ctx context.Context, cl *client.Client, value []byte) error {
	p := cl.NewProducer(client.ProducerConfig{})
	_, err := p.ProduceSync(ctx, client.Record{Topic: mqtt.StateTopic, Key: []byte("?"), Value: value})
	return errors.Join(err, p.Close())
}

func wantStateRefusal(t *testing.T, what string, err error) {
	t.Helper()
	if !errors.Is(err, record.ErrInvalidTopic) || !strings.Contains(err.Error(), "edgectl mqtt retained delete") {
		t.Errorf("%s: %v; want a refusal that names the command", what, err)
	}
}

func TestStateTopic_onlyNodesWriteAndTrimIt(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, func(c *Config, _ *Options) {
			c.KafkaListeners, c.KafkaProxy = []string{"nat=127.0.0.1:0/127.0.0.1"}, "nat"
		})
		createStateTopic(t, nodes)
		for _, n := range nodes {
			if err := writeState(within(t), n.ports.router.Client, nil); err != nil {
				t.Errorf("a node: %v", err)
			}
			wantStateRefusal(t, "native", writeState(within(t), native(t, client.Config{Nodes: []string{n.Addrs().Native}}), nil))
			status, _, body := ask(t, n, "POST", "/topics/"+mqtt.StateTopic, "x")
			if status != http.StatusBadRequest || !strings.Contains(body, "mosquitto_pub -r") {
				t.Errorf("HTTP: %d %s", status, body)
			}
			for _, addr := range []string{n.Addrs().Kafka, natAddr(n)} {
				c := kafkaClient(t, nil, kgo.SeedBrokers(addr))
				err := c.ProduceSync(within(t), &kgo.Record{Topic: mqtt.StateTopic}).FirstErr()
				if !errors.Is(err, kerr.InvalidTopicException) {
					t.Errorf("Produce at %s: %v", addr, err)
				}
				var all kadm.Offsets
				all.AddOffset(mqtt.StateTopic, 0, -1, -1)
				deleted, err := kadm.NewClient(c).DeleteRecords(within(t), all)
				if err = errors.Join(err, deleted.Error()); !errors.Is(err, kerr.InvalidTopicException) {
					t.Errorf("DeleteRecords at %s: %v", addr, err)
				}
			}
		}
		if got := consume(t, nodes, mqtt.StateTopic, len(nodes)); got[0].Offset != 0 {
			t.Errorf("a reader begins at %d", got[0].Offset)
		}
	})
}

// Where nodes prove what they are, the name of a node in hello is not enough. Through the local socket, the rights of a
// node are not enough.
func TestStateTopic_usesTheProofOfNodes(t *testing.T) {
	t.Parallel()
	const nodeName = "another node"
	t.Run("certificates", func(t *testing.T) {
		virtual(t, func(t *testing.T) {
			nodeFiles, clientFiles := fleetKeys(t)
			nodes := startClusterWith(t, 2, func(c *Config, _ *Options) {
				c.TLSCert, c.TLSKey, c.TLSCA, c.TLSRequire = nodeFiles.Cert, nodeFiles.Key, nodeFiles.CA, config.RequireCert
			})
			at := checkNodesWriteState(t, nodes)
			wantStateRefusal(t, "plain", writeState(within(t), native(t, client.Config{Nodes: at, Name: nodeName}), nil))
			certified := native(t, client.Config{Nodes: at, Name: nodeName, Dial: overTLS(t, clientFiles)})
			wantStateRefusal(t, "a client's certificate", writeState(within(t), certified, nil))
		})
	})
	t.Run("users", func(t *testing.T) {
		virtual(t, func(t *testing.T) {
			nodes := startClusterWith(t, 2, withUsers(writeSecret(t, "s")))
			admin := wire.PutUserRequest{Name: "ann", New: true, Admin: wire.AdminYes, Keys: userKeys(t, "secret")}
			await(t, "the first user", func() bool { return nodes[0].Broker().PutUser(within(t), admin) == nil })
			await(t, "all know the user", nodes[1].ports.trust.Closed)
			at := checkNodesWriteState(t, nodes)
			ann := native(t, client.Config{Nodes: at, Name: nodeName, User: "ann", Password: "secret"})
			wantStateRefusal(t, "an admin", writeState(within(t), ann, nil))
			root := native(t, client.Config{Nodes: at, Name: "edgectl", Dial: func(_ context.Context, addr string) (net.Conn, error) {
				near, far := net.Pipe()
				go nodes[0].serveLocal(far)
				return near, wire.DialLocal(near, addr)
			}})
			wantStateRefusal(t, "the local socket", writeState(within(t), root, nil))
		})
	})
}

// checkNodesWriteState creates the topic, lets each node write to it, and returns their native addresses.
func checkNodesWriteState(t *testing.T, nodes []*testNode) (addrs []string) {
	t.Helper()
	createStateTopic(t, nodes)
	for _, n := range nodes {
		if err := writeState(within(t), n.ports.router.Client, nil); err != nil {
			t.Errorf("a node: %v", err)
		}
		addrs = append(addrs, n.Addrs().Native)
	}
	return addrs
}

func TestStateTopic_keepsItsSettings(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, func(c *Config, _ *Options) { c.KafkaAutoCreate = 1 })
		n, name := nodes[0], mqtt.StateTopic
		admin, kafka := native(t, client.Config{Nodes: []string{n.Addrs().Native}}).Admin(), kadm.NewClient(kafkaClient(t, nodes))
		wantInvalid := func(what string, errs ...error) {
			t.Helper()
			if err := errors.Join(errs...); !errors.Is(err, kerr.InvalidTopicException) {
				t.Errorf("Kafka, %s: %v", what, err)
			}
		}
		for _, req := range []wire.CreateTopicRequest{
			{Name: name},
			{Name: name, Partitions: 2, Configs: map[string]string{"retention.ms": "-1"}},
			{Name: name, Configs: map[string]string{"retention.ms": "-1", "durability": "relaxed"}},
		} {
			_, err := admin.CreateTopic(within(t), req)
			wantStateRefusal(t, fmt.Sprint("create ", req), err)
		}
		_, err := kafka.CreateTopic(within(t), 1, 1, nil, name)
		wantInvalid("create", err)
		auto := raw[*kmsg.MetadataResponse](t, n, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}, AllowAutoTopicCreation: true})
		wantInvalid("auto-creation", kerr.ErrorForCode(auto.Topics[0].ErrorCode))

		createStateTopic(t, nodes)
		for key, value := range map[string]string{
			"retention.ms": "1000", "retention.bytes": "1000", "cleanup.policy": "compact", "durability": "relaxed",
			"max.message.bytes": "2000", "message.timestamp.type": "LogAppendTime", "message.timestamp.after.max.ms": "0",
			"upstream.from": "cloud", "upstream.full": "refuse",
		} {
			wantStateRefusal(t, key, admin.AlterTopic(within(t), wire.AlterTopicRequest{Name: name, Set: map[string]string{key: value}}))
			altered, err := kafka.AlterTopicConfigs(within(t), []kadm.AlterConfig{{Name: key, Value: &value}}, name)
			if err != nil {
				t.Fatal(err)
			}
			wantInvalid(key, altered[0].Err)
		}
		wantStateRefusal(t, "partitions", admin.AlterTopic(within(t), wire.AlterTopicRequest{Name: name, Partitions: 2}))
		added, err := kafka.CreatePartitions(within(t), 1, name)
		wantInvalid("partitions", err, added.Error())

		if err := admin.AlterTopic(within(t), wire.AlterTopicRequest{Name: name, Set: map[string]string{"replication": "1"}}); err != nil {
			t.Errorf("replication: %v", err)
		}
		replaced, err := kafka.AlterTopicConfigsState(within(t), nil, name) // it unsets all that it does not name
		if err != nil || replaced[0].Err != nil {
			t.Errorf("AlterConfigs: %v %v", replaced, err)
		}
		if c := n.view.Picture().Topic(name).Configs; c.RetentionMs != metadata.Unlimited {
			t.Errorf("retention.ms is %d", c.RetentionMs)
		}
	})
}

// An older release let clients give the topic any setting.
func TestStateTopic_ignoresStoredLimitsAndLetsThemBeUnset(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, smallTables)
		n := nodes[0]
		createStateTopic(t, nodes)
		makeStates(t, n, nil) // it enables compaction
		topic := n.view.Picture().Topic(mqtt.StateTopic)
		limits := map[string]string{"retention.bytes": "1000", "retention.ms": "1", "cleanup.policy": "compact,delete"}
		if err := n.users.Change(within(t), &metadata.AlterTopic{Name: topic.Name, ID: topic.ID, Set: limits}); err != nil {
			t.Fatal(err)
		}
		write := func() {
			if err := writeState(within(t), n.ports.router.Client, make([]byte, 50<<10)); err != nil {
				t.Fatal(err)
			}
		}
		for range 10 {
			write()
		}
		n.retention.Apply(time.Now().Add(time.Hour))
		compacted := n.retention.Compact()
		write() // it is committed after a new log start would be
		if got := len(readAll(t, n, mqtt.StateTopic)); compacted || got < 11 {
			t.Errorf("%d of 11 records are left; compacted: %v", got, compacted)
		}
		unset := wire.AlterTopicRequest{Name: topic.Name, Unset: []string{"retention.bytes", "retention.ms", "cleanup.policy"}}
		if err := n.Broker().AlterTopic(within(t), unset); err != nil {
			t.Fatal(err)
		}
		if got := n.view.Picture().Topic(topic.Name).Configs; got != topic.Configs {
			t.Errorf("after unsetting: %+v\nwant %+v", got, topic.Configs)
		}
	})
}
