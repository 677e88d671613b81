package wiring

import (
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"edged/internal/finding"
	"edged/node/config"
	"edged/node/health/verdict"
	"edged/record"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// answeredWithin is how long a node that is cut off may hold a request.
const answeredWithin = 5 * time.Second

// cutOffFollower returns a follower of topic t, and a function that takes the other nodes from it. To the follower, their
// death looks like a cut.
func cutOffFollower(t *testing.T, nodes []*testNode) (left *testNode, cut func()) {
	t.Helper()
	appendAt(t, nodes, 1000)
	i := followerOf(nodes)
	return nodes[i], func() {
		for _, n := range slices.Delete(slices.Clone(nodes), i, i+1) {
			n.die()
		}
	}
}

// askMetadata sends a request for the metadata of a topic on a new connection. isClosed is true if the node then closes
// the connection.
func askMetadata(t *testing.T, n *testNode, topic string) (resp kmsg.MetadataResponse, isClosed bool) {
	t.Helper()
	nc, err := dialAt(n.Addrs().Kafka)
	noErrors(t, err)
	defer func() { _ = nc.Close() }()
	req := &kmsg.MetadataRequest{Version: 7, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	_, err = nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	noErrors(t, err, nc.SetReadDeadline(time.Now().Add(answeredWithin)))
	answer, err := io.ReadAll(nc)
	const lengthAndCorrelation = 8
	if len(answer) < lengthAndCorrelation {
		t.Fatalf("no answer: %v", err)
	}
	resp.Version = req.Version
	noErrors(t, resp.ReadFrom(answer[lengthAndCorrelation:]))
	timeout, _ := errors.AsType[net.Error](err)
	return resp, timeout == nil || !timeout.Timeout()
}

func hasFinding(n *testNode, code finding.Code) bool {
	return slices.ContainsFunc(n.findings(), func(f finding.Finding) bool { return f.Code == code })
}

func TestVerdict_cutOffNodeRefersKafkaClientsToTheOthers(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		left, cut := cutOffFollower(t, startCluster(t, 3))
		if _, isClosed := askMetadata(t, left, "missing"); isClosed {
			t.Error("a node that serves closes the connection after an error")
		}
		cut()
		await(t, "the verdict", func() bool { return left.reach.Verdict().Cause == verdict.CutOff })

		isOther := func(id int32) bool { return id > 0 && record.NodeID(id) != left.view.Self() }
		resp, isClosed := askMetadata(t, left, "t")
		if p := resp.Topics[0].Partitions[0]; len(resp.Brokers) != 3 || !isOther(p.Leader) || p.ErrorCode != 0 {
			t.Errorf("the metadata has %d brokers, and the partition %+v", len(resp.Brokers), p)
		}
		if isClosed {
			t.Error("the connection is closed, although its client may reach no other node")
		}
		find := &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{"g"}}
		if found := raw[*kmsg.FindCoordinatorResponse](t, left, find).Coordinators[0]; !isOther(found.NodeID) {
			t.Errorf("the coordinator is %+v", found)
		}
		for _, topic := range raw[*kmsg.MetadataResponse](t, left, &kmsg.MetadataRequest{Version: 7}).Topics {
			if code := topic.Partitions[0].ErrorCode; code != kerr.LeaderNotAvailable.Code {
				t.Errorf("the list of all topics has the code %d for %s", code, *topic.Topic)
			}
		}
		if _, isClosed := askMetadata(t, left, "missing"); !isClosed {
			t.Error("a client of a topic that the other nodes may have created stays connected")
		}
		if status, _, body := ask(t, left, "GET", "/readyz", ""); status != http.StatusServiceUnavailable {
			t.Errorf("/readyz: %d %s", status, body)
		}
		if !hasFinding(left, finding.CannotServe) {
			t.Errorf("the findings are %v", left.findings())
		}
	})
}

func TestVerdict_anElectionSendsNobodyAway(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		leader := awaitMetadataLeader(t, nodes)
		leader.die()
		for end := time.Now().Add(answeredWithin); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			for _, n := range nodes {
				if err := n.reach.Verdict().Err; n != leader && err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

func TestVerdict_cutOffNodeAnswersTheRequestsThatItHolds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		left, cut := cutOffFollower(t, startClusterWith(t, 3, func(c *Config, _ *Options) {
			c.KafkaProxy = config.ProxyOn
		}))
		var held sync.WaitGroup
		holdHTTP := func(method, path string, want int) {
			held.Go(func() {
				if status, _, body := ask(t, left, method, path, "x"); status != want {
					t.Errorf("%s %s: %d %s", method, path, status, body)
				}
			})
		}
		holdHTTP("GET", "/topics/t/records?format=sse", http.StatusOK)
		holdHTTP("GET", "/topics/t/records?from=latest&wait=60s", http.StatusServiceUnavailable)
		time.Sleep(time.Second)
		cut()
		began := time.Now()
		time.Sleep(time.Second) // The node has no leader now, and no verdict yet.

		holdHTTP("POST", "/topics/t?partition=0", http.StatusServiceUnavailable) // The node follows that partition.
		batch := record.NewBuilder(record.None, 1<<10)
		batch.Append(1000, nil, []byte("x"), nil)
		produce := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
			{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}},
		}}
		answer := raw[*kmsg.ProduceResponse](t, left, produce).Topics[0].Partitions[0]
		if answer.ErrorCode != kerr.NotLeaderForPartition.Code {
			t.Errorf("the produce gets the code %d", answer.ErrorCode)
		}
		held.Wait()
		if took := time.Since(began); took > answeredWithin {
			t.Errorf("the last answer came after %v", took)
		}
	})
}

func TestVerdict_cutOffNodeServesWhatItLeadsAlone(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		left, cut := cutOffFollower(t, nodes)
		own := ""
		for i := 0; own == ""; i++ {
			name := "single" + strings.Repeat("x", i)
			_, err := left.Broker().CreateTopic(within(t),
				wire.CreateTopicRequest{Name: name, Partitions: 1, Replication: 1})
			noErrors(t, err)
			if left.view.Picture().Topic(name).Partitions[0].Replicas[0].Node() == left.view.Self() {
				own = name
			}
		}
		post := func() {
			t.Helper()
			if status, _, body := ask(t, left, "POST", "/topics/"+own, "x"); status != http.StatusOK {
				t.Errorf("%d %s", status, body)
			}
		}
		post()
		cut()
		await(t, "the verdict", func() bool {
			return left.reach.WhileInReach(record.TopicPartition{Topic: "t"}).Err() != nil
		})
		post()
		if got := readRecords(t, left, "/topics/"+own+"/records?from=earliest"); len(got.Records) != 2 {
			t.Errorf("%d records are read", len(got.Records))
		}
		if resp, isClosed := askMetadata(t, left, own); isClosed || resp.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Errorf("closed is %t after %+v", isClosed, resp.Topics)
		}
	})
}

func TestVerdict_cutOffNodeClosesAPublisherThatWaits(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		left, cut := cutOffFollower(t, nodes)
		button, lamp := connectPair(t, left, left)
		cut()
		began := time.Now()
		button.send(1, "waits")
		noErrors(t, button.nc.SetReadDeadline(began.Add(answeredWithin)))
		if _, err := io.Copy(io.Discard, button.nc); err != nil {
			t.Errorf("the publisher is still connected: %v", err)
		}
		switchLamp(connectDevice(t, left, "another button"), lamp, "live")
	})
}
