package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"edged/record"
)

func writeInline(ctx context.Context, p *Producer, value string) chan Forwarded {
	done := make(chan Forwarded, 1)
	batch := batchOf(value, record.NoProducerID, record.NoSequence)
	p.ForwardInline(ctx, Forward{Topic: "t", Batch: batch, Timeout: time.Minute,
		Done: func(f Forwarded) { done <- f }})
	return done
}

func TestForwardInline_leavesNoGoroutineAndNoSenderOfADeletedTopic(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
		c.addTopic("t", 1)
		p := c.client().NewProducer(ProducerConfig{})
		for i := range record.Offset(3) {
			if done := writeInline(t.Context(), p, "v"); len(done) == 0 || (<-done).BaseOffset != i {
				t.Fatalf("the caller has not written batch %d itself", i)
			}
			p.running.Wait()
		}
		p.forget("t")
		if p.running.Wait(); len(p.mu.senders) != 0 {
			t.Errorf("%d senders are left", len(p.mu.senders))
		}
	})
}

// Callers compete for the sender and give up at any time, while leaders move and nodes die.
func TestForwardInline_writesOnceAndInOrderWhoeverDrives(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *fakeCluster) {
		const callers, each = 3, 150
		c.addTopic("t", 1)
		p, part := c.client().NewProducer(ProducerConfig{}), c.partition("t", 0)
		var results [callers][each]chan Forwarded
		var running sync.WaitGroup
		for caller := range callers {
			running.Go(func() {
				for i := range each {
					timeout, began := time.Duration(i%7)*time.Millisecond, time.Now()
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					results[caller][i] = writeInline(ctx, p, fmt.Sprint(caller, i))
					if cancel(); time.Since(began) > timeout {
						t.Errorf("a caller with a timeout of %v was held for %v", timeout, time.Since(began))
					}
					time.Sleep(time.Duration((i+caller)%5) * 20 * time.Millisecond)
				}
			})
		}
		for i := range 60 {
			time.Sleep(97 * time.Millisecond)
			if part.move(i%4 - 1); i%5 == 0 {
				c.nodes[i%3].kill()
				c.nodes[i%3].start()
			}
		}
		running.Wait()
		p.running.Wait()
		values := part.values()
		if len(values) != callers*each {
			t.Fatalf("the log has %d records", len(values))
		}
		for caller := range callers {
			last := -1
			for i, done := range results[caller] {
				r, at := <-done, slices.Index(values, fmt.Sprint(caller, i))
				if r.Err != nil || r.BaseOffset != record.Offset(at) || at <= last {
					t.Fatalf("batch %d of caller %d is at %d, after %d: %+v", i, caller, at, last, r)
				}
				last = at
			}
		}
	})
}

func TestForwardInline_closeAnswersTheDriver(t *testing.T) {
	for _, wholeClient := range []bool{false, true} {
		inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
			c.addTopic("t", 1)
			c.partition("t", 0).move(-1)
			p := c.client().NewProducer(ProducerConfig{})
			end := p.Close
			if wholeClient {
				end = p.c.Close
			}
			time.AfterFunc(time.Second, func() { _ = end() })
			for _, when := range []string{"during", "after"} {
				if r := <-writeInline(t.Context(), p, when); !errors.Is(r.Err, ErrClosed) {
					t.Errorf("%s Close: %v", when, r.Err)
				}
				synctest.Wait()
			}
		})
	}
}
