package partition

import (
	"errors"
	"testing"
	"time"

	"edged/record"
	"edged/storage"
)

// checkStable is the law of the stable offset: each transaction below it has its marker on the node's disk, below the
// readable end.
func (s *sim) checkStable(i int) {
	g, stored := s.group(i, 1), s.nodes[i].store.groups[1]
	if g == nil || stored == nil {
		return
	}
	stable := g.part.StableOffset()
	if stable < g.part.LogStart() || stable > g.part.HighWatermark() {
		s.fail("node %d: stable offset %d, log from %d to %d", i+1, stable, g.part.LogStart(), g.part.HighWatermark())
	}
	if stored.state.Base.Index < g.log.base.Index && stored.last() < g.log.base.Index {
		return // a snapshot is on its way to the disk
	}
	open := map[int64]record.Offset{}
	for _, e := range stored.entries {
		switch b := record.Batch(e.Data); {
		case e.Kind != storage.KindBatch || e.BaseOffset < g.part.LogStart():
		case b.InTransaction() && e.BaseOffset < stable:
			open[b.ProducerID()] = e.BaseOffset
		case b.IsMarker() && e.BaseOffset < g.part.Readable():
			delete(open, b.ProducerID())
		}
	}
	for producer, o := range open {
		s.fail("node %d: offset %d of producer %d has no marker, and the stable offset is %d", i+1, o, producer, stable)
	}
}

// simTransactor is a producer and its coordinator. It sends one request at a time until that succeeds, and repeats old
// requests at random.
type simTransactor struct {
	id       int64
	epoch    int16
	sequence int32
	serial   int64

	script []*simRequest // of the transaction in progress
	old    []*simRequest
	sentAt Time
}

type simRequest struct {
	step    *Transaction // or else:
	write   write
	value   string
	waiting bool
	done    bool
}

// simOutcomes says of each value that a transaction has sent whether it was committed.
type simOutcomes map[string]bool

// begin plans a transaction. Some are aborted under a higher epoch, with their open or last batch still on its way.
func (c *simTransactor) begin(s *sim, outcomes simOutcomes) {
	c.serial++
	step := func(step Step) *simRequest {
		return &simRequest{step: &Transaction{Step: step, Producer: c.id, Epoch: c.epoch, Serial: c.serial}}
	}
	end, fence := []Step{StepCommit, StepAbort}[s.rng.IntN(2)], s.rng.IntN(4) == 0
	c.script = []*simRequest{step(StepOpen)}
	for range s.rng.IntN(4) {
		value := s.newRecord(1, AcksAll).value
		outcomes[value] = end == StepCommit && !fence
		c.script = append(c.script, &simRequest{write: write{producer: c.id, epoch: c.epoch, sequence: c.sequence}, value: value})
		c.sequence++
	}
	if fence {
		last := len(c.script) - 1
		c.old, c.script = append(c.old, c.script[last]), c.script[:last]
		c.epoch, c.sequence, end = c.epoch+1, 0, StepAbort
	}
	c.script = append(c.script, step(end))
}

func (r *simRequest) send(s *sim, done func(error)) {
	to := s.leader(1)
	if to < 0 || s.rng.IntN(8) == 0 {
		to = s.rng.IntN(len(s.nodes))
	}
	switch {
	case !s.nodes[to].up:
		done(record.ErrNoLeader)
		return
	case r.step != nil:
		s.step(to, stepRequest(*r.step, done))
	default:
		s.step(to, r.write.request(r.value, func(res ProduceResult) { done(res.Err) }))
	}
	if s.rng.IntN(2) == 0 {
		s.flush(to)
	}
}

func (c *simTransactor) act(s *sim) {
	if len(c.old) > 0 && s.rng.IntN(2) == 0 {
		c.old[len(c.old)-1-s.rng.IntN(min(len(c.old), 8))].send(s, func(error) {})
	}
	if len(c.script) == 0 {
		return
	}
	switch r := c.script[0]; {
	case r.done:
		c.script, c.old = c.script[1:], append(c.old, r)
	case !r.waiting || s.now-c.sentAt > time.Second:
		r.waiting, c.sentAt = true, s.now
		r.send(s, func(err error) {
			r.waiting, r.done = false, r.done || err == nil
			// A deposed leader may lack the open or earlier batches: the node confirms its leadership before it says so.
			if errors.Is(err, record.ErrFencedProducer) && !r.done {
				s.fail("producer %d is fenced by itself: %v", c.id, err)
			}
		})
	}
}

// committedValues returns what a committed reader sees on a node.
func (s *sim) committedValues(i int) map[string]bool {
	seen, open := map[string]bool{}, map[int64][]string{}
	values, all := s.contents(i, 1), map[string]bool{}
	for _, e := range s.nodes[i].store.groups[1].entries {
		switch b := record.Batch(e.Data); {
		case e.Kind != storage.KindBatch:
		case b.InTransaction():
			value := values[e.BaseOffset]
			if all[value] {
				s.fail("node %d has %s twice", i+1, value)
			}
			all[value], open[b.ProducerID()] = true, append(open[b.ProducerID()], value)
		case b.IsMarker():
			m, err := b.Marker()
			if err != nil {
				s.fail("offset %d: %v", e.BaseOffset, err)
			}
			for _, value := range open[m.Producer] {
				seen[value] = m.Commit
			}
			delete(open, m.Producer)
		}
	}
	return seen
}

func TestTransactions_areWholeUnderRandomFaults(t *testing.T) {
	eachSeed(t, 16, func(t *testing.T, seed uint64) {
		s := randomSim(t, seed)
		s.laws.each = s.checkStable
		groups, outcomes := groupIDs(1), simOutcomes{}
		s.create(1, len(s.nodes))
		plain, clients := randomClients(groups)[:1], []*simTransactor{{id: 1}, {id: 2}, {id: 3}}
		round := func(begin bool) (idle bool) {
			idle = true
			for _, c := range clients {
				if len(c.script) == 0 && begin {
					c.begin(s, outcomes)
				}
				c.act(s)
				idle = idle && len(c.script) == 0
			}
			for i := range s.nodes {
				s.flush(i)
			}
			s.run(Time(s.rng.Int64N(int64(40 * time.Millisecond))))
			return idle
		}
		for range 400 {
			s.disturb(groups)
			lose(plain, s)
			plain[0].act(s)
			round(true)
		}
		s.heal()
		for deadline := s.now + time.Minute; !round(false); {
			if s.now > deadline {
				s.fail("the transactions do not end")
			}
		}
		s.finish(groups)
		s.await("equal replicas", 20*time.Second, s.settled(1))
		high := s.group(s.leader(1), 1).pos.high
		s.awaitOffsets(high, high)
		for i := range s.nodes {
			seen, whole := s.committedValues(i), s.group(i, 1).pos.logStart == 0
			for value, committed := range outcomes {
				if shown, there := seen[value]; shown != committed && (there || whole) {
					s.fail("node %d shows %s: %v, but committed is %v", i+1, value, shown, committed)
				}
			}
		}
	})
}
