package web

import (
	"context"
	"fmt"
	"sync"

	"edged/anywhere"
	"edged/record"
	"edged/transport/wire"
)

const (
	// maxFollowed bounds the partitions that are followed at one time: each costs a read that waits.
	maxFollowed = 128
	// maxAhead is how many pieces wait for a follower. What comes beyond them it reads from the log itself.
	maxAhead = 4
)

var errFollowed = fmt.Errorf("%w: %d partitions are followed already; name one with ?partition=", record.ErrBusy, maxFollowed)

// hubs read the end of each partition that somebody follows, once for all who do.
//
// Goroutines: one for each partition that is followed.
type hubs struct {
	mu      sync.Mutex
	all     map[record.TopicPartition]*hub
	running sync.WaitGroup
}

// hub is one partition that is followed.
type hub struct {
	tp     record.TopicPartition
	cancel context.CancelFunc

	mu        sync.Mutex
	next      record.Offset // -1 until the end of the partition is known
	followers map[*follower]struct{}
}

// follower takes the pieces of one or more hubs. wake has a signal when there are some, or an error.
type follower struct {
	wake chan struct{}

	mu     sync.Mutex
	pieces []anywhere.Piece
	err    error
}

// give adds a piece. A follower that is behind keeps its place in the log instead of the records.
func (f *follower) give(p anywhere.Piece) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.pieces) >= maxAhead {
		p = anywhere.Piece{Partition: p.Partition, From: p.Next, Next: p.Next}
		for i, old := range f.pieces {
			if old.Partition == p.Partition && old.Messages == nil {
				f.pieces[i] = p
				return
			}
		}
	}
	f.pieces = append(f.pieces, p)
	f.poke()
}

func (f *follower) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
	f.poke()
}

func (f *follower) poke() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// take returns the pieces that wait, or why there will be no more.
func (f *follower) take() ([]anywhere.Piece, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	pieces := f.pieces
	f.pieces = nil
	return pieces, f.err
}

// follow sends a follower everything that comes to the partitions from now on. The first piece of each says where
// that begins. end ends it.
func (s *Server) follow(topic string, partitions []int32) (f *follower, end func(), err error) {
	if s.followers.Add(1) > int32(s.cfg.Followers) {
		s.followers.Add(-1)
		return nil, nil, fmt.Errorf("%w: %d clients follow topics or wait for records already, which is the most", record.ErrBusy, s.cfg.Followers)
	}
	f = &follower{wake: make(chan struct{}, 1)}
	var joined []*hub
	end = func() {
		for _, h := range joined {
			s.leave(h, f)
		}
		s.followers.Add(-1)
	}
	for _, p := range partitions {
		h, err := s.join(record.TopicPartition{Topic: topic, Partition: p}, f)
		if err != nil {
			end()
			return nil, nil, err
		}
		joined = append(joined, h)
	}
	return f, end, nil
}

func (s *Server) join(tp record.TopicPartition, f *follower) (*hub, error) {
	s.hubs.mu.Lock()
	defer s.hubs.mu.Unlock()
	if s.ctx.Err() != nil {
		return nil, record.ErrShuttingDown
	}
	h := s.hubs.all[tp]
	if h == nil {
		if len(s.hubs.all) >= maxFollowed {
			return nil, errFollowed
		}
		ctx, cancel := context.WithCancel(s.ctx)
		h = &hub{tp: tp, cancel: cancel, next: -1, followers: map[*follower]struct{}{}}
		s.hubs.all[tp] = h
		s.hubs.running.Go(func() { s.tail(ctx, h) })
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.followers[f] = struct{}{}
	if h.next >= 0 {
		f.give(anywhere.Piece{Partition: tp.Partition, From: h.next, Next: h.next})
	}
	return h, nil
}

func (s *Server) leave(h *hub, f *follower) {
	s.hubs.mu.Lock()
	defer s.hubs.mu.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.followers, f)
	if len(h.followers) == 0 {
		s.closeLocked(h)
	}
}

// closeLocked ends a hub. The next follower of the partition gets another one.
func (s *Server) closeLocked(h *hub) {
	if s.hubs.all[h.tp] == h {
		delete(s.hubs.all, h.tp)
	}
	h.cancel()
}

// tail reads the end of a partition until nobody follows it, or it is gone.
func (s *Server) tail(ctx context.Context, h *hub) {
	if err := s.cfg.Cluster.Tail(ctx, h.tp, wire.AtEnd, h.spread); ctx.Err() == nil {
		s.abandon(h, err)
	}
}

func (s *Server) abandon(h *hub, err error) {
	s.hubs.mu.Lock()
	defer s.hubs.mu.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	for f := range h.followers {
		f.fail(err)
	}
	s.closeLocked(h)
}

// spread gives a piece to all followers.
func (h *hub) spread(p anywhere.Piece) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.next = p.Next
	for f := range h.followers {
		f.give(p)
	}
}
