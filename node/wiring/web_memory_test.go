package wiring

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"hash/fnv"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"edged/client"
	"edged/internal/rights"
	"edged/node/metadata"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

func smallBoard(c *Config, _ *Options) { c.MemoryLimit, c.MQTTAddr = "64MiB", "127.0.0.1:0" }

func gzipped(t *testing.T, text string) string {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	noErrors(t, errorOf(z.Write([]byte(text))), z.Close())
	return out.String()
}

func TestWeb_unpacksGzipWithinTheLimits(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClusterWith(t, 1, smallBoard)[0]
		lines := gzipped(t, "a\nb\n")
		for _, c := range []struct {
			query, encoding, body string
			status                int
		}{
			{"", "gzip", lines, 200},
			{"", "X-Gzip", lines, 200},
			{"", "identity", "a\nb\n", 200},
			{"", "br", lines, 415},
			{"", "gzip, gzip", gzipped(t, lines), 415},
			{"", "gzip", "a\nb\n", 400},
			{"", "gzip", "", 400},
			{"", "gzip", lines[:len(lines)-1], 400},
			{"", "gzip", gzipped(t, strings.Repeat("x", 4<<20+1)), 413},
			{"&key=" + strings.Repeat("k", 1000), "gzip", gzipped(t, strings.Repeat("a\n", 10_000)), 413},
		} {
			status, header, said := ask(t, n, "POST", "/topics/t?lines&partition=0"+c.query, c.body, "Content-Encoding", c.encoding)
			if status != c.status || (status == 415 && header.Get("Accept-Encoding") != "gzip") {
				t.Errorf("%s, %d bytes: %d %.200s", c.encoding, len(c.body), status, said)
			}
		}
		if _, _, got := ask(t, n, "GET", "/topics/t/records?format=text", ""); got != strings.Repeat("a\nb\n", 3) {
			t.Errorf("%.200q", got)
		}
	})
}

// The stalled clients have the address of the other, so no share tells them apart.
func TestWeb_stalledClientsLoseTheirMemory(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		value := strings.Repeat("\x01", 900<<10) // its JSON is larger than the buffers of a socket
		for limit, request := range map[string]string{
			"the bodies of HTTP requests":  "POST /topics/t HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4000000\r\n\r\n" + value + value,
			"the answers to HTTP requests": "GET /topics/t/records HTTP/1.1\r\nHost: localhost\r\n\r\n",
		} {
			n := startClusterWith(t, 1, smallBoard)[0]
			post(t, n, "/topics/t?partition=0", value)
			for range 8 {
				nc, err := dialAt(n.Addrs().HTTP)
				noErrors(t, err)
				t.Cleanup(func() { _ = nc.Close() })
				go func() { _, _ = nc.Write([]byte(request)) }() // the node may not take all of it
			}
			await(t, "an event", func() bool {
				began := time.Now()
				post(t, n, "/topics/t?partition=1", value)
				if r := readRecords(t, n, "/topics/t/records?partition=0"); len(r.Records) != 1 || time.Since(began) > 9*time.Second { // a stalled client ends after 30 s anyway
					t.Fatalf("%s: %d records after %v", limit, len(r.Records), time.Since(began))
				}
				events, _ := n.board.Events.After(0)
				return strings.Contains(texts(events), limit+" are at their limit")
			})
			wantEvents(t, n, "belong to the clients at 127.0.0.1; this client stalled")
		}
	})
}

// The quota counts headers, and a request that waits for it holds up no other.
func TestWeb_quotaCountsAllBytesAndHoldsNoMemory(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, smallBoard)
		n.user("bob", "allow read topic large", "allow write topic weather")
		// The topic has only the large record. When memory is short, an answer may end after a small one, within the quota.
		n.must(errorOf(n.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "large", Partitions: 1})))
		n.must(errorOf(n.native("ann").NewProducer(client.ProducerConfig{}).ProduceSync(within(t),
			client.Record{Topic: "large", Headers: []record.Header{{Key: "h", Value: make([]byte, 900<<10)}}})))
		n.must(n.Broker().PutQuota(within(t), wire.PutQuotaRequest{Quota: wire.Quota{User: "bob", Read: 1000, Write: 1000}}))
		value, done := strings.Repeat("x", 900<<10), make(chan string, 8)
		for i := range cap(done) {
			req, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+n.Addrs().HTTP+"/topics/large/records?format=text&count=1", nil)
			if i%2 == 1 {
				req, err = http.NewRequestWithContext(t.Context(), "POST", "http://"+n.Addrs().HTTP+"/topics/weather", strings.NewReader(gzipped(t, value)))
				req.Header.Set("Content-Encoding", "gzip")
			}
			n.must(err)
			req.SetBasicAuth("bob", "secret")
			go func() {
				if resp, err := http.DefaultClient.Do(req); err == nil {
					done <- req.Method + " " + resp.Status
					_ = resp.Body.Close()
				}
			}()
		}
		await(t, "the debts", func() bool {
			bob := rights.Who{Name: "bob", By: rights.Password}
			return n.ports.auth.Throttle(bob, "", rights.Read, 0) > time.Second && n.ports.auth.Throttle(bob, "", rights.Write, 0) > time.Second
		})
		post(t, n.testNode, "/topics/readings?lines", strings.Repeat(value+"\n", 4), basicAuth("ann", "secret")...)
		if status, _, got := ask(t, n.testNode, "GET", "/topics/readings/records?format=text", "", basicAuth("ann", "secret")...); status != 200 || len(got) < len(value) {
			t.Errorf("%d, %d bytes", status, len(got))
		}
		if len(done) > 0 {
			t.Errorf("beyond the quota: %s", <-done)
		}
	})
}

