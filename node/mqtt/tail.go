package mqtt

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"edged/internal/fairshare"
	"edged/internal/progress"
	"edged/node/mqtt/mqttmsg"
	"edged/node/mqtt/mqttstate"
	"edged/node/router/logs"
	"edged/record"
)

const (
	// maxTails bounds the partitions that a node follows for new subscriptions: each costs a fetch that waits. Sessions
	// that resume and topics that grow may take twice as many.
	maxTails = 128
	// refreshEvery is how often followed topics are looked up without a call of TopicsChanged.
	refreshEvery = 30 * time.Second
	// syncTimeout bounds how long a subscriber waits for partitions whose leaders do not answer.
	syncTimeout = 2 * time.Second
)

// topic is a log topic that the hub follows, by name. The state log and the mapped topics are always followed. Others
// are counted, and released with their last subscriber.
type topic struct {
	name   string
	mapped bool
	holder fairshare.Holder          // of its first subscriber
	info   atomic.Pointer[topicInfo] // nil until it is looked up; its id is NoTopic while it does not exist

	// The hub's lock guards these.
	refs  int
	tails []*tail // by partition

	syncing chan struct{} // a lock, held while the leaders are asked; it guards synced
	syncs   atomic.Int64  // rounds of sync that have begun
	synced  int64         // the last one that succeeded
}

func newTopic(name string, mapped bool) *topic {
	return &topic{name: name, mapped: mapped, syncing: make(chan struct{}, 1)}
}

// tail reads the end of one partition, once for all subscribers of the node.
//
// Goroutine: hub.runTail, until stop.
type tail struct {
	mqttmsg.Log
	stop context.CancelFunc // called under the hub's lock
	transactions

	// The hub's lock guards these.
	next record.Offset // -1 until the end of the partition is known
	// The partition has reached known: this node has written that far, or another node has reported it.
	known       record.Offset
	stuck       bool          // a wait for known has timed out, and the tail has not caught up since
	unindexed   int64         // bytes since the last index
	unretained  int64         // bytes since it last asked for a checkpoint of the retainer
	unmarked    int64         // bytes since this node has last moved the mark; see retained_acked.go
	retainedEnd record.Offset // follows the last retained message that is not live
	unseen      record.Offset // see retained_unseen.go
}

// follow adds a reference to a log topic, and waits until the ends of its partitions are known. A topic that does not
// exist is followed too. unfollow has to follow, also after an error.
func (h *hub) follow(ctx context.Context, name string, holder fairshare.Holder, limit int64) error {
	h.mu.Lock()
	t := h.topics[name]
	if t == nil {
		t = newTopic(name, false)
		t.holder, h.topics[name] = holder, t
	}
	t.refs++
	h.mu.Unlock()
	if err := h.refresh(ctx, t, limit); err != nil {
		return err
	}
	return h.waitUntil(ctx, func() bool { return !slices.ContainsFunc(t.tails, func(tl *tail) bool { return tl.next < 0 }) })
}

// unfollowLocked takes a reference away.
func (h *hub) unfollowLocked(name string) {
	t := h.topics[name]
	t.refs--
	if t.refs == 0 {
		h.stopTails(t)
		delete(h.topics, name)
	}
}

func (h *hub) stopTails(t *topic) {
	for _, tl := range t.tails {
		tl.stop()
	}
	h.tailShares.Add(t.holder, -int64(len(t.tails)))
	t.tails = nil
}

