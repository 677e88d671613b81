package wiring

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/client"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// writeOnce writes one value to the topic "one", and returns nil if the value is acknowledged.
type writeOnce func(value string) error

// connectWriter connects a writer with a unique name to a node.
type connectWriter func(t *testing.T, n *testNode, name string) writeOnce

func kafkaWriter(t *testing.T, n *testNode, _ string) writeOnce {
	nc := dialUntilEnd(t, natAddr(n))
	return func(value string) error {
		batch := record.NewBuilder(record.None, 1<<10)
		batch.Append(time.Now().UnixMilli(), nil, []byte(value), nil)
		req := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 10_000}
		req.Topics = []kmsg.ProduceRequestTopic{
			{Topic: "one", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}},
		}
		if _, err := nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
			return err
		}
		return readProduceAnswer(nc, req.Version)
	}
}

// readProduceAnswer returns the error of the first partition in the next response.
func readProduceAnswer(nc net.Conn, version int16) error {
	var head struct{ Size, Correlation int32 }
	if err := binary.Read(nc, binary.BigEndian, &head); err != nil {
		return err
	}
	body := make([]byte, int(head.Size)-binary.Size(head.Correlation))
	if _, err := io.ReadFull(nc, body); err != nil {
		return err
	}
	resp := kmsg.ProduceResponse{Version: version}
	if err := resp.ReadFrom(body); err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

func httpWriter(_ *testing.T, n *testNode, _ string) writeOnce {
	url := "http://" + n.Addrs().HTTP + "/topics/one"
	return func(value string) error {
		resp, err := http.Post(url, "text/plain", strings.NewReader(value))
		if err != nil {
			return err
		}
		body, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", resp.Status, body)
		}
		return errors.Join(err, resp.Body.Close())
	}
}

func mqttWriter(t *testing.T, n *testNode, name string) writeOnce {
	s := &sensor{id: name, qos: 1}
	if err := s.connect(n.Addrs().MQTT); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.nc.Close() })
	return func(value string) error { return s.publish("$kafka/one/key", value, 1, false) }
}

// nativeWriter goes on at the other nodes, so its writes never fail.
func nativeWriter(t *testing.T, n *testNode, _ string) writeOnce {
	producer := native(t, client.Config{Nodes: []string{n.Addrs().Native}}).NewProducer(client.ProducerConfig{})
	return func(value string) error {
		_, err := producer.ProduceSync(t.Context(), client.Record{Topic: "one", Value: []byte(value)})
		return err
	}
}

func dialUntilEnd(t *testing.T, addr string) net.Conn {
	t.Helper()
	nc, err := dialAt(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	return nc
}

// startForStop returns the leader of the topic "one" and two other nodes. Their network is slow enough for a request to
// be under way at any time.
func startForStop(t *testing.T) (leader *testNode, others []*testNode) {
	t.Helper()
	nodes := startProxiesWith(t, 3, func(c *Config, _ *Options) { c.MQTTAddr = "127.0.0.1:0" })
	_, err := nodes[0].Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "one", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	awaitSettled(t, nodes)
	virtualNetwork.SetLatency(10 * time.Millisecond)
	leader = leaderOf(t, nodes, "one")
	return leader, slices.DeleteFunc(nodes, func(n *testNode) bool { return n == leader })
}

// writeAcrossStop has clients of each protocol write through one node while a node stops. Each client ends at its first
// error. The log must then hold exactly the acknowledged values, because the client would repeat any other value.
func writeAcrossStop(t *testing.T, entry, stopped, survivor *testNode) (failures []error) {
	t.Helper()
	const clientsPerProtocol = 4
	protocols := map[string]connectWriter{
		"kafka": kafkaWriter, "http": httpWriter, "mqtt": mqttWriter, "native": nativeWriter,
	}
	var mu sync.Mutex
	acknowledged := map[string]bool{}
	var writers sync.WaitGroup
	end := make(chan struct{})
	run := func(name string, write writeOnce) {
		for i := 0; ; i++ {
			value := fmt.Sprint(name, "-", i)
			err := write(value)
			mu.Lock()
			if err == nil {
				acknowledged[value] = true
			} else {
				failures = append(failures, fmt.Errorf("%s: %w", value, err))
			}
			mu.Unlock()
			select {
			case <-end:
				return
			default:
			}
			if err != nil {
				return
			}
		}
	}
	for protocol, connect := range protocols {
		for i := range clientsPerProtocol {
			name := fmt.Sprint(protocol, i)
			write := connect(t, entry, name)
			writers.Go(func() { run(name, write) })
			pause(t, 7*time.Millisecond) // The clients must not be in step.
		}
	}
	pause(t, time.Second)
	stopped.stop()
	pause(t, time.Second)
	close(end)
	writers.Wait()

	for protocol := range protocols {
		if !acknowledged[protocol+"0-0"] {
			t.Errorf("%s has written nothing: %v", protocol, failures)
		}
	}
	for _, r := range readAll(t, survivor, "one") {
		if !acknowledged[string(r.Value)] {
			t.Errorf("%s is stored twice, or without an acknowledgement", r.Value)
		}
		delete(acknowledged, string(r.Value))
	}
	if len(acknowledged) > 0 {
		t.Errorf("acknowledged and not stored: %v", acknowledged)
	}
	return failures
}

func TestStop_answersTheWritesThatItHasForwarded(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		leader, others := startForStop(t)
		writeAcrossStop(t, others[0], others[0], leader)
	})
}

func TestStop_leaderAnswersTheWritesOfItsOwnClients(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it takes seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		leader, others := startForStop(t)
		writeAcrossStop(t, leader, leader, others[0])
	})
}

func TestStop_ofTheLeaderIsNotNoticedBehindAnotherNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		leader, others := startForStop(t)
		if failures := writeAcrossStop(t, others[0], leader, others[1]); len(failures) > 0 {
			t.Errorf("writes have failed: %v", failures)
		}
	})
}

func TestStop_waitsOnlyOneStepForAStalledUpload(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		const half = "POST /topics/t HTTP/1.1\r\nHost: localhost\r\nContent-Length: 8\r\n\r\nhalf"
		if _, err := io.WriteString(dialUntilEnd(t, n.Addrs().HTTP), half); err != nil {
			t.Fatal(err)
		}
		pause(t, time.Second)
		began := time.Now()
		n.stop()
		if took := time.Since(began); took > shutdownTimeout+time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}