func TestCompressed_batchBeyondTheMemoryIsReadByHTTPAndMQTT(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "it takes seconds")
	t.Parallel()
	virtual(t, readBatchBeyondTheMemory)
}

func readBatchBeyondTheMemory(t *testing.T) {
	n := startClusterWith(t, 1, smallBoard)[0]
	nc, err := dialAt(n.mqttAddr())
	noErrors(t, err)
	t.Cleanup(func() { _ = nc.Close() })
	hello := []byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x00\x00\x01c" + "\x82\x09\x00\x01\x00\x04last\x00")
	in := bufio.NewReader(nc)
	noErrors(t, nc.SetDeadline(time.Now().Add(30*time.Second)), errorOf(nc.Write(hello)), errorOf(in.Discard(4+5)))

	// One batch: 400 records of 100 KiB, one that is larger than a node of this size unpacks, and a last one.
	var records []*kgo.Record
	for range 400 {
		records = append(records, &kgo.Record{Key: []byte("other"), Value: make([]byte, 100<<10)})
	}
	records = append(records, &kgo.Record{Key: []byte("other"), Value: make([]byte, 5<<20)}, &kgo.Record{Key: []byte("last"), Value: []byte("21.5")})
	producer := kafkaClient(t, []*testNode{n}, kgo.DefaultProduceTopic("mqtt"), kgo.ManualFlushing(),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(64<<20))
	written := kgo.AbortingFirstErrPromise(producer)
	for _, r := range records {
		producer.Produce(within(t), r, written.Promise())
	}
	noErrors(t, producer.Flush(within(t)), written.Err())

	want := (&mqtt.Packet{Kind: mqtt.PUBLISH, Topic: "last", Payload: []byte("21.5")}).Append(nil, mqtt.V3)
	if got, err := in.Peek(len(want)); !bytes.Equal(got, want) {
		t.Errorf("by MQTT: %q, %v", got, err)
	}
	if r := readRecords(t, n, "/topics/mqtt/records?count=1"); len(r.Records) != 1 || r.Records[0].Offset != 0 {
		t.Errorf("the first: %d records", len(r.Records))
	}
	status, header, body := ask(t, n, "GET", "/topics/mqtt/records?last=2", "")
	if status != 200 || header.Get("Skipped") != "partition=0; offset=400; count=1" || !strings.Contains(body, `"value":"21.5"}],"skipped":[{`) {
		t.Errorf("the last two: %d %v %.500s", status, header, body)
	}
	s := followTopic(t, n, "/topics/mqtt/records?last=2")
	if got := s.next() + s.next(); !strings.Contains(got, "21.5") || !strings.Contains(got, "raise memory-limit") {
		t.Errorf("as a stream: %.500s", got)
	}
	wantEvents(t, n, "MQTT subscribers miss records: offsets 400 to 400 of mqtt")
}

// What a user has committed by Kafka's protocol counts for it by every protocol, and leaves room for others.
func TestGroups_userHasOneShareByEveryProtocol(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, nil)
		n.user("guest", "allow read topic weather")
		n.user("app", "allow read topic weather")
		_, header, _ := ask(t, n.testNode, "GET", "/topics/weather/records", "", basicAuth("app", "secret")...)
		byKafka := kadm.NewClient(kafkaAs(t, n.testNode, "guest", "secret", kgo.RequestRetries(0)))
		n.must(n.native("ann").Admin().CommitGroup(within(t), "first", map[record.TopicPartition]record.Offset{{Topic: "weather"}: 0}))
		next := 0
		name := func() string { // of a group of the first coordinator
			for {
				next++
				name, h := fmt.Sprintf("g%06d", next), fnv.New32a()
				if _, _ = h.Write([]byte(name)); h.Sum32()%metadata.GroupsPartitions == 0 {
					return name
				}
			}
		}
		for _, size := range []int{4000, 0} {
			for refused := false; !refused; {
				offsets := kadm.Offsets{}
				offsets.Add(kadm.Offset{Topic: "weather", LeaderEpoch: -1, Metadata: "m" + strings.Repeat("x", size)})
				refused = byKafka.CommitAllOffsets(within(t), name(), offsets) != nil
			}
		}
		for user, refused := range map[string]bool{"guest": true, "app": false} {
			err := n.native(user).Admin().CommitGroupFor(within(t), "somebody else", "", name(), map[record.TopicPartition]record.Offset{{Topic: "weather"}: 1})
			status, _, said := ask(t, n.testNode, "GET", "/topics/weather/records?group="+name()+"&ack="+header.Get("Cursor"), "", basicAuth(user, "secret")...)
			const fills = `belong to user "guest" at 127.0.0.1`
			if refused != strings.Contains(fmt.Sprint(err), fills) ||
				refused != (status == 503 && strings.Contains(said, "guest")) ||
				(!refused && (err != nil || status != 200)) {
				t.Errorf("%s: natively %v; by HTTP %d %s", user, err, status, said)
			}
		}
		wantEvents(t, n.testNode, `user "guest" at 127.0.0.1 met a limit: the offsets and assignments of a coordinator are at their limit`)
	})
}
