package wiring

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/node/address"
	"edged/node/address/sharedaddr"
	"edged/node/health/verdict"
	"edged/record"
	"edged/transport/wire"
)

// testHolder is the holder's end of a lease of 127.0.0.1, where all clients of these tests connect.
type testHolder struct {
	requests net.Conn // Its close ends the lease gracefully.
	state    atomic.Value
	ended    chan struct{}
}

// twoPipes is a connection whose directions close separately.
type twoPipes struct {
	net.Conn
	in net.Conn
}

func (p twoPipes) Read(b []byte) (int, error) { return p.in.Read(b) }

func (p twoPipes) Close() error {
	_ = p.in.Close() // The close of a pipe does not fail.
	return p.Conn.Close()
}

// holdAt begins a lease. Like a real holder, it takes a silence of 2 s for the end.
func holdAt(t *testing.T, n *testNode) *testHolder {
	t.Helper()
	requests, in := net.Pipe()
	reports, out := net.Pipe()
	h := &testHolder{requests: requests, ended: make(chan struct{})}
	go n.reach.ServeLease(twoPipes{out, in})
	go func() {
		defer close(h.ended)
		defer func() { _ = reports.Close() }()
		decoder := json.NewDecoder(reports)
		var report sharedaddr.Report
		for reports.SetReadDeadline(time.Now().Add(2*time.Second)) == nil && decoder.Decode(&report) == nil {
			h.state.Store(report.State)
		}
	}()
	noErrors(t, sharedaddr.Request(requests, sharedaddr.Terms{Addr: netip.MustParseAddr("127.0.0.1")}))
	await(t, "a ready report", h.isReady)
	return h
}

func (h *testHolder) isReady() bool { return h.state.Load() == sharedaddr.Ready }

func (h *testHolder) hasEnded() bool {
	select {
	case <-h.ended:
		return true
	default:
		return false
	}
}

// startForLease starts nodes on cards with the topic "one".
func startForLease(t *testing.T, size int) ([]*testNode, []*slowCard) {
	t.Helper()
	var cards []*slowCard
	nodes := startProxiesWith(t, size, func(_ *Config, o *Options) {
		card := &slowCard{FS: virtualDisk}
		cards = append(cards, card)
		o.FS = card
	})
	t.Cleanup(func() { eachCard(cards, (*slowCard).release) })
	_, err := nodes[0].Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "one", Partitions: 1})
	noErrors(t, err)
	awaitSettled(t, nodes)
	return nodes, cards
}

// writeOnHeldCards holds the cards, and begins one write by each protocol. finish waits for their acknowledgements.
func writeOnHeldCards(t *testing.T, n *testNode, cards []*slowCard, protocols ...connectWriter) (finish func()) {
	t.Helper()
	var writes []writeOnce
	for i, connect := range protocols {
		write := connect(t, n, fmt.Sprint("writer", i))
		noErrors(t, write("first"))
		writes = append(writes, write)
	}
	pause(t, time.Second)
	eachCard(cards, (*slowCard).hold)
	var writers sync.WaitGroup
	for i, write := range writes {
		writers.Go(func() {
			if err := write("in hand"); err != nil {
				t.Errorf("writer %d: %v", i, err)
			}
		})
	}
	pause(t, 100*time.Millisecond)
	return writers.Wait
}

func TestLease_endsAfterTheAnswersInHand(t *testing.T) {
	t.Parallel()
	protocols := map[string]connectWriter{"kafka": kafkaWriter, "http": httpWriter, "mqtt": mqttWriter}
	for _, c := range []struct {
		protocol               string
		holderStops, nodeStops bool
	}{
		{"kafka", true, false}, {"http", true, false}, {"mqtt", true, false},
		{"kafka", false, true}, {"http", true, true},
	} {
		t.Run(fmt.Sprintf("%s,holder=%t,node=%t", c.protocol, c.holderStops, c.nodeStops), func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				nodes, cards := startForLease(t, 3)
				h := holdAt(t, nodes[0])
				finish := writeOnHeldCards(t, nodes[0], cards, protocols[c.protocol])
				if c.holderStops {
					noErrors(t, h.requests.Close())
				}
				if c.nodeStops {
					nodes[0].cancel()
				}
				pause(t, 2300*time.Millisecond)
				if h.hasEnded() || !h.isReady() {
					t.Error("the address is given up before the answer")
				}
				if late := (&sensor{id: "late"}); late.connect(nodes[0].Addrs().MQTT) == nil {
					t.Error("a new MQTT client is taken at an address that is leaving")
				}
				eachCard(cards, (*slowCard).release)
				finish()
				await(t, "the end of the lease", h.hasEnded)
			})
		})
	}
}

// halfClosable stands in for TCP's half-close, which the virtual network lacks.
type halfClosable struct{ net.Conn }

func (c halfClosable) CloseWrite() error { return c.Close() }

