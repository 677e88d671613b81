package client

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// bufferRecords gives a new producer one record for each callback.
func bufferRecords(t *testing.T, cl *Client, cfg ProducerConfig, topic string, callbacks ...func(Ack)) *Producer {
	t.Helper()
	p := cl.NewProducer(cfg)
	for _, done := range callbacks {
		if err := p.Produce(t.Context(), Record{Topic: topic}, done); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func TestShutdown_sendsWhatItCanAndCountsTheRest(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
		c.addTopic("up", 1)
		c.addTopic("down", 1)
		c.partition("down", 0).move(-1)
		cl := c.client()
		impatient := ProducerConfig{DeliveryTimeout: time.Second}
		lingering := ProducerConfig{Linger: 20 * time.Second}
		if err := bufferRecords(t, cl, impatient, "down", nil).Flush(t.Context()); err != nil { // It fails earlier.
			t.Fatal(err)
		}
		bufferRecords(t, cl, impatient, "down", nil)
		bufferRecords(t, cl, lingering, "down", nil, func(Ack) {})
		p := bufferRecords(t, cl, lingering, "up", nil, nil)
		result := make(chan error, 1)
		go func() { result <- cl.Shutdown(ctxFor(t, 5*time.Second)) }()
		synctest.Wait()
		if err := p.Produce(t.Context(), Record{Topic: "up"}, nil); !errors.Is(err, ErrClosed) {
			t.Errorf("a record during Shutdown: %v", err)
		}
		if err := <-result; err == nil || !strings.HasPrefix(err.Error(), "4 of the buffered records") {
			t.Errorf("with two failed and two dropped records: %v", err)
		}
		if got := len(c.partition("up", 0).values()); got != 2 {
			t.Errorf("%d of 2 records are stored", got)
		}
		if err := cl.Shutdown(t.Context()); err != nil {
			t.Errorf("the second time: %v", err)
		}
	})
}

func TestShutdown_waitsOnlyForBufferedRecords(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
		c.addTopic("t", 1)
		clients := map[string]*Client{"idle": c.client(), "lingering": c.client(), "closed": c.client()}
		cfg := ProducerConfig{Linger: 20 * time.Second}
		bufferRecords(t, clients["idle"], cfg, "t")
		bufferRecords(t, clients["lingering"], cfg, "t", nil)
		bufferRecords(t, clients["closed"], cfg, "t", nil)
		_ = clients["closed"].Close()
		for name, cl := range clients {
			began := time.Now()
			err := cl.Shutdown(t.Context())
			hasDropped := name == "closed" // Client.Close has told nobody of the record.
			isRight := (err == nil && !hasDropped) || (errors.Is(err, ErrClosed) && hasDropped)
			if !isRight || time.Since(began) > time.Second {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
			if _, err := cl.Metadata(t.Context(), nil); !errors.Is(err, ErrClosed) {
				t.Errorf("%s: a later request: %v", name, err)
			}
		}
	})
}

func TestShutdown_reportsEachUntoldRecordOnce(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *fakeCluster) {
		c.addTopic("down", 1)
		c.partition("down", 0).move(-1)
		cl := c.client()
		failEarly := func(callbacks ...func(Ack)) *Producer {
			p := bufferRecords(t, cl, ProducerConfig{DeliveryTimeout: time.Second}, "down", callbacks...)
			if err := p.Flush(t.Context()); err != nil {
				t.Fatal(err)
			}
			return p
		}
		if err := failEarly(nil).Close(); err == nil {
			t.Error("the producer's Close has not reported its record")
		}
		failEarly(func(Ack) {})
		untold := failEarly(nil, nil)
		dropping := bufferRecords(t, cl, ProducerConfig{}, "down", nil)

		err := cl.Shutdown(ctxFor(t, time.Second))
		if !errors.Is(err, ErrClosed) || !strings.HasPrefix(err.Error(), "3 of the buffered records") {
			t.Errorf("with two untold failures and a dropped record: %v", err)
		}
		if err := errors.Join(cl.Shutdown(t.Context()), untold.Close(), dropping.Close()); err != nil {
			t.Errorf("reported again: %v", err)
		}
	})
}
