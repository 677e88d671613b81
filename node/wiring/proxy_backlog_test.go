package wiring

import (
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/transport/wire"
)

// A client without idempotence sends on without waiting for answers, as librdkafka does.
func TestProxy_aKafkaBacklogDoesNotHoldUpHTTP(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const (
			latency = 50 * time.Millisecond
			backlog = 60
			// A commit through a follower takes four times the latency, and five batches share that time.
			backlogTakes = backlog / 5 * 4 * latency
		)
		nodes := startProxies(t, 3)
		appendAt(t, nodes, 1000)
		follower := nodes[followerOf(nodes)]
		post := func() time.Duration {
			began := time.Now()
			status, _, body := ask(t, follower, "POST", "/topics/t?partition=0", "reading")
			if status != http.StatusOK {
				t.Fatalf("status %d: %s", status, body)
			}
			return time.Since(began)
		}
		post() // The node gets its producer ids.
		virtualNetwork.SetLatency(latency)
		alone := post()

		const version = 7
		nc := dialUntilEnd(t, follower.Addrs().Kafka)
		for i := range int32(backlog) {
			req := &kmsg.ProduceRequest{Version: version, Acks: wire.AcksAll, TimeoutMillis: 30_000}
			partitions := []kmsg.ProduceRequestTopicPartition{{Records: plainBatch("queued")}}
			req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: partitions}}
			_, err := nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, i))
			noErrors(t, err)
		}
		time.Sleep(2 * latency)
		if took := post(); took > alone+backlogTakes/4 {
			t.Errorf("the request took %v behind the backlog, and %v alone", took, alone)
		}
		for range backlog {
			noErrors(t, readProduceAnswer(nc, version))
		}
	})
}
