package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/record"
	"edged/transport/wire"
)

// cardCommit is the time of a commit on an SD card.
const cardCommit = 60 * time.Millisecond

// sharedQueue is the queue of partition t/0 in a router.
type sharedQueue struct {
	history
	t        *testing.T
	cluster  *fakeCluster
	part     *fakePartition
	producer *Producer
}

func withSharedQueue(t *testing.T, body func(*testing.T, *sharedQueue)) {
	inBubble(t, 3, func(t *testing.T, c *fakeCluster) {
		c.addTopic("t", 1)
		c.commit = cardCommit
		q := &sharedQueue{t: t, cluster: c, part: c.partition("t", 0)}
		q.part.move(0)
		q.producer = c.client().NewProducer(ProducerConfig{})
		body(t, q)
	})
}

// send forwards a value. Unless f has a batch, that value is the only record.
func (q *sharedQueue) send(value string, f Forward) {
	if f.Batch == nil {
		f.Batch = batchOf(value, record.NoProducerID, record.NoSequence)
	}
	told := q.expect(value)
	f.Topic = "t"
	f.Shared = true
	f.Done = func(r Forwarded) { told(Ack{Offset: r.BaseOffset, Err: r.Err}) }
	q.producer.Forward(f)
}

// want waits for all answers, checks them against the log, and counts them.
func (q *sharedQueue) want(acked, failed int) {
	q.t.Helper()
	if err := q.producer.Flush(ctxFor(q.t, time.Hour)); err != nil {
		q.t.Fatal(err)
	}
	if gotAcked, gotFailed := q.check(q.t, q.part); gotAcked != acked || gotFailed != failed {
		q.t.Errorf("%d batches are acknowledged and %d have failed, want %d and %d", gotAcked, gotFailed, acked, failed)
	}
}

// atLeader has the leader pass each request to a function that may refuse it.
func (q *sharedQueue) atLeader(judge func(wire.ProduceRequest) error) {
	q.cluster.mu.Lock()
	defer q.cluster.mu.Unlock()
	q.cluster.nodes[0].produce = judge
}

func TestShared_mergedBatchesKeepRecordsOffsetsAndTimes(t *testing.T) {
	withSharedQueue(t, func(t *testing.T, q *sharedQueue) {
		var sent []string
		began := time.Now()
		for i := range 100 {
			b := record.NewBuilder([]record.Codec{record.None, record.Gzip, record.Snappy}[i%3], 1<<20)
			value := func(k int) string { return fmt.Sprint(i, strings.Repeat("~", 200), k) }
			for k := range 1 + i%4 {
				stamp := []int64{1_800_000_000_000, 5, record.NoTimestamp}[(i+k)%3]
				key := [][]byte{nil, {}, []byte("key")}[k%3]
				headers := []record.Header{{Key: "from", Value: []byte{byte(i)}}}
				b.Append(stamp, key, []byte(value(k)), headers)
				sent = append(sent, fmt.Sprint(stamp, key == nil, key, value(k), headers))
			}
			q.send(value(0), Forward{Batch: b.Build()})
		}
		q.want(100, 0)
		if took := time.Since(began); took > 3*cardCommit {
			t.Errorf("the batches took %v", took)
		}
		var stored []string
		for _, b := range q.part.log {
			for r, err := range b.Records() {
				if err != nil {
					t.Fatal(err)
				}
				stored = append(stored, fmt.Sprint(r.Timestamp, r.Key == nil, r.Key, string(r.Value), r.Headers))
			}
		}
		if !slices.Equal(stored, sent) {
			t.Errorf("the log has %v, want %v", stored, sent)
		}
		if last := q.part.log[len(q.part.log)-1]; last.Codec() == record.None {
			t.Error("the merged batch is not compressed")
		}
	})
}

func TestShared_storesEachBatchOnceThroughFailovers(t *testing.T) {
	withSharedQueue(t, func(_ *testing.T, q *sharedQueue) {
		random := q.cluster.rand
		for i := range 5000 {
			q.send(fmt.Sprint("v", i), Forward{Timeout: time.Minute})
			<-time.After(time.Millisecond)
			switch random.IntN(400) {
			case 0, 1:
				q.part.move(random.IntN(4) - 1)
			case 2:
				q.cluster.nodes[random.IntN(3)].restartIn("fake")
			}
		}
		q.part.move(0)
		q.want(5000, 0)
	})
}

