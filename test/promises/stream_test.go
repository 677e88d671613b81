//go:build linux

package promises

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"edged/client"
	"edged/transport/wire"
)

// streamPartitions is how many partitions the topic of a stream has.
const streamPartitions = 4

// stream is one client that writes to a topic and one that reads along. In each partition the values
// are 0, 1, 2 and so on, so a record that is lost, doubled or out of order shows at once.
type stream struct {
	t     testing.TB
	topic string
	stop  context.CancelFunc // ends the writer
	flush func() error

	writing, reading sync.WaitGroup
	endReader        context.CancelFunc

	mu       sync.Mutex
	sent     [streamPartitions]int
	acked    int
	read     [streamPartitions]int // the next value that the reader expects
	repeated int
}

// send sends a value to a partition and calls done once, with what became of it.
type send func(ctx context.Context, partition int32, value []byte, done func(error)) error

func (s *stream) begin(write send, read func(ctx context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	readCtx, endReader := context.WithCancel(context.Background())
	s.stop, s.endReader = stop, endReader
	s.t.Cleanup(func() { // of a test that failed on the way
		stop()
		s.writing.Wait()
		endReader()
		s.reading.Wait()
	})
	s.writing.Go(func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for i := 0; ; i++ {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			s.write(int32(i%streamPartitions), write)
		}
	})
	s.reading.Go(func() {
		for readCtx.Err() == nil {
			if err := read(readCtx); err != nil && readCtx.Err() == nil {
				s.t.Errorf("the reader of %s: %v", s.topic, err)
				return
			}
		}
	})
}

func (s *stream) write(partition int32, write send) {
	s.mu.Lock()
	value := s.sent[partition]
	s.sent[partition]++
	s.mu.Unlock()
	done := func(err error) {
		if err != nil {
			s.t.Errorf("%s/%d: value %d: %v", s.topic, partition, value, err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.acked++
	}
	if err := write(context.Background(), partition, strconv.AppendInt(nil, int64(value), 10), done); err != nil {
		done(err)
	}
}

// got takes what the reader has read.
func (s *stream) got(partition int32, value []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch v, err := strconv.Atoi(string(value)); {
	case err != nil || v > s.read[partition]:
		s.t.Errorf("%s/%d: the reader got %q after %d", s.topic, partition, value, s.read[partition]-1)
	case v < s.read[partition]:
		s.repeated++
	default:
		s.read[partition]++
	}
}

// awaitProgress waits until a good number of records more has been acknowledged and read.
func (s *stream) awaitProgress() {
	s.t.Helper()
	const more = 100
	count := func() (acked, read int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, n := range s.read {
			read += n
		}
		return s.acked, read
	}
	acked, read := count()
	eventually(s.t, s.topic+" goes on", func() error {
		if a, r := count(); a < acked+more || r < read+more {
			return fmt.Errorf("%d acknowledged and %d read since, want %d", a-acked, r-read, more)
		}
		return nil
	})
}

// finish ends the writer, waits for the reader, and checks the whole log.
func (s *stream) finish(all *session) {
	s.t.Helper()
	s.stop()
	s.writing.Wait()
	if err := s.flush(); err != nil {
		s.t.Errorf("%s: not all records were answered: %v", s.topic, err)
	}
	eventually(s.t, "the reader of "+s.topic+" gets all", func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.read != s.sent {
			return fmt.Errorf("it has %v of %v", s.read, s.sent)
		}
		return nil
	})
	s.endReader()
	s.reading.Wait()
	ends, err := all.kafka.ListEndOffsets(all.ctx(), s.topic)
	all.must(err)
	ends.Each(func(o kadm.ListedOffset) {
		if o.Err != nil || o.Offset != int64(s.sent[o.Partition]) {
			s.t.Errorf("%s/%d has %d records of %d, %v", s.topic, o.Partition, o.Offset, s.sent[o.Partition], o.Err)
		}
	})
	cl, err := kgo.NewClient(append(slices.Clip(all.login), kgo.SeedBrokers(all.nodes[0].addr.Kafka), kgo.ConsumeTopics(s.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	all.must(err)
	defer cl.Close()
	for next := [streamPartitions]int{}; next != s.sent; {
		fetches := cl.PollFetches(all.ctx())
		all.must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) != strconv.Itoa(next[r.Partition]) {
				s.t.Fatalf("%s/%d has %q at offset %d, want %d", s.topic, r.Partition, r.Value, r.Offset, next[r.Partition])
			}
			next[r.Partition]++
		})
	}
	s.t.Logf("%s: %v records, %d of them read again", s.topic, s.sent, s.repeated)
}

// nativeStream writes and reads with the Go client.
func nativeStream(s *session, topic string) *stream {
	st := &stream{t: s.t, topic: topic}
	p := s.cl.NewProducer(client.ProducerConfig{DeliveryTimeout: waitTimeout})
	st.flush = func() error { return p.Flush(s.ctx()) }
	cfg := client.ConsumerConfig{}
	for i := range int32(streamPartitions) {
		cfg.Partitions = append(cfg.Partitions, client.From(topic, i, wire.AtStart))
	}
	co, err := s.cl.NewConsumer(cfg)
	s.must(err)
	st.begin(func(ctx context.Context, partition int32, value []byte, done func(error)) error {
		return p.ProduceTo(ctx, partition, client.Record{Topic: topic, Value: value}, func(a client.Ack) { done(a.Err) })
	}, func(ctx context.Context) error {
		messages, err := co.Poll(ctx)
		for _, m := range messages {
			st.got(m.Partition, m.Value)
		}
		return err
	})
	return st
}

// kafkaStream writes with an idempotent producer of Kafka's protocol and reads as a consumer group.
func kafkaStream(s *session, topic string) *stream {
	st := &stream{t: s.t, topic: topic}
	var seeds []string
	for _, n := range s.nodes {
		seeds = append(seeds, n.addr.Kafka)
	}
	login := slices.Clip(s.login)
	p, err := kgo.NewClient(append(login, kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(topic))...)
	s.must(err)
	co, err := kgo.NewClient(append(login, kgo.SeedBrokers(seeds...), kgo.ConsumerGroup("upgrade"), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.AutoCommitInterval(500*time.Millisecond))...)
	s.must(err)
	s.t.Cleanup(func() {
		p.Close()
		co.Close()
	})
	st.flush = func() error { return p.Flush(s.ctx()) }
	st.begin(func(ctx context.Context, partition int32, value []byte, done func(error)) error {
		p.Produce(ctx, &kgo.Record{Partition: partition, Value: value}, func(_ *kgo.Record, err error) { done(err) })
		return nil
	}, func(ctx context.Context) error {
		fetches := co.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) { st.got(r.Partition, r.Value) })
		return fetches.Err()
	})
	return st
}
