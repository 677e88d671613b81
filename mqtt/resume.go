package mqtt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"edged/internal/logs"
	"edged/record"
	"edged/rights"
	"edged/transport/mqtt"
)

// resume follows what the subscriptions of a session read, and accepts the connection.
func (c *conn) resume(ctx context.Context, connack *mqtt.Packet, state *sessionState) error {
	stored := slices.Clone(state.Subs)
	h, dropped := c.srv.hub, c.dropForbidden(state)
	if err := h.roomToResume(state.Subs); err != nil {
		return err
	}
	for _, sub := range state.Subs {
		if err := c.follow(ctx, sub.Filter.Filter, 2*maxTails); err != nil {
			return err
		}
	}
	if len(state.Subs) > 0 {
		h.sync(ctx, readBy(state.Subs))
	}
	if err := c.joinShared(ctx, state.Subs); err != nil {
		return err
	}
	stale, err := c.srv.stalePositions(ctx, state.Next)
	if err == nil {
		err = c.markUnmapped(ctx, state.Next)
	}
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	c.lock()
	defer c.unlock()
	if c.s.phase != claiming {
		return c.s.reason
	}
	// The rights may have changed before Recheck could see the connection and its subscriptions.
	if !c.signedIn(c.identity.Who) || c.will != nil && !c.allows(rights.Write, c.will.Topic) || !c.screen(state.Subs...) {
		return errRights
	}
	ends := h.ends()
	rebased := state.rebase(ends, stale, h.table)
	c.s.out.offered = h.streams.offered()
	if len(state.Subs) > 0 {
		c.s.out.resumedAt = time.Now().UnixMilli()
	}
	c.s.onLoaded(connack, state, rebased || dropped, ends)
	for _, sub := range stored { // the reset may keep the stored subscriptions
		if filter := sub.Filter.Filter; c.s.subs[filter] == nil || rebased && len(sub.Since) > 0 {
			c.s.touchSub(filter)
		}
	}
	for _, sub := range c.s.subs {
		h.attach(c, sub)
	}
	h.beginSystem(c, state.Subs)
	c.accepted = true
	c.wakeShared()
	return nil
}

// stalePositions returns the partitions whose checkpoints are not in the log that the hub follows: the topic was deleted,
// or ends before them. A node that lags must not take a checkpoint for stale, so the cluster is asked.
func (s *Server) stalePositions(ctx context.Context, all []checkpoint) (stale map[record.TopicPartition]bool, err error) {
	h := s.hub
	stale = map[record.TopicPartition]bool{}
	for _, c := range all {
		at := position{c.partition, c.next()}
		h.mu.Lock()
		t, tl := h.topics[at.Topic], h.tailOf(at.TopicPartition)
		if tl != nil && at.TopicID == "" {
			at.TopicID = tl.TopicID
		}
		known := tl != nil && tl.partition == at.partition && at.Offset <= tl.next
		h.mu.Unlock()
		if t == nil || known {
			continue
		}
		if at.TopicID == "" || at.TopicID == noTopic {
			stale[at.TopicPartition] = true
			continue
		}
		resp, err := s.fetch(ctx, at, 1, 0)
		outside := errors.Is(err, record.ErrOffsetOutOfRange)
		if logs.IsGone(err) || outside && at.Offset > resp.HighWatermark {
			stale[at.TopicPartition] = true
			continue
		}
		if err == nil || outside || logs.IsNotOnDisk(err) {
			s.TopicsChanged()
			err = h.reach(ctx, position{at.partition, 0})
		}
		if err != nil {
			return nil, fmt.Errorf("the log topic %s is not available now: %w", at.Topic, err)
		}
	}
	return stale, nil
}

// markUnmapped finds the checkpoints in log topics that were mapped and no longer are. It adds the rest of such a
// partition to its backlog: those messages were acknowledged while the session was subscribed.
func (c *conn) markUnmapped(ctx context.Context, all []checkpoint) error {
	for i, at := range all {
		if c.srv.hub.permanent[at.Topic] != nil || slices.Contains(c.follows, at.Topic) || !c.srv.hub.wasMapped(at.Topic) {
			continue
		}
		_, end, err := c.srv.bounds(ctx, at.partition)
		if logs.IsGone(err) || at.TopicID == noTopic {
			continue
		} else if err != nil {
			return fmt.Errorf("the log topic %s is not available now: %w", at.Topic, err)
		}
		cur := at.cursor()
		cur.backlog, cur.next = cur.backlog.add(cur.next, end), max(cur.next, end)
		all[i] = cur.checkpoint()
		all[i].generation = unmapped
	}
	return nil
}

// wasMapped reports whether the keys of a log topic are topics of MQTT, by a rule of now or of before.
func (h *hub) wasMapped(name string) bool {
	if t := h.permanent[name]; t != nil {
		return t.mapped
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.table.origins[name] != nil
}
