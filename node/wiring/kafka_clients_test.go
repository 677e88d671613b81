package wiring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/node/config"
	"edged/node/mqtt"
	"edged/transport/kafka/kafkaclients"
)

func readKafkaClients(t *testing.T, n *testNode, query string) (l kafkaclients.Listing) {
	t.Helper()
	status, _, body := ask(t, n, "GET", "/api/kafka-clients"+query, "")
	if status != http.StatusOK {
		t.Fatalf("%d %s", status, body)
	}
	noErrors(t, json.Unmarshal([]byte(body), &l))
	return l
}

// produceToT returns a request that writes a record to t/0.
func produceToT() kmsg.Request {
	return &kmsg.ProduceRequest{Version: 7, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: plainBatch("v")}}},
	}}
}

// leaderOfT creates the topic t, and returns the index of the node that leads it.
func leaderOfT(t *testing.T, nodes []*testNode) int {
	appendAt(t, nodes, 1000)
	pause(t, 3*time.Minute) // The leaders have settled by then.
	leader, _ := nodes[0].view.Leader(nodes[0].view.Picture().Topic("t").Partitions[0].Group)
	return slices.IndexFunc(nodes, func(n *testNode) bool { return n.view.Self() == leader })
}

func TestKafkaClients_aClientThatWasSentAwayComesFirstForTenMinutes(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		at := leaderOfT(t, nodes)
		leader, other, asked := nodes[at], nodes[(at+1)%3], nodes[(at+2)%3]
		isAnswered(dialUntilEnd(t, leader.Addrs().Kafka), "sound", produceToT())
		isAnswered(dialUntilEnd(t, other.Addrs().Kafka), "sound", &kmsg.MetadataRequest{})
		isAnswered(dialUntilEnd(t, other.Addrs().Kafka), "looker", &kmsg.MetadataRequest{})
		wrong := dialUntilEnd(t, other.Addrs().Kafka)
		for isAnswered(wrong, "stuck", produceToT()) {
			pause(t, time.Second)
		}
		pause(t, 9*time.Minute)

		l := readKafkaClients(t, asked, "?topic=t")
		if len(l.Clients) != 2 || len(l.Missing) != 0 || l.Clients[0].Redirected == nil {
			t.Fatalf("%+v", l)
		}
		stuck, sound := l.Clients[0], l.Clients[1]
		expectText(t, "the redirect", stuck.Redirected.Text,
			"NOT_LEADER_OR_FOLLOWER in Produce for t/0, which "+asked.view.NodeText(leader.view.Self())+" leads")
		if stuck.ID != "stuck" || stuck.Connections != 0 || stuck.Redirected.Count < 10 {
			t.Errorf("%+v", stuck)
		}
		if sound.Connections != 2 || len(sound.Nodes) != 2 || sound.LastError != nil {
			t.Errorf("%+v", sound)
		}
		pause(t, 2*time.Minute)
		if l := readKafkaClients(t, asked, "?search=stuck"); l.Found != 0 {
			t.Errorf("%+v", l)
		}
	})
}

func TestKafkaClients_aRelayIsNoClient(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, func(c *Config, _ *Options) { c.KafkaProxy = config.ProxyOn })
		proxy := nodes[(leaderOfT(t, nodes)+1)%3]
		nc := dialUntilEnd(t, proxy.Addrs().Kafka)
		isAnswered(nc, "till", produceToT())
		isAnswered(nc, "till", &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"})
		pause(t, time.Minute) // The coordinators have leaders by then.
		const groups = 8      // Other nodes coordinate some of them.
		for i := range groups {
			isAnswered(nc, "till", &kmsg.HeartbeatRequest{Group: fmt.Sprint("g", i), MemberID: "nobody"})
		}
		l := readKafkaClients(t, nodes[0], "")
		if len(l.Clients) != 1 || l.Clients[0].LastError == nil {
			t.Fatalf("%+v", l)
		}
		c := l.Clients[0]
		name := proxy.view.NodeText(proxy.view.Self())
		expectText(t, "the client", fmt.Sprintln(c.Connections, c.Nodes, c.Writes, c.LastError.Text, c.LastError.Count),
			fmt.Sprintln(1, []string{name}, "[t] UNKNOWN_MEMBER_ID in Heartbeat", groups))
	})
}

func TestKafkaClients_needTheRightsOfRefusals(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, func(*Config, *Options) {})
		n.user("viewer", "allow describe cluster kafka-cluster", "allow read topic "+mqtt.StateTopic)
		n.user("etl", "allow all topic *")
		for user, want := range map[string]int{
			"ann": http.StatusOK, "viewer": http.StatusForbidden, "etl": http.StatusForbidden,
		} {
			status, _, body := n.get(user+":secret", "/api/kafka-clients")
			_, err := kafkaclients.List.Call(within(t), n.native(user).Admin(), kafkaclients.Request{})
			if status != want || (err == nil) != (want == http.StatusOK) {
				t.Errorf("%s: %d %s; %v", user, status, body, err)
			}
		}
		long := strings.Repeat("x", kafkaclients.MaxSearch+1)
		if status, _, body := n.get("ann:secret", "/api/kafka-clients?topic="+long); status != http.StatusBadRequest {
			t.Errorf("%d %s", status, body)
		}
	})
}