func refuseKeyless(_ string, b record.Batch) error {
	if strings.Contains(string(b), "keyless") {
		return record.ErrInvalidRequest
	}
	return nil
}

func TestShared_aStreamOfBadBatchesSlowsNobody(t *testing.T) {
	withSharedQueue(t, func(t *testing.T, q *sharedQueue) {
		q.atLeader(func(r wire.ProduceRequest) error { return refuseKeyless(r.Topic, r.Batch) })
		q.producer.c.cfg.Local = &LocalNode{Check: refuseKeyless}
		for i := range 1000 {
			q.send(fmt.Sprint("v", i), Forward{})
			q.send(fmt.Sprint("keyless", i), Forward{})
			<-time.After(5 * time.Millisecond)
		}
		ended := time.Now()
		q.want(1000, 1000)
		if waited := time.Since(ended); waited > 2*cardCommit {
			t.Errorf("the last batch has waited for %v", waited)
		}
	})
}

func TestShared_aBurstWaitsForOneCommit(t *testing.T) {
	withSharedQueue(t, func(t *testing.T, q *sharedQueue) {
		q.send("first", Forward{})
		q.want(1, 0)
		began := time.Now()
		for i := range 100 {
			q.send(fmt.Sprint("v", i), Forward{})
			<-time.After(50 * time.Microsecond)
		}
		q.want(101, 0)
		if took := time.Since(began); took > cardCommit*3/2 {
			t.Errorf("the burst took %v", took)
		}
	})
}

func TestShared_aBadBatchFailsAlone(t *testing.T) {
	withSharedQueue(t, func(_ *testing.T, q *sharedQueue) {
		q.atLeader(func(r wire.ProduceRequest) error { return refuseKeyless(r.Topic, r.Batch) })
		for i := range 300 {
			q.send(fmt.Sprint("v", i), Forward{})
			if i%100 == 50 {
				q.send(fmt.Sprint("keyless", i), Forward{})
			}
			<-time.After(time.Millisecond)
		}
		q.want(300, 3)
	})
}

func TestShared_aMergedBatchHasTheStrongestAcksAndOneEra(t *testing.T) {
	withSharedQueue(t, func(t *testing.T, q *sharedQueue) {
		q.atLeader(func(r wire.ProduceRequest) error {
			has := func(word string) bool { return strings.Contains(string(r.Batch), word) }
			if (has("durable") && r.Acks != wire.AcksAll) || (has("durable") && has("stepped")) {
				t.Errorf("a batch with acks=%d is %q", r.Acks, r.Batch)
			}
			return nil
		})
		for i := range 20 {
			q.send(fmt.Sprint("v", i), Forward{Acks: AcksNone})
		}
		q.send("durable", Forward{Acks: AcksAll})
		q.send("last", Forward{Acks: AcksLeader})
		q.send("stepped", Forward{Era: 1})
		q.want(23, 0)
	})
}

func TestShared_theTimeInAMovingQueueDoesNotCount(t *testing.T) {
	withSharedQueue(t, func(_ *testing.T, q *sharedQueue) {
		for i := range 500 { // The eras keep the batches apart, so that they take 6 s.
			q.send(fmt.Sprint("v", i), Forward{Timeout: time.Second, Era: int64(i)})
		}
		q.want(500, 0)
	})
}

func TestShared_aStandingQueueSendsNoOverdueBatch(t *testing.T) {
	withSharedQueue(t, func(t *testing.T, q *sharedQueue) {
		q.cluster.commit = time.Minute
		began := time.Now()
		for i := range 100 {
			q.send(fmt.Sprint("v", i), Forward{Timeout: 10 * time.Second})
		}
		q.want(0, 100)
		isUnwritten := func(a Ack) bool { return errors.Is(a.Err, context.DeadlineExceeded) }
		unknown := len(slices.DeleteFunc(q.acks, isUnwritten))
		if took := time.Since(began); unknown != maxInFlight || took > 11*time.Second {
			t.Errorf("after %v, %d batches may have been written", took, unknown)
		}
	})
}

func TestShared_aShortTimeoutInterruptsNoOtherBatch(t *testing.T) {
	withSharedQueue(t, func(_ *testing.T, q *sharedQueue) {
		q.cluster.commit = 500 * time.Millisecond
		q.send("hasty", Forward{Timeout: 100 * time.Millisecond})
		q.send("patient", Forward{})
		q.want(1, 1)
	})
}
