package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"edged/record"
)

func TestProducer_closeReportsDroppedRecordsWithoutACallback(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
		c.addTopic("t", 1)
		cl := c.client()
		lingering := func(callbacks ...func(Ack)) *Producer {
			p := cl.NewProducer(ProducerConfig{Linger: time.Second})
			for _, done := range callbacks {
				if err := p.Produce(t.Context(), Record{Topic: "t"}, done); err != nil {
					t.Fatal(err)
				}
			}
			return p
		}
		p := lingering(nil, func(Ack) {}, nil)
		if err := p.Close(); !errors.Is(err, ErrClosed) || !strings.Contains(err.Error(), "2 of the records") {
			t.Errorf("with two records that have no callback: %v", err)
		}
		if err := p.Close(); err != nil {
			t.Errorf("the second time: %v", err)
		}
		if err := lingering(func(Ack) {}).Close(); err != nil {
			t.Errorf("with a callback: %v", err)
		}
		p = lingering(nil)
		if err := errors.Join(p.Flush(t.Context()), p.Close()); err != nil {
			t.Errorf("after Flush: %v", err)
		}
	})
}

func TestProducer_closeReportsEarlierFailuresWithoutACallback(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
		c.addTopic("t", 1)
		c.partition("t", 0).move(-1)
		p := c.client().NewProducer(ProducerConfig{})
		for _, done := range append(make([]func(Ack), 100), func(Ack) {}) {
			if err := p.Produce(t.Context(), Record{Topic: "t"}, done); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		err := p.Close()
		// The kind of the timeout says whether a retry was on its way at the deadline.
		timeout := context.DeadlineExceeded
		if strings.HasSuffix(fmt.Sprint(err), "may or may not have been written") {
			timeout = record.ErrTimeout
		}
		hasCause := errors.Is(err, timeout) && errors.As(err, new(*record.NotLeaderError))
		if !hasCause || !strings.HasPrefix(err.Error(), "100 of the records") {
			t.Errorf("after 100 timeouts: %v", err)
		}
		if err := p.Close(); err != nil {
			t.Errorf("the second time: %v", err)
		}
	})
}
