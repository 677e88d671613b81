package partition

import (
	"errors"
	"testing"
	"time"

	"edged/record"
)

// The tests of this file use group 1.

func stepRequest(t Transaction, done func(error)) Event {
	return &ProduceRequest{Group: 1, Transaction: &t, Acks: AcksAll, Epoch: record.NoEpoch, Done: func(r ProduceResult) { done(r.Err) }}
}

// write is one record of a producer.
type write struct {
	producer int64
	epoch    int16
	sequence int32
	plain    bool
	mayJoin  bool
}

func (w write) request(value string, done func(ProduceResult)) Event {
	builder := record.NewBuilder(record.None, record.MaxBatchBytes)
	builder.SetProducer(w.producer, w.epoch, w.sequence)
	builder.Append(1000, nil, []byte(value), nil)
	b := builder.Build()
	b.SetTransactional(!w.plain)
	return &ProduceRequest{Group: 1, Batch: b, Acks: AcksAll, Epoch: record.NoEpoch, MayJoin: func() bool { return w.mayJoin }, Done: done}
}

func (s *sim) expect(want error, request func(done func(error)) Event) {
	s.t.Helper()
	s.await("a leader", 10*time.Second, s.led(1))
	if err := s.answerTo(s.leader(1), request); !errors.Is(err, want) {
		s.t.Fatalf("got %v, want %v", err, want)
	}
}

func (s *sim) transact(step Step, producer int64, epoch int16, serial int64, want error) {
	s.t.Helper()
	s.expect(want, func(done func(error)) Event {
		return stepRequest(Transaction{Step: step, Producer: producer, Epoch: epoch, Serial: serial, Time: 1000}, done)
	})
}

func (s *sim) write(w write, want error) {
	s.t.Helper()
	s.expect(want, func(done func(error)) Event {
		return w.request(s.newRecord(1, AcksAll).value, func(r ProduceResult) { done(r.Err) })
	})
}

// awaitOffsets waits until all running replicas show these offsets.
func (s *sim) awaitOffsets(stable, high record.Offset) {
	s.t.Helper()
	s.await("the stable offset and the high watermark", 10*time.Second, func() bool {
		for i, n := range s.nodes {
			if g := s.group(i, 1); n.up && g != nil && (g.part.StableOffset() != stable || g.part.HighWatermark() != high) {
				return false
			}
		}
		return true
	})
}

func (s *sim) markerAt(o record.Offset) record.Marker {
	s.t.Helper()
	s.await("equal replicas", 10*time.Second, s.settled(1))
	for _, e := range s.nodes[s.leader(1)].store.groups[1].entries {
		if e.Count > 0 && e.BaseOffset == o {
			if m, err := record.Batch(e.Data).Marker(); err == nil {
				return m
			}
		}
	}
	s.t.Fatalf("no marker at offset %d", o)
	return record.Marker{}
}

func transactionSim(t *testing.T, nodes int, with ...func(*sim)) *sim {
	s := newSim(t, 1, nodes, with...)
	s.laws.each = s.checkStable
	s.create(1, nodes)
	return s
}

func TestTransaction_holdsReadersFromItsFirstBatchToItsMarker(t *testing.T) {
	s := transactionSim(t, 3)
	s.transact(StepOpen, 7, 0, 1, nil)
	s.put(1, 2)
	s.awaitOffsets(2, 2)
	s.write(write{producer: 7}, nil)
	s.put(1, 1)
	s.awaitOffsets(2, 4)
	part := s.group(s.leader(1), 1).part
	if part.Newest(3) != nil {
		t.Error("a batch behind an open transaction is handed to readers")
	}
	want := OpenTransaction{1, ProducerState{ID: 7, Serial: 1, LastTime: 1000, Open: true, First: 2}}
	if open := s.nodes[s.leader(1)].core.OpenTransactions(); len(open) != 1 || open[0] != want {
		t.Errorf("open: %+v", open)
	}
	s.transact(StepCommit, 7, 0, 1, nil)
	s.awaitOffsets(5, 5)
	if m := s.markerAt(4); !m.Commit || m.First != 2 || m.Serial != 1 {
		t.Errorf("%+v", m)
	}
}

