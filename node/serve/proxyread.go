package serve

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"edged/metadata"
	"edged/partition"
	"edged/record"
	"edged/transport/kafka"
)

const (
	// pollBytes limits a long poll at another node, beyond the first batch. No memory is reserved for it.
	pollBytes = 64 << 10
	// remoteTimeout bounds a read from another node that does not wait.
	remoteTimeout = 3 * time.Second
)

// Reader returns a kafka.ProxyReader of a partition. It waits for records until the deadline of ctx.
func (e *Elsewhere) Reader(ctx context.Context, topic string, number int32, from record.Offset) (kafka.Reader, error) {
	at, _, err := e.srv.locate(topic, "", number)
	if err != nil {
		return nil, err
	}
	return &proxyReader{e: e, ctx: ctx, at: at, from: from}, nil
}

// proxyReader reads one partition for one fetch of a proxied client. The local replica is only a cache: the reader
// falls back to the leader, and only the leader declares an offset out of range. The fetch calls the methods; mu guards
// what it shares with the poll goroutine.
type proxyReader struct {
	e    *Elsewhere
	ctx  context.Context
	at   metadata.Location
	from record.Offset

	// Set by Begin. replica.part is nil unless this node has a replica that follows the leader, or leads.
	replica ledPartition
	view    *partition.View

	mu struct {
		sync.Mutex
		start, high record.Offset // the highest seen, so they never go back; start is -1 while unknown
		end         record.Offset // the leader's log reaches at least this far
		polled      []byte        // batches that the long poll returned; they begin at from
	}
}

var _ kafka.ProxyReader = (*proxyReader)(nil)

// local returns the replica on this node, nil if there is none.
func (r *proxyReader) local() *partition.Partition {
	_, part, err := r.e.srv.View.LocateIn(r.at.Topic, r.at.Number)
	if err != nil {
		return nil
	}
	return part
}

// Leader returns the partition's leader. It does not name this node once most voters are unreachable, because they may
// have elected another leader.
func (r *proxyReader) Leader() record.NodeID {
	leader, _ := r.e.srv.View.Leader(r.at.Partition.Group)
	if part := r.local(); !r.e.links.live(leader) || leader == r.e.srv.View.Self() && (part == nil || r.e.lostMajority(part.View().Voters, 0)) {
		return record.NoNode
	}
	return leader
}

func (r *proxyReader) Begin(end record.Offset, epoch record.Epoch) {
	r.mu.start, r.mu.high = -1, end
	part := r.local()
	if part == nil {
		return
	}
	v := part.View()
	if (v.Role == partition.RoleFollower || v.Role == partition.RoleLeader) && v.Leader != record.NoNode && v.Epoch == epoch && r.from >= part.LogStart() {
		r.replica, r.view = ledPartition{srv: r.e.srv, part: part, topic: r.at.Topic, epoch: epoch, since: part.Readable()}, v
	}
}

func (r *proxyReader) Moved() bool {
	if r.replica.part == nil {
		return false
	}
	v := r.replica.part.View()
	return v.Role != r.view.Role || v.Leader != r.view.Leader || v.Epoch != r.view.Epoch
}

// cached reports whether the replica on this node may be read.
func (r *proxyReader) cached() bool { return r.replica.part != nil && !r.Moved() }

// Watch registers w with the local replica. If that replica is missing or behind, it also long-polls the leader.
func (r *proxyReader) Watch(w kafka.Watcher) {
	if part := r.replica.part; part != nil {
		if part.Watch(w); part.Readable() >= r.from {
			return
		}
	}
	deadline, _ := r.ctx.Deadline()
	if wait := time.Until(deadline); r.from >= r.mu.high && wait > 0 {
		go r.poll(w, wait) // ends with ctx
	}
}

// poll long-polls the leader. After a failure the fetch finds new records when it next asks for the log end.
func (r *proxyReader) poll(w kafka.Watcher, wait time.Duration) {
	resp, err := r.e.router.Read(r.ctx, r.partition(), r.from, pollBytes, wait)
	if err != nil || len(resp.Batches) == 0 || !r.sameTopic() {
		return
	}
	if len(resp.Batches) <= record.UsualBatchBytes { // Read fetches a larger batch again, once it has memory for it
		r.mu.Lock()
		r.mu.polled = resp.Batches
		r.mu.Unlock()
	}
	r.mergeBounds(resp.LogStart, resp.HighWatermark)
	w.Wake(false)
}

