package client

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"edged/record"
)

// repeatedBatch returns a batch of equal records.
func repeatedBatch(codec record.Codec, records int, value []byte, headers ...record.Header) record.Batch {
	b := record.NewBuilder(codec, record.MaxDecompressed)
	for range records {
		b.Append(1, nil, value, headers)
	}
	return b.Build()
}

// store commits copies of batches to a partition of topic t.
func (c *fakeCluster) store(partition int32, batches ...record.Batch) {
	p := c.partition("t", partition)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range batches {
		b = slices.Clone(b)
		b.SetBase(p.high, p.epoch)
		p.log = append(p.log, b)
		p.high = b.NextOffset()
	}
}

func mustPoll(t *testing.T, co *Consumer) []Message {
	t.Helper()
	messages, err := co.Poll(ctxFor(t, time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	return messages
}

func TestPoll_returnsTheBatchesOfOneFetch(t *testing.T) {
	for codec := record.None; codec <= record.LZ4; codec++ { // The pooled zstd decoders cannot change bubbles.
		inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
			c.addTopic("t", 1)
			value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 200) }
			for i := range 1000 {
				c.store(0, repeatedBatch(codec, 1, value(i)))
			}
			got := mustPoll(t, consume(t, c.client(), ConsumerConfig{Partitions: []Start{{Topic: "t"}}}))
			if len(got) != 1000 {
				t.Fatalf("%v: one call returns %d of 1000 messages", codec, len(got))
			}
			for i, m := range got {
				if m.Offset != record.Offset(i) || !bytes.Equal(m.Value, value(i)) {
					t.Fatalf("%v: message %d is %+v", codec, i, m)
				}
			}
		})
	}
}

func TestPoll_boundsWhatAFetchExpandsTo(t *testing.T) {
	const mib = 1 << 20
	large := make([]byte, mib)
	value := repeatedBatch(record.Gzip, 1, large)
	header := repeatedBatch(record.Gzip, 1, nil, record.Header{Value: large})
	many := repeatedBatch(record.Gzip, 1000, nil)
	for name, s := range map[string]struct {
		batches     []record.Batch
		bufferBytes int64
		want        []int // want has the number of messages of each call.
	}{
		"values":       {slices.Repeat([]record.Batch{value}, 6), 0, []int{4, 2}},
		"headers":      {slices.Repeat([]record.Batch{header}, 6), 0, []int{4, 2}},
		"small buffer": {[]record.Batch{value, value, value}, 2 * mib, []int{2, 1}},
		"large batch":  {[]record.Batch{value, value, repeatedBatch(record.Gzip, 31, large)}, 0, []int{32, 1}},
		"many records": {
			[]record.Batch{many, many, repeatedBatch(record.Gzip, partRecords+1, nil)}, 0, []int{2000, partRecords, 1},
		},
	} {
		inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
			c.addTopic("t", 1)
			c.store(0, s.batches...)
			co := consume(t, c.client(), ConsumerConfig{Partitions: []Start{{Topic: "t"}}, BufferBytes: s.bufferBytes})
			next := record.Offset(0)
			for _, want := range s.want {
				if got := mustPoll(t, co); len(got) != want || got[0].Offset != next {
					t.Fatalf("%s: %d messages from %d, want %d from %d", name, len(got), got[0].Offset, want, next)
				}
				next += record.Offset(want)
			}
		})
	}
}

func TestPoll_keepsMessagesMarkersAndErrorsInOrder(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
		c.addTopic("t", 1)
		sound := repeatedBatch(record.None, 1, []byte("v"))
		damaged := slices.Clone(sound)
		damaged[len(damaged)-1] ^= 1
		c.store(0, sound, record.Padding(3), sound, record.LostBatch(0, 2, 0), sound, sound, damaged)
		for markers, first := range map[bool][]record.Offset{false: {0, 4}, true: {0, 3, 4}} {
			co := consume(t, c.client(), ConsumerConfig{Partitions: []Start{{Topic: "t"}}, Markers: markers})
			expect := func(wantErr error, want ...record.Offset) {
				t.Helper()
				got, err := co.Poll(ctxFor(t, time.Minute))
				isAt := func(m Message, o record.Offset) bool { return m.Offset == o && m.Marker == (o == 3) }
				if !errors.Is(err, wantErr) || !slices.EqualFunc(got, want, isAt) {
					t.Fatalf("got %v, %v; want offsets %v, %v", got, err, want, wantErr)
				}
			}
			expect(nil, first...)
			expect(ErrSkipped)
			expect(nil, 7, 8)
			expect(record.ErrCorrupt)
		}
	})
}

func TestPoll_partitionsTakeTurns(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
		c.addTopic("t", 2)
		backlog := slices.Repeat([]record.Batch{repeatedBatch(record.None, 100, nil)}, 100)
		c.store(0, backlog...)
		c.store(1, backlog...)
		co := consume(t, c.client(), ConsumerConfig{Partitions: []Start{{Topic: "t"}, {Topic: "t", Partition: 1}}})
		time.Sleep(time.Second)
		previous := int32(-1)
		for range 10 {
			synctest.Wait()
			got := mustPoll(t, co)
			if slices.ContainsFunc(got, func(m Message) bool { return m.Partition == previous }) {
				t.Fatalf("partition %d is in two calls in a row", previous)
			}
			previous = got[0].Partition
		}
	})
}

func TestPart_copiesNoRecordOfACompressedBatch(t *testing.T) {
	const records = 1000
	first := repeatedBatch(record.Snappy, 1, []byte("21.5"))
	second := repeatedBatch(record.Snappy, records, []byte("21.5"))
	second.SetBase(first.NextOffset(), 0)
	var p part
	allocations := testing.AllocsPerRun(10, func() {
		p = part{}
		p.add(first)
		p.add(second)
	})
	if len(p.messages) != 1+records || allocations > records/10 {
		t.Fatalf("%d messages take %.0f allocations", len(p.messages), allocations)
	}
}