func TestTransaction_wakesReadersWhenTheMarkerIsStored(t *testing.T) {
	s := transactionSim(t, 3)
	s.transact(StepOpen, 7, 0, 1, nil)
	s.write(write{producer: 7}, nil)
	s.await("equal replicas", time.Second, s.settled(1))
	l := s.leader(1)
	s.nodes[l].slow = 100 * time.Millisecond
	s.transact(StepAbort, 7, 0, 1, nil)
	part := s.group(l, 1).part
	if part.HighWatermark() != 2 || part.StableOffset() != 0 {
		t.Fatalf("committed by the followers: high watermark %d, stable offset %d", part.HighWatermark(), part.StableOffset())
	}
	changed := part.Changed()
	s.awaitOffsets(2, 2)
	select {
	case <-changed:
	default:
		t.Error("the reader was not woken")
	}
}

func TestTransaction_refusesBatchesThatDoNotFit(t *testing.T) {
	s := transactionSim(t, 1)
	s.write(write{producer: 7}, record.ErrTransactionState)
	s.write(write{producer: -1}, record.ErrInvalidRequest)
	s.transact(StepOpen, 7, 1, 1, nil)
	s.write(write{producer: 7, epoch: 1, plain: true}, record.ErrTransactionState)
	s.write(write{producer: 7, epoch: 0}, record.ErrFencedProducer)
	s.write(write{producer: 7, epoch: 2}, record.ErrTransactionState)
	s.write(write{producer: 7, epoch: 1, sequence: 5}, record.ErrUnknownProducer)
	s.write(write{producer: 7, epoch: 1, sequence: 5, mayJoin: true}, nil) // it was evicted
	s.write(write{producer: 7, epoch: 1, sequence: 7, mayJoin: true}, record.ErrOutOfOrder)
	s.transact(StepCommit, 7, 1, 1, nil)
	s.write(write{producer: 7, epoch: 1, sequence: 5}, nil) // a duplicate
	s.write(write{producer: 7, epoch: 1, sequence: 6}, record.ErrTransactionState)
	s.transact(StepOpen, 7, 1, 2, nil)
	s.write(write{producer: 7, epoch: 1, sequence: 6}, nil)
	s.transact(StepAbort, 7, 2, 2, nil)
	s.write(write{producer: 7, epoch: 1, sequence: 7}, record.ErrFencedProducer)
	s.transact(StepOpen, 7, 2, 3, nil)
	s.write(write{producer: 7, epoch: 2, sequence: 7, mayJoin: true}, record.ErrOutOfOrder)
	s.write(write{producer: 7, epoch: 2}, nil)
	s.awaitOffsets(4, 5)
}

func TestTransaction_repeatedAndLateStepsWriteNothing(t *testing.T) {
	s := transactionSim(t, 3)
	s.transact(StepAbort, 7, 1, 1, nil) // its open is late
	s.transact(StepOpen, 7, 1, 2, nil)
	last := s.group(s.leader(1), 1).log.last
	s.transact(StepOpen, 7, 1, 1, record.ErrTransactionState)
	s.transact(StepOpen, 7, 0, 3, record.ErrFencedProducer)
	s.transact(StepOpen, 7, 1, 2, nil)
	s.transact(StepAbort, 7, 1, 1, nil)
	s.transact(StepCommit, 7, 0, 2, nil)
	s.transact(StepAbort, 7, 0, AnySerial, record.ErrFencedProducer)
	s.transact(StepAbort, 8, 0, AnySerial, record.ErrTransactionState)
	s.transact(StepCommit, 7, 1, AnySerial, record.ErrInvalidRequest)
	if now := s.group(s.leader(1), 1).log.last; now != last {
		t.Errorf("%d entries were written", now-last)
	}
	s.write(write{producer: 7, epoch: 1}, nil)
	s.transact(StepAbort, 7, 1, AnySerial, nil)
	s.transact(StepCommit, 7, 1, 2, nil)
	s.transact(StepOpen, 7, 1, 2, record.ErrTransactionState)
	s.awaitOffsets(3, 3)
}

func TestTransaction_aRepetitionWaitsForTheCommitOfTheFirst(t *testing.T) {
	s := transactionSim(t, 3)
	s.transact(StepOpen, 7, 0, 1, nil)
	l := s.leader(1)
	s.crash((l+1)%3, true)
	s.crash((l+2)%3, true)
	for range 2 {
		s.step(l, stepRequest(Transaction{Step: StepCommit, Producer: 7, Serial: 1}, func(err error) {
			if err == nil {
				t.Error("a marker counts without a majority")
			}
		}))
	}
	s.flush(l)
	s.run(5 * time.Second)
}

