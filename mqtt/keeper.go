package mqtt

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"sync"
	"time"

	"edged/client"
	"edged/record"
	"edged/transport/mqtt"
)

const (
	// StateTopic is the log of the table. It has to stay whole.
	StateTopic = mqtt.StateTopic
	// stateBatch bounds what is written to it at once.
	stateBatch = 900 << 10
	// saveEvery is how often the progress of clients is written that nobody waits for. After a node has died, a client
	// may get the messages of this time twice.
	saveEvery = 5 * time.Second
	// rewriteFrom is how long the log of the table grows before what still counts is written again.
	rewriteFrom = 4 << 20
)

// keeper writes the log of the table: sessions that have changed, many at a time.
//
// Goroutines: run, which the server starts.
type keeper struct {
	s        *Server
	producer *client.Producer // of all that is written to the log of the table, so that it stands there in this order
	wake     chan struct{}

	mu     sync.Mutex // nothing else is locked under it
	urgent map[*session]struct{}
}

// hurry has a session written at once.
func (k *keeper) hurry(c *session) {
	k.mu.Lock()
	k.urgent[c] = struct{}{}
	k.mu.Unlock()
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

func (k *keeper) run(ctx context.Context) {
	tick := time.NewTicker(saveEvery)
	defer tick.Stop()
	for {
		select {
		case <-k.wake:
		case <-tick.C:
			for _, c := range k.s.connected() {
				c.mu.Lock()
				if c.kept() && c.dirty {
					k.hurry(c)
				}
				c.mu.Unlock()
			}
		case <-ctx.Done():
			return
		}
		k.mu.Lock()
		all := k.urgent
		k.urgent = map[*session]struct{}{}
		k.mu.Unlock()
		k.save(all)
	}
}

// save writes sessions, and then does what waited for that.
func (k *keeper) save(all map[*session]struct{}) {
	b := record.NewBuilder(record.None, stateBatch)
	var then []func()
	var waiting []*session
	flush := func() {
		if b.Count() == 0 {
			return
		}
		at, err := k.wait(k.s.last, b)
		if err == nil && len(then) > 0 { // some of them ask whose the sessions are
			err = k.s.hub.await(k.s.last, at+record.Offset(b.Count()))
		}
		for _, f := range then {
			if err == nil {
				f()
			}
		}
		for _, c := range waiting {
			if err != nil {
				c.close(mqtt.Busy, fmt.Errorf("the session was not stored: %w", err))
			}
		}
		b.Reset()
		then, waiting = nil, nil
	}
	for c := range all {
		state, fs := k.s.hub.snapshot(c)
		value := encode(state)
		if !b.Append(time.Now().UnixMilli(), []byte(keySession+c.id), value, nil) {
			flush()
			b.Append(time.Now().UnixMilli(), []byte(keySession+c.id), value, nil) // its bounds are lower than those of a batch
		}
		if then = append(then, fs...); len(fs) > 0 {
			waiting = append(waiting, c)
		}
	}
	flush()
}

func encode(s saved) []byte {
	if s.Ended && s.Expiry == 0 {
		s = saved{Owner: s.Owner, Ended: true, Will: s.Will}
	}
	return encodeJSON(s)
}

func encodeJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // nothing that is written here has a field that can fail
	}
	return b
}

// write appends to the log of the table. done is called when a majority has it on disk.
func (k *keeper) write(b *record.Builder, done func(error)) {
	k.forward(b, func(f client.Forwarded) { done(f.Err) })
}

func (k *keeper) forward(b *record.Builder, done func(client.Forwarded)) {
	k.producer.Forward(client.Forward{Topic: StateTopic, Batch: b.Build(), Done: done})
}

// put writes one record to the log of the table, waits, and returns its offset. Records of many callers share a batch: when a
// node has died, all its clients come at once.
func (k *keeper) put(ctx context.Context, key string, value []byte) (record.Offset, error) {
	done := make(chan client.Ack, 1)
	r := client.Record{Topic: StateTopic, Key: []byte(key), Value: value}
	if err := k.producer.ProduceTo(ctx, 0, r, func(a client.Ack) { done <- a }); err != nil {
		return -1, err
	}
	select {
	case a := <-done:
		return a.Offset, a.Err
	case <-ctx.Done():
		return -1, ctx.Err()
	}
}

// flush writes what a builder has, if it has something, and waits.
func (k *keeper) flush(ctx context.Context, b *record.Builder) error {
	if b.Count() == 0 {
		return nil
	}
	_, err := k.wait(ctx, b)
	return err
}

func (k *keeper) wait(ctx context.Context, b *record.Builder) (record.Offset, error) {
	done := make(chan client.Forwarded, 1)
	k.forward(b, func(f client.Forwarded) { done <- f })
	select {
	case f := <-done:
		return f.BaseOffset, f.Err
	case <-ctx.Done():
		return -1, ctx.Err()
	}
}

func formatOffset(o record.Offset) []byte { return strconv.AppendInt(nil, int64(o), 10) }

func parseOffset(b []byte) record.Offset {
	n, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil {
		return -1
	}
	return record.Offset(n)
}

// rewrite writes the table once more, and lets the log before that go; see table. Only the node that leads the log does so.
func (k *keeper) rewrite(ctx context.Context) error {
	h := k.s.hub
	h.mu.Lock()
	h.table.keep = true
	h.mu.Unlock()
	begin, err := k.put(ctx, keyBegin, nil)
	if err == nil {
		err = h.await(ctx, begin+1)
	}
	if err != nil {
		return err
	}
	h.mu.Lock()
	now := h.table.copy
	h.table.copy = nil
	h.mu.Unlock()
	if now == nil || now.begin != begin {
		return nil // another node does the same
	}
	if err := k.writeAgain(ctx, now); err != nil {
		return err
	}
	done, err := k.put(ctx, keyDone, formatOffset(begin))
	if err == nil {
		err = h.await(ctx, done+1)
	}
	if err == nil {
		k.s.cfg.Trim(StateTopic, begin)
	}
	return err
}

func (k *keeper) writeAgain(ctx context.Context, now *snapshot) error {
	again := record.Header{Key: headerAgain, Value: formatOffset(now.begin)}
	b := record.NewBuilder(record.None, stateBatch)
	add := func(at int64, key string, value []byte, headers ...record.Header) error {
		if b.Append(at, []byte(key), value, headers) {
			return nil
		}
		err := k.flush(ctx, b)
		if b.Reset(); !b.Append(at, []byte(key), value, headers) { // larger than most
			b = record.NewBuilder(record.None, record.MaxDecompressed)
			b.Append(at, []byte(key), value, headers)
		}
		return err
	}
	written := time.Now().UnixMilli()
	for name, value := range now.sessions {
		if err := add(written, keySession+name, value, again); err != nil {
			return err
		}
	}
	for name, value := range now.shares {
		if err := add(written, keyShare+name, value, again); err != nil {
			return err
		}
	}
	for topic, m := range now.retained {
		headers := headersOf(&mqtt.Packet{QoS: m.qos, Retain: true, Properties: m.properties}, m.from)
		if err := add(m.time, keyRetained+topic, m.payload, append(headers, again, placeHeader(position{m.tp, m.offset}))...); err != nil {
			return err
		}
	}
	return k.flush(ctx, b)
}

func placeHeader(at position) record.Header {
	return record.Header{Key: headerPlace, Value: encodeJSON(at)}
}
