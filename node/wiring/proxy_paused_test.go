package wiring

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
	"edged/transport/wire"
)

// rawProducer writes to partition 0 of the topic "t", and never repeats a batch by itself.
type rawProducer struct {
	t  *testing.T
	nc net.Conn
}

const rawProduceVersion = 7

func newRawProducer(t *testing.T, n *testNode) rawProducer {
	return rawProducer{t, dialUntilEnd(t, n.Addrs().Kafka)}
}

func (p rawProducer) send(acks int16, batch record.Batch) {
	p.t.Helper()
	req := &kmsg.ProduceRequest{Version: rawProduceVersion, Acks: acks, TimeoutMillis: 30_000}
	partitions := []kmsg.ProduceRequestTopicPartition{{Records: batch}}
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: partitions}}
	_, err := p.nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1))
	noErrors(p.t, err)
}

// store sends a batch, and checks the answer.
func (p rawProducer) store(batch record.Batch, want error) {
	p.t.Helper()
	p.send(wire.AcksAll, batch)
	p.expect(want)
}

func (p rawProducer) expect(want error) {
	p.t.Helper()
	if err := readProduceAnswer(p.nc, rawProduceVersion); !errors.Is(err, want) {
		p.t.Fatalf("the answer is %v, want %v", err, want)
	}
}

func batchOfProducer(id int64, sequence int32, value string) record.Batch {
	batch := plainBatch(value)
	batch.SetProducer(id, 0, sequence)
	return batch
}

// startPausable starts proxies, and returns a function that tells them that they have just been paused.
func startPausable(t *testing.T, size int) (nodes []*testNode, resume func()) {
	var resumedAt atomic.Pointer[time.Time]
	resumedAt.Store(&time.Time{})
	nodes = startProxiesWith(t, size, func(_ *Config, o *Options) {
		o.Resumed = func() time.Time { return *resumedAt.Load() }
	})
	appendAt(t, nodes, 1000)
	return nodes, func() {
		pause(t, time.Millisecond)
		resumedAt.Store(new(time.Now()))
	}
}

// moveOn lets the client of all raw producers write through another node than its proxy.
func moveOn(t *testing.T, nodes []*testNode) {
	other := nodes[(followerOf(nodes)+1)%len(nodes)]
	newRawProducer(t, other).store(plainBatch("elsewhere"), nil)
}

func TestProxy_aPauseFailsNothingOfAClientThatHasStayed(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const latency, batches = 20 * time.Millisecond, 8
		nodes, resume := startPausable(t, 3)
		p := newRawProducer(t, nodes[followerOf(nodes)])
		p.store(plainBatch("before"), nil)
		pause(t, 2*time.Second) // The router merges nothing after that time.
		virtualNetwork.SetLatency(latency)
		for range batches {
			p.send(wire.AcksAll, plainBatch("in the router"))
		}
		pause(t, 2*latency)
		resume()
		p.send(wire.AcksAll, plainBatch("in the socket"))
		for range batches + 1 {
			p.expect(nil)
		}

		// A quiet client is no evidence of a move.
		pause(t, 10*time.Second)
		p.send(wire.AcksAll, plainBatch("after a quiet time"))
		pause(t, latency-2*time.Millisecond)
		resume()
		p.expect(nil)
	})
}

func TestProxy_anAbsentNodeIsNoEvidenceOfAMove(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, resume := startPausable(t, 3)
		at := followerOf(nodes)
		p := newRawProducer(t, nodes[at])
		nodes[(at+1)%len(nodes)].die()
		pause(t, 5*time.Second)
		p.store(plainBatch("before"), nil)
		resume()
		p.store(plainBatch("in the socket"), nil)
	})
}

func TestProxy_asksANodeThatItHasDeclaredDead(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, resume := startPausable(t, 3)
		proxy := nodes[followerOf(nodes)]
		others := slices.DeleteFunc(slices.Clone(nodes), func(n *testNode) bool { return n == proxy })
		follower := others[followerOf(others)]
		p := newRawProducer(t, proxy)
		p.store(plainBatch("before"), nil)
		newRawProducer(t, follower).store(plainBatch("elsewhere"), nil)
		resume()
		proxy.view.Declare(follower.view.Self(), false)
		p.store(plainBatch("old"), kerr.NotLeaderForPartition)
	})
}