// refresh makes the tails of a topic match this node's metadata. The first tails of a topic begin at its end. Those of
// a successor and of added partitions begin at 0, because all their records are new to the subscribers.
func (h *hub) refresh(ctx context.Context, t *topic, limit int64) error {
	select {
	case h.refreshing <- struct{}{}:
		defer func() { <-h.refreshing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	id, count, err := h.srv.log.Topic(ctx, t.name, true)
	if errors.Is(err, record.ErrUnknownTopic) || errors.Is(err, record.ErrInvalidTopic) {
		id, count = mqttmsg.NoTopic, 0
	} else if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	old := t.info.Load()
	isUnchanged := old != nil && *old == (topicInfo{id, count}) && len(t.tails) == int(count)
	if t.refs == 0 || isUnchanged {
		return nil
	}
	defer h.broadcast()
	if old != nil && old.id != id {
		h.stopTails(t)
		h.replaced(t, old.id)
	}
	limit = mqttstate.WithReserve(limit)
	tooMany := !h.tailShares.Allows(t.holder, int64(count)-int64(len(t.tails)), limit)
	if old != nil || !tooMany {
		t.info.Store(&topicInfo{id, count})
	}
	if tooMany {
		return mqttstate.QuotaError(h.tailShares.Full("partitions that are followed for MQTT clients", limit, fairshare.Count,
			"subscribe to fewer log topics"))
	}
	for p := int32(len(t.tails)); p < count; p++ {
		ctx, stop := context.WithCancel(h.srv.ctx)
		tl := &tail{Log: mqttmsg.Log{TopicPartition: record.TopicPartition{Topic: t.name, Partition: p}, TopicID: id}, stop: stop}
		tl.unseen = allSeen
		if old == nil && t.name != StateTopic {
			tl.next = -1
		}
		t.tails = append(t.tails, tl)
		h.tailShares.Add(t.holder, 1)
		next := tl.next
		h.srv.running.Go(func() { h.runTail(ctx, t, tl, next) })
	}
	if t.mapped && old != nil {
		signal(h.srv.state.wake) // New partitions need marks.
	}
	if movesTopics := t.mapped && old != nil && old.partitions > 0; movesTopics {
		// A retained value that reached the state log late would replace a newer one from the topic's next log.
		h.srv.retainer.hurry()
		h.srv.appender.flush(t.name)
	}
	return nil
}

// watchTopics refreshes the followed topics until ctx ends.
func (h *hub) watchTopics(ctx context.Context) {
	tick := time.NewTicker(refreshEvery)
	defer tick.Stop()
	retry := h.srv.retrier(progress.Reader, "following new log topics and partitions for MQTT", "")
	defer retry.idle()
	for {
		select {
		case <-tick.C:
		case <-h.srv.topicsChanged:
		case <-ctx.Done():
			return
		}
		for retry.result(ctx, h.refreshAll(ctx)) && retry.pause > 0 {
		}
	}
}

func (h *hub) refreshAll(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, mqttmsg.RequestTimeout)
	defer cancel()
	for _, t := range h.followed(func(t *topic) bool { return t.info.Load() != nil }) {
		err = errors.Join(err, h.refresh(ctx, t, 2*maxTails))
	}
	return err
}

func (h *hub) followed(want func(*topic) bool) (out []*topic) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.topics {
		if want(t) {
			out = append(out, t)
		}
	}
	return out
}

// runTail reads a partition from next on, or with -1 from its end. Only refresh ends it when the topic is deleted.
func (h *hub) runTail(ctx context.Context, t *topic, tl *tail, next record.Offset) {
	retry := h.srv.retrier(progress.Reader, "MQTT delivery from "+tl.TopicPartition.String(), tl.Topic)
	defer retry.idle()
	srv, source := h.srv, &tailSource{Source: h.srv.log, tail: tl}
	take := func(from record.Offset, p logPiece, err error) (record.Offset, error) {
		if err == nil {
			p.stable = source.stable
			h.take(ctx, t, tl, from, p)
			h.retainCommitted(ctx, tl)
		}
		return p.next, err
	}
	follower := logs.Follower{
		Source: source, Partition: tl.TopicPartition, TopicID: tl.TopicID,
		Begin: func() (record.Offset, error) {
			_, _, err := logs.Bounds(ctx, source, logs.Request{TopicPartition: tl.TopicPartition, TopicID: tl.TopicID, FailFast: true})
			return take(source.stable, logPiece{next: source.stable}, err)
		},
		Take: func(at record.Offset, batches []byte) (record.Offset, error) {
			p, err := srv.decodePiece(batches, nil, mqttmsg.Position{Log: tl.Log, Offset: at})
			return take(at, p, err)
		},
		Gap: func(at, start, end record.Offset) (record.Offset, error) {
			switch {
			case at < start && t.name != StateTopic: // retention was quicker
				p, err := srv.readQueued(ctx, mqttmsg.Position{Log: tl.Log, Offset: at}, start)
				return take(at, p, err)
			case at < start && start < end: // a snapshot has replaced the log
				return start, nil
			}
			return take(source.stable, logPiece{next: source.stable}, nil)
		},
		Result: func(err error) bool {
			if logs.IsGone(err) {
				srv.TopicsChanged()
			}
			return retry.result(ctx, err)
		},
	}
	_ = follower.Run(ctx, next) // it ends only with ctx
}

