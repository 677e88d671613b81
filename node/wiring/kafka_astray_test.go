package wiring

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/internal/refusals"
	"edged/record"
)

// isAnswered sends a request under a client id, and reports whether the connection has brought an answer.
func isAnswered(nc net.Conn, client string, req kmsg.Request) bool {
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(client)).AppendRequest(nil, req, 1)
	var size int32
	_, err := nc.Write(frame)
	if err == nil {
		err = binary.Read(nc, binary.BigEndian, &size)
	}
	if err == nil {
		_, err = io.CopyN(io.Discard, nc, int64(size))
	}
	return err == nil
}

// checkAstray repeats a request at the leader of a log, and at another node.
func checkAstray(t *testing.T, nodes []*testNode, log record.GroupID, req kmsg.Request) {
	t.Helper()
	client := fmt.Sprint(kmsg.NameForKey(req.Key()), req.GetVersion())
	leader, _ := nodes[0].view.Leader(log)
	at := slices.IndexFunc(nodes, func(n *testNode) bool { return n.view.Self() == leader })
	other := nodes[(at+1)%len(nodes)]
	right := dialUntilEnd(t, nodes[at].Addrs().Kafka)
	wrong := dialUntilEnd(t, other.Addrs().Kafka)
	for second := range 12 {
		if !isAnswered(right, client, req) {
			t.Errorf("%s: the leader does not answer after %d s", client, second)
		}
		isOpen := isAnswered(wrong, client, req)
		mayMissAnswer := second == 10 && req.Key() == kmsg.Fetch.Int16()
		if isOpen != (second <= 10) && !mayMissAnswer {
			t.Errorf("%s: after %d s, the other node answers: %t", client, second, isOpen)
		}
		pause(t, time.Second)
	}
	lines := other.ports.auth.Refusals()
	namesAll := func(l refusals.Line) bool {
		namesClient := l.Kind == refusals.NotLeader && l.Client == client && l.Address == "127.0.0.1"
		whoLeads := other.view.GroupText(log) + ", which " + other.view.NodeText(leader)
		return namesClient && strings.Contains(l.Reason, whoLeads)
	}
	if !slices.ContainsFunc(lines, namesAll) {
		t.Errorf("%s: the refusals are %+v", client, lines)
	}
}

func TestKafka_aClientThatIgnoresItsRedirectsIsSentAwayAndNamed(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		appendAt(t, nodes, 1000)
		isAnswered(dialUntilEnd(t, nodes[0].Addrs().Kafka), "c", &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"})
		pause(t, 3*time.Minute) // The leaders have settled by then.
		picture := nodes[0].view.Picture()
		for _, req := range []kmsg.Request{
			&kmsg.ProduceRequest{Version: 7, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
				{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: plainBatch("v")}}},
			}},
			&kmsg.ProduceRequest{Version: 2, Acks: -1, Topics: []kmsg.ProduceRequestTopic{ // It ends before the broker.
				{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{}}},
			}},
			&kmsg.FetchRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
				{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{}}},
			}},
			&kmsg.ListOffsetsRequest{Version: 1, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1}}},
			}},
			&kmsg.OffsetForLeaderEpochRequest{Version: 2, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}}},
			}},
		} {
			checkAstray(t, nodes, picture.Topic("t").Partitions[0].Group, req)
		}
		for _, req := range []kmsg.Request{
			&kmsg.HeartbeatRequest{Group: "g", MemberID: "m"},
			&kmsg.OffsetFetchRequest{Version: 2, Group: "g"},
			&kmsg.InitProducerIDRequest{TransactionalID: new("g"), TransactionTimeoutMillis: 60_000},
			&kmsg.AddOffsetsToTxnRequest{TransactionalID: "g", Group: "g"},
			&kmsg.EndTxnRequest{TransactionalID: "g"},
		} {
			checkAstray(t, nodes, picture.GroupLog("g").Group, req)
		}
	})
}