func connectHalfClosable(t *testing.T, n *testNode) *device {
	t.Helper()
	ln, err := n.bindSocket(t.Context(), "127.0.0.1:0")
	noErrors(t, err)
	defer func() { noErrors(t, ln.Close()) }()
	go func() {
		if nc, err := ln.Accept(); err == nil {
			n.mqtt.srv.Handle(halfClosable{nc})
		}
	}()
	return dialDeviceAt(t, ln.Addr().String(), "idle", false)
}

func TestLease_endsAtOnceWithNothingInHand(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, _ := startForLease(t, 1)
		n := nodes[0]
		h := holdAt(t, n)
		noErrors(t, kafkaWriter(t, n, "")("idle"))
		idle := connectHalfClosable(t, n)
		stream := dialUntilEnd(t, n.Addrs().HTTP)
		const follow = "GET /topics/one/records HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n"
		noErrors(t, errorOf(io.WriteString(stream, follow)))
		events, err := http.ReadResponse(bufio.NewReader(stream), nil)
		noErrors(t, err)
		pause(t, time.Second)

		began := time.Now()
		noErrors(t, h.requests.Close())
		<-h.ended
		if took := time.Since(began); took > address.AnswerTime {
			t.Errorf("the lease has ended after %v", took)
		}
		if events.Header.Get("Content-Type") != "text/event-stream" {
			t.Errorf("the answer is no stream: %v", events)
		}
		noErrors(t, errorOf(io.ReadAll(events.Body)), events.Body.Close())
		noErrors(t, idle.nc.SetReadDeadline(time.Now().Add(address.AnswerTime)))
		if last, err := idle.r.ReadByte(); !errors.Is(err, io.EOF) {
			t.Errorf("the MQTT client gets %#x and %v, want a plain close", last, err)
		}
	})
}

func TestLease_closesNothingForASlowDiskWithoutASuccessor(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				nodes, cards := startForLease(t, size)
				var holders []*testHolder
				for _, n := range nodes {
					holders = append(holders, holdAt(t, n))
				}
				finish := writeOnHeldCards(t, nodes[0], cards, kafkaWriter, httpWriter)
				pause(t, verdict.StalledAfter+time.Second)
				if nodes[0].reach.Verdict().Cause != verdict.DiskStalled || !holders[0].isReady() {
					t.Errorf("the verdict is %v, and the report %v", nodes[0].reach.Verdict(), holders[0].state.Load())
				}
				eachCard(cards, (*slowCard).release)
				finish()
			})
		})
	}
}

func TestLease_aSlowDiskLetsGoForASuccessor(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, cards := startForLease(t, 3)
		h := holdAt(t, nodes[0])
		holdAt(t, nodes[1])
		finish := writeOnHeldCards(t, nodes[1], cards[:1], httpWriter)
		pause(t, verdict.StalledAfter+time.Second)
		if h.isReady() {
			t.Error("the node keeps the address, although another node is ready")
		}
		cards[0].release()
		finish()
	})
}

// The network lets a proxy forward fewer batches in the time of a drain than the producer has sent.
func TestLease_storesNoBatchOfALongQueueWithoutItsAcknowledgement(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		leader, others := startForStop(t)
		h := holdAt(t, others[0])
		nc := dialUntilEnd(t, natAddr(others[0]))
		const batches = 500
		// No two batches fit into this limit, so the proxy cannot merge them.
		limit := wire.AlterTopicRequest{Name: "one", Set: map[string]string{"max.message.bytes": "1024"}}
		noErrors(t, others[0].Broker().AlterTopic(within(t), limit))
		req := &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 30_000}
		var requests []byte
		for i := range int32(batches) {
			batch := record.NewBuilder(record.None, 1<<10)
			batch.Append(time.Now().UnixMilli(), nil, fmt.Appendf(nil, "%600d", i), nil)
			req.Topics = []kmsg.ProduceRequestTopic{
				{Topic: "one", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}},
			}
			requests = slices.Concat(requests, kmsg.NewRequestFormatter().AppendRequest(nil, req, i))
		}
		noErrors(t, errorOf(nc.Write(requests)))
		pause(t, 200*time.Millisecond)
		noErrors(t, h.requests.Close())

		acknowledged := 0
		var head struct{ Size, Correlation int32 }
		for binary.Read(nc, binary.BigEndian, &head) == nil {
			body := make([]byte, int(head.Size)-binary.Size(head.Correlation))
			resp := kmsg.ProduceResponse{Version: req.Version}
			noErrors(t, errorOf(io.ReadFull(nc, body)), resp.ReadFrom(body))
			if resp.Topics[0].Partitions[0].ErrorCode == 0 {
				acknowledged++
			}
		}
		pause(t, 5*time.Second)
		if stored := len(readAll(t, leader, "one")); stored != acknowledged || stored == 0 || stored == batches {
			t.Errorf("of %d batches, %d are stored and %d acknowledged", batches, stored, acknowledged)
		}
	})
}