// sync waits until the hub has offered all that any node has acknowledged in some topics, and the table has applied all
// of its log. Otherwise a new subscriber would get old messages as new ones. That loses nothing, so sync gives up after
// syncTimeout.
func (h *hub) sync(ctx context.Context, want func(*topic) bool) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	for _, t := range append(h.followed(want), h.permanent[StateTopic]) {
		// A full disk still answers reads.
		if err := h.srv.outage(record.TopicPartition{Topic: t.name}); err == nil || errors.Is(err, record.ErrDiskFull) {
			_ = h.syncTopic(ctx, t)
		}
	}
}

// syncTopic does that for one topic. Callers that come at once share a round of requests.
func (h *hub) syncTopic(ctx context.Context, t *topic) error {
	needed := t.syncs.Load() + 1
	select {
	case t.syncing <- struct{}{}:
		defer func() { <-t.syncing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if t.synced >= needed {
		return nil
	}
	round := t.syncs.Add(1)
	if err := h.refresh(ctx, t, 2*maxTails); err != nil {
		return err
	}
	h.mu.Lock()
	tails := t.tails
	h.mu.Unlock()
	for _, tl := range tails {
		_, end, err := logs.Bounds(ctx, h.srv.log, logs.Request{TopicPartition: tl.TopicPartition, TopicID: tl.TopicID, Uncommitted: t.name != StateTopic})
		if err == nil {
			err = h.reach(ctx, mqttmsg.Position{Log: tl.Log, Offset: end})
		}
		if err != nil {
			return err
		}
	}
	t.synced = round
	return nil
}

// reach waits until the hub has taken the records before a position.
func (h *hub) reach(ctx context.Context, at mqttmsg.Position) error {
	return h.waitUntil(ctx, func() bool {
		tl := h.tailOf(at.TopicPartition)
		isLoading := at.Topic == StateTopic && (h.reloading != nil || h.table.Loading >= 0)
		return tl != nil && tl.Log == at.Log && tl.next >= at.Offset && !isLoading
	})
}

// tailOf returns the tail of a partition, nil if it has none. The lock is held.
func (h *hub) tailOf(tp record.TopicPartition) *tail {
	if t := h.topics[tp.Topic]; t != nil && tp.Partition >= 0 && int(tp.Partition) < len(t.tails) {
		return t.tails[tp.Partition]
	}
	return nil
}

// ends returns where the followed partitions end. A topic that does not exist has one partition, so that a session
// stores a position which its successor makes stale. The result is valid until the lock is released.
func (h *hub) ends() []mqttmsg.LogEnd {
	out := h.endsBuffer[:0]
	for _, t := range h.topics {
		info := t.info.Load()
		if info == nil || t.name == StateTopic {
			continue
		}
		if len(t.tails) == 0 {
			log := mqttmsg.Log{TopicPartition: record.TopicPartition{Topic: t.name}, TopicID: info.id}
			out = append(out, mqttmsg.LogEnd{Position: mqttmsg.Position{Log: log, Offset: 0}, Mapped: t.mapped})
		}
		for _, tl := range t.tails {
			if tl.next >= 0 {
				out = append(out, mqttmsg.LogEnd{Position: mqttmsg.Position{Log: tl.Log, Offset: tl.next}, Mapped: t.mapped})
			}
		}
	}
	h.endsBuffer = out
	return out
}