func TestTransaction_aLaterOneAbortsOneThatLostItsMarker(t *testing.T) {
	for _, step := range []Step{StepOpen, StepCommit} {
		s := transactionSim(t, 3)
		s.transact(StepOpen, 7, 0, 1, nil)
		s.write(write{producer: 7}, nil)
		s.crash(1, true)
		s.crash(2, true)
		if err := s.recover(0, 1); err != nil {
			t.Fatal(err)
		}
		s.awaitOffsets(0, 1)
		s.transact(step, 7, 0, 2, nil)
		s.awaitOffsets(2, 2)
		if m := s.markerAt(1); m.Commit || m.First != 0 {
			t.Errorf("%+v", m)
		}
	}
}

func TestTransaction_endsWhileAReplicaContinuesAlone(t *testing.T) {
	s := transactionSim(t, 2)
	s.transact(StepOpen, 7, 0, 1, nil)
	s.write(write{producer: 7}, nil)
	s.crash(0, true)
	if err := s.continueAlone(1, 0, 1, 7); err != nil {
		t.Fatal(err)
	}
	s.write(write{producer: 7, sequence: 1}, nil)
	s.transact(StepCommit, 7, 0, 1, nil)
	s.boot(0)
	s.awaitOffsets(3, 3)
}

func TestTransaction_passesFullDisksAndEndsOnARelaxedTopic(t *testing.T) {
	s := transactionSim(t, 3)
	s.put(1, 1)
	for i := range s.nodes {
		s.step(i, DiskRoom{Full: true, Tight: true})
		s.flush(i)
	}
	s.run(time.Second)
	s.transact(StepOpen, 7, 0, 1, nil)
	s.write(write{producer: 7}, record.ErrDiskFull)
	relaxed := *s.assigned[0]
	relaxed.Relaxed = true
	s.assign(&relaxed)
	s.transact(StepOpen, 8, 0, 1, record.ErrNoTransactions)
	s.transact(StepAbort, 7, 0, 1, nil)
	s.awaitOffsets(2, 2)
}

func TestTransaction_outlastsRetentionAndReachesAReplicaBySnapshot(t *testing.T) {
	s := transactionSim(t, 3)
	s.transact(StepOpen, 7, 0, 1, nil)
	s.crash(2, true)
	s.write(write{producer: 7}, nil)
	s.put(1, 3)
	s.await("equal replicas", time.Second, s.settled(1))
	s.expect(nil, func(done func(error)) Event {
		return &LogStartRequest{Group: 1, Index: s.group(s.leader(1), 1).log.last, Base: 3, Offset: 3, Force: true, Done: done}
	})
	s.boot(2)
	s.awaitOffsets(3, 4)
	s.transact(StepAbort, 7, 0, 1, nil)
	s.awaitOffsets(5, 5)
}

// The snapshot's producer table knows of the marker long before the replica has it.
func TestTransaction_staysUnstableOnAReplicaThatIsBeingFilled(t *testing.T) {
	s := transactionSim(t, 3, func(s *sim) { s.limits.Message, s.limits.Inflight = 256, 256 })
	s.put(1, 1)
	s.crash(2, true)
	s.put(1, 3)
	s.await("equal replicas", time.Second, s.settled(1))
	s.expect(nil, func(done func(error)) Event {
		return &LogStartRequest{Group: 1, Index: s.group(s.leader(1), 1).log.last, Base: 3, Offset: 3, Force: true, Done: done}
	})
	s.transact(StepOpen, 7, 0, 1, nil)
	s.write(write{producer: 7}, nil)
	s.put(1, 50)
	s.transact(StepAbort, 7, 0, 1, nil)
	s.boot(2)
	s.awaitOffsets(56, 56)
}

func TestTransaction_openOnesAreBoundedAndNeverEvicted(t *testing.T) {
	s := transactionSim(t, 1, func(s *sim) { s.limits.Producers = 4 })
	for id := range int64(maxOpenTransactions) {
		s.transact(StepOpen, id, 0, 1, nil)
	}
	s.transact(StepOpen, 1000, 0, 1, record.ErrBusy)
	for id := range int64(10) {
		s.write(write{producer: 2000 + id, plain: true}, nil)
	}
	s.crash(0, true)
	s.boot(0)
	s.write(write{producer: 0}, nil)
	s.transact(StepCommit, 0, 0, 1, nil)
	s.transact(StepOpen, 1000, 0, 1, nil)
}

func TestProducers_haveTheOldFormatWithoutTransactions(t *testing.T) {
	table := newProducers(4)
	table.apply(stamp{id: 1})
	if v := table.snapshot()[0]; v != 1 {
		t.Errorf("version %d", v)
	}
	table.apply(controlStamp((&Transaction{Step: StepOpen, Producer: 2}).encodeOpen()))
	if v := table.snapshot()[0]; v != 2 {
		t.Errorf("version %d with a transaction", v)
	}
}