// sameTopic reports whether the topic was not deleted or re-created since the reader was opened.
func (r *proxyReader) sameTopic() bool {
	t := r.e.srv.View.Picture().Topic(r.at.Topic.Name)
	return t != nil && t.ID == r.at.Topic.ID
}

func (r *proxyReader) Unwatch(w kafka.Watcher) {
	if part := r.replica.part; part != nil {
		part.Unwatch(w)
	}
}

func (r *proxyReader) partition() record.TopicPartition {
	return record.TopicPartition{Topic: r.at.Topic.Name, Partition: r.at.Number}
}

// mergeBounds merges the log start and high watermark of a replica into the reader's, and returns the result.
func (r *proxyReader) mergeBounds(start, high record.Offset) kafka.ReadState {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.start, r.mu.high = max(r.mu.start, start), max(r.mu.high, high)
	return kafka.ReadState{Serving: true, LogStart: r.mu.start, Readable: r.mu.high, HighWatermark: r.mu.high}
}

func (r *proxyReader) State() (kafka.ReadState, error) {
	if !r.cached() {
		return r.mergeBounds(-1, -1), nil
	}
	return r.mergeBounds(r.replica.part.LogStart(), r.replica.part.HighWatermark()), nil
}

func (r *proxyReader) End() record.Offset {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(r.mu.end, r.mu.high)
}

// Confirm asks the leader about an offset above the high watermark. The leader asks a majority before it calls it out
// of range.
func (r *proxyReader) Confirm(context.Context) error {
	if _, err := r.fetch(r.from, 1); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.end = r.from
	return nil
}

func (r *proxyReader) Newest(at record.Offset) record.Batch {
	if !r.cached() {
		return nil
	}
	return r.replica.newest(at)
}

func (r *proxyReader) Read(from record.Offset, maxBytes int32) (out []byte, next record.Offset, err error) {
	if r.cached() && from < r.replica.part.Readable() {
		if out, next, err := r.replica.read(from, int64(maxBytes)); err == nil && len(out) > 0 {
			return out, next, nil
		}
	}
	r.mu.Lock()
	in, high := r.mu.polled, r.mu.high
	r.mu.polled = nil
	r.mu.Unlock()
	if from != r.from || len(in) > int(maxBytes) {
		in = nil
	}
	for next = from; len(out) == 0 && next < high; in = nil {
		if in == nil {
			if in, err = r.fetch(next, maxBytes); err != nil || len(in) == 0 {
				return nil, from, err
			}
		}
		if out, next, err = withoutFillers(in); err != nil {
			return nil, from, fmt.Errorf("%w: %v", record.ErrNoLeader, err) // corrupted in transit: the client retries
		}
	}
	return out, next, nil
}

// fetch reads from the leader without waiting. Clients retry each error but record.ErrOffsetOutOfRange.
func (r *proxyReader) fetch(from record.Offset, maxBytes int32) ([]byte, error) {
	ctx, cancel := r.e.router.WithReadTimeout(context.WithoutCancel(r.ctx), remoteTimeout)
	defer cancel()
	resp, err := r.e.router.FetchByID(ctx, r.partition(), r.at.Topic.ID.String(), from, maxBytes, 0)
	if err != nil && !errors.Is(err, record.ErrOffsetOutOfRange) {
		return nil, fmt.Errorf("%w: %v", record.ErrNoLeader, err)
	}
	r.mergeBounds(resp.LogStart, resp.HighWatermark)
	return resp.Batches, err
}

// withoutFillers removes, in place, the placeholder batches for offset gaps, which Kafka clients reject. It also
// returns the offset after the last batch.
func withoutFillers(in []byte) (out []byte, next record.Offset, err error) {
	out = in[:0]
	for batch, err := range record.SplitBatches(in) {
		if err != nil {
			return nil, 0, err
		}
		if next = batch.NextOffset(); !batch.IsFiller() || batch.Epoch() != record.NoEpoch { // a stored one may end the log
			out = append(out, batch...)
		}
	}
	return out, next, nil
}
