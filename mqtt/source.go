package mqtt

import (
	"context"
	"fmt"
	"strings"
	"time"

	"edged/anywhere"
	"edged/record"
	"edged/transport/wire"
)

// maxSources bounds the partitions that a node follows for its subscribers: each costs a read that waits.
const maxSources = 128

// widenEvery is how often a node looks for partitions that were added.
const widenEvery = 30 * time.Second

// syncPatience bounds how long a subscriber waits for partitions whose leaders do not answer.
const syncPatience = 2 * time.Second

// source is a partition that the hub follows.
type source struct {
	tp    record.TopicPartition
	next  record.Offset // -1 until it is known; the hub's mu guards this and moved
	moved chan struct{} // closed when next changes; nil while nobody waits

	turn   chan struct{} // held by the client that asks the leader; it guards synced
	synced time.Time     // the hub has handed out all that was acknowledged by then
}

// follow begins to read all partitions of a log topic, if nobody has, and waits until their ends are known.
func (h *hub) follow(ctx context.Context, topic string) error {
	n, err := h.cluster.PartitionCount(ctx, topic)
	if err != nil {
		return err
	}
	var wait []*source
	at := wire.AtEnd
	h.mu.Lock()
	if h.sources[record.TopicPartition{Topic: topic}] != nil {
		at = wire.AtStart // of a partition that was added since: its first messages are for the subscribers too
	}
	for p := range n {
		tp := record.TopicPartition{Topic: topic, Partition: p}
		s := h.sources[tp]
		if s == nil {
			if len(h.sources) >= maxSources {
				h.mu.Unlock()
				return fmt.Errorf("%w: this node follows %d partitions for its MQTT clients already", record.ErrLimit, maxSources)
			}
			s = &source{tp: tp, next: -1, turn: make(chan struct{}, 1)}
			h.sources[tp] = s
			h.running.Go(func() {
				h.cluster.Follow(h.ctx, tp, at, func(p anywhere.Piece) { h.dispatch(s, p) })
			})
		}
		wait = append(wait, s)
	}
	h.mu.Unlock()
	for _, s := range wait {
		if err := h.reach(ctx, s, 0); err != nil {
			return err
		}
	}
	return nil
}

// widen follows partitions that are added to the log topics.
func (h *hub) widen(ctx context.Context) {
	tick := time.NewTicker(widenEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		topics := map[string]bool{}
		h.mu.Lock()
		for tp := range h.sources {
			topics[tp.Topic] = true
		}
		h.mu.Unlock()
		for topic := range topics {
			ctx, cancel := context.WithTimeout(ctx, patience)
			_ = h.follow(ctx, topic) // the next round tries again
			cancel()
		}
	}
}

// reach waits until the hub has handed out the messages of a partition before an offset.
func (h *hub) reach(ctx context.Context, s *source, end record.Offset) error {
	for {
		h.mu.Lock()
		if s.next >= end {
			h.mu.Unlock()
			return nil
		}
		if s.moved == nil {
			s.moved = make(chan struct{})
		}
		moved := s.moved
		h.mu.Unlock()
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sync waits until the hub has handed out all that any node has acknowledged for these subscriptions. Otherwise a
// subscriber would get old messages as new ones, and retained ones without their flag. That loses nothing, so sync gives
// up after syncPatience. Clients that come at once share a request.
func (h *hub) sync(ctx context.Context, subs []*subscription) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, syncPatience)
	defer cancel()
	for _, s := range h.sourcesOf(subs) {
		select {
		case s.turn <- struct{}{}:
		case <-ctx.Done():
			return
		}
		if asked := time.Now(); !s.synced.After(began) {
			end, err := h.cluster.Offsets(ctx, s.tp.Topic, s.tp.Partition, wire.AtEnd)
			if err == nil && h.reach(ctx, s, end.HighWatermark) == nil {
				s.synced = asked
			}
		}
		<-s.turn
	}
}

// sourcesOf returns the partitions that may have messages for these subscriptions.
func (h *hub) sourcesOf(subs []*subscription) (out []*source) {
	plain, named := false, map[string]bool{}
	for _, sub := range subs {
		filter, _, _ := splitShare(sub.Filter.Filter) // it was checked
		if topic, ok := logTopicOf(filter); ok {
			named[topic] = true
		} else {
			plain = true
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for tp, s := range h.sources {
		if named[tp.Topic] || plain && h.plain(tp.Topic) {
			out = append(out, s)
		}
	}
	return out
}

// logTopicOf returns the log topic that a filter names directly, and reports whether it names one.
func logTopicOf(filter string) (string, bool) {
	rest, ok := strings.CutPrefix(filter, kafkaPrefix)
	topic, _, _ := strings.Cut(rest, "/")
	return topic, ok
}