func TestProxy_aPauseFailsOnlyTheWaitingBatchesThatCouldBeReordered(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, resume := startPausable(t, 3)
		proxy := nodes[followerOf(nodes)]
		p, quiet := newRawProducer(t, proxy), newRawProducer(t, proxy)
		p.store(plainBatch("before"), nil)
		moveOn(t, nodes)
		resume()
		p.send(wire.AcksAll, plainBatch("old"))
		p.send(wire.AcksNone, plainBatch("unanswered"))
		p.send(wire.AcksLeader, plainBatch("old"))
		p.expect(kerr.NotLeaderForPartition)
		p.expect(kerr.NotLeaderForPartition)
		pause(t, 10*time.Millisecond)
		p.store(plainBatch("ahead of the retry"), kerr.NotLeaderForPartition)
		p.store(batchOfProducer(7, 0, "idempotent"), nil)
		pause(t, 100*time.Millisecond)
		p.store(plainBatch("retry"), nil)
		quiet.store(plainBatch("new"), nil)

		want := []string{"x", "before", "elsewhere", "unanswered", "idempotent", "retry", "new"}
		var stored []string
		for _, r := range consume(t, nodes, "t", len(want)) {
			stored = append(stored, string(r.Value))
		}
		if !slices.Equal(stored, want) {
			t.Errorf("the log has %q, want %q", stored, want)
		}
	})
}

func TestProxy_aPauseFailsTheBatchesInTheRouter(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const latency = 50 * time.Millisecond
		nodes, resume := startPausable(t, 3)
		p := newRawProducer(t, nodes[followerOf(nodes)])
		p.store(plainBatch("before"), nil)
		moveOn(t, nodes)
		pause(t, 2*time.Second) // The router merges nothing after that time.
		virtualNetwork.SetLatency(latency)
		const sent, waiting = 5, 3
		for range sent + waiting {
			p.send(wire.AcksAll, plainBatch("v"))
		}
		pause(t, 2*latency)
		resume()
		for range sent {
			p.expect(nil)
		}
		for range waiting {
			p.expect(kerr.NotLeaderForPartition)
		}
	})
}

func TestProxy_aSingleNodeFailsNothingAfterAPause(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, resume := startPausable(t, 1)
		p := newRawProducer(t, nodes[0])
		p.store(plainBatch("before"), nil)
		resume()
		p.store(plainBatch("old"), nil)
	})
}

// mutedConn is a connection between nodes whose writes wait until a time.
type mutedConn struct {
	net.Conn
	until *atomic.Pointer[time.Time]
}

func (c mutedConn) Write(b []byte) (int, error) {
	<-time.After(time.Until(*c.until.Load()))
	return c.Conn.Write(b)
}

func TestProxy_aLaterBatchDoesNotBecomeTheFirstAfterASilence(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var mutedUntil atomic.Pointer[time.Time]
		mutedUntil.Store(&time.Time{})
		nodes := startProxiesWith(t, 3, func(_ *Config, o *Options) {
			dial := o.Dial
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				nc, err := dial(ctx, addr)
				if err != nil {
					return nil, err
				}
				return mutedConn{nc, &mutedUntil}, nil
			}
		})
		appendAt(t, nodes, 1000)
		at := followerOf(nodes)
		p, other := newRawProducer(t, nodes[at]), newRawProducer(t, nodes[(at+1)%len(nodes)])
		p.store(batchOfProducer(1, 5, "from another cluster"), nil)

		pause(t, time.Second)
		mutedUntil.Store(new(time.Now().Add(400 * time.Millisecond))) // No node is declared dead for that.
		p.store(batchOfProducer(2, 1, "second"), kerr.NotEnoughReplicas)
		p.store(batchOfProducer(2, 2, "third"), kerr.NotEnoughReplicas)
		other.store(batchOfProducer(2, 0, "first"), nil)
		p.store(batchOfProducer(2, 1, "second"), nil)
		newRawProducer(t, nodes[at]).store(batchOfProducer(1, 6, "of a known producer"), nil)

		pause(t, 4*time.Second)
		p.store(batchOfProducer(3, 5, "from another cluster"), kerr.NotEnoughReplicas)
		pause(t, time.Second)
		p.store(batchOfProducer(3, 5, "from another cluster"), nil)

		nodes[(at+1)%len(nodes)].die()
		pause(t, 3500*time.Millisecond)
		p.store(batchOfProducer(4, 5, "from another cluster"), kerr.NotEnoughReplicas)
		pause(t, 5*time.Second)
		p.store(batchOfProducer(4, 5, "from another cluster"), nil)
	})
}
