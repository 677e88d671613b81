package partition

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"edged/record"
	"edged/storage"
)

// A transaction has three kinds of entries in a partition: a control entry that opens it, the producer's batches, and a
// marker. The coordinator asks for the first and the last, and repeats a request until it has an answer. So a request
// may arrive twice, or late: the pair of producer epoch and serial number says which transaction it means.
//
// The producer table holds each producer's last transaction, so the leader judges batches from its own log.

// Step is what a coordinator asks of a partition.
type Step uint8

// The steps. They are sent between nodes: never renumber them.
const (
	StepOpen   Step = 1
	StepCommit Step = 2
	StepAbort  Step = 3
)

// AnySerial lets an operator abort the transaction that a producer has open in exactly the given epoch.
const AnySerial int64 = -1

// maxOpenTransactions bounds the open transactions of one partition. The producer table cannot evict them.
const maxOpenTransactions = 256

// Transaction is one step of a transaction in one partition.
type Transaction struct {
	Step     Step
	Producer int64
	Epoch    int16 // of the producer; an end with a higher one fences the producer
	// Serial rises with each transaction of a producer id, from 0 or more.
	Serial           int64
	CoordinatorEpoch int32 // for operators only
	Time             int64 // ms since 1970; the timestamp of a marker
}

// Transact opens or ends a transaction in a partition that this node leads. done gets nil when the step is committed.
// An end also gets nil if the transaction has ended before, or a later one has begun. done must not block.
func (h *Host) Transact(g record.GroupID, t Transaction, done func(error)) {
	h.Produce(&ProduceRequest{Group: g, Transaction: &t, Acks: AcksAll, Epoch: record.NoEpoch,
		Done: func(r ProduceResult) { done(r.Err) }})
}

func (t *Transaction) validate() error {
	abortsAny := t.Serial == AnySerial && t.Step == StepAbort
	validSerial := t.Serial >= 0 || abortsAny
	if t.Step < StepOpen || t.Step > StepAbort || t.Producer < 0 || t.Epoch < 0 || !validSerial {
		return fmt.Errorf("step %d of transaction %d of producer %d in epoch %d: %w",
			t.Step, t.Serial, t.Producer, t.Epoch, record.ErrInvalidRequest)
	}
	return nil
}

// The control entry that opens a transaction: controlOpen, producer i64, epoch i16, serial i64, coordinator epoch i32,
// time i64.
const openSize = 1 + 8 + 2 + 8 + 4 + 8

func (t *Transaction) encodeOpen() []byte {
	b := append(make([]byte, 0, openSize), controlOpen)
	b = binary.BigEndian.AppendUint64(b, uint64(t.Producer))
	b = binary.BigEndian.AppendUint16(b, uint16(t.Epoch))
	b = binary.BigEndian.AppendUint64(b, uint64(t.Serial))
	b = binary.BigEndian.AppendUint32(b, uint32(t.CoordinatorEpoch))
	return binary.BigEndian.AppendUint64(b, uint64(t.Time))
}

// controlStamp returns the stamp of a control entry. Only one that opens a transaction has a producer.
func controlStamp(data []byte) stamp {
	if len(data) != openSize || data[0] != controlOpen {
		return stamp{id: -1}
	}
	r := frameReader{b: data[1:]}
	t := &Transaction{Step: StepOpen, Producer: int64(r.u64()), Epoch: int16(r.u16()), Serial: int64(r.u64()),
		CoordinatorEpoch: int32(r.u32()), Time: int64(r.u64())}
	return stamp{id: t.Producer, epoch: t.Epoch, step: t}
}

// markerStamp returns the stamp of a whole marker. One that cannot be decoded ends nothing, for readers too.
func markerStamp(b record.Batch) stamp {
	m, err := b.Marker()
	if err != nil {
		return stamp{id: -1}
	}
	t := &Transaction{Step: StepAbort, Producer: m.Producer, Epoch: m.Epoch, Serial: m.Serial,
		CoordinatorEpoch: m.CoordinatorEpoch, Time: b.MaxTimestamp()}
	if m.Commit {
		t.Step = StepCommit
	}
	return stamp{id: t.Producer, epoch: t.Epoch, step: t, app: appended{base: b.BaseOffset()}}
}

// loadSteps completes the tail of a group that was loaded from the headers of its entries: opens and markers need their
// data.
func (c *Core) loadSteps(g *group, indexes []uint64) error {
	for _, index := range indexes {
		entries, err := c.cfg.Store.Entries(g.id, index, index+1, maxEntry)
		if err != nil {
			return err
		}
		t := &g.pos.tail[index-g.pos.tail[0].index]
		if e := entries[0]; e.Kind == storage.KindControl {
			t.stamp = controlStamp(e.Data)
		} else {
			t.stamp = stampOf(e.Data)
		}
	}
	if len(indexes) > 0 {
		g.rebuildTail(g.pos.tail)
	}
	return nil
}

// lastTransaction is a producer's open or last transaction. It is never changed, because copies of a producer share it.
type lastTransaction struct {
	serial           int64
	open             bool
	first            record.Offset // of its first batch while it is open, else NoRecords
	marker           record.Offset // of its marker, if it is not open
	time             int64         // of its open or its marker
	coordinatorEpoch int32
}

func (p *producer) inTransaction() bool { return p != nil && p.txn != nil && p.txn.open }

// applyStep adds an open or a marker. A higher epoch begins at sequence 0.
func (p *producer) applyStep(s stamp) {
	if s.epoch > p.epoch {
		p.epoch, p.n, p.joined = s.epoch, 0, false
	}
	p.txn = &lastTransaction{serial: s.step.Serial, open: s.step.Step == StepOpen, first: record.NoRecords, marker: s.app.base,
		time: s.step.Time, coordinatorEpoch: s.step.CoordinatorEpoch}
}

// checkTransaction returns an error unless a batch is transactional exactly while its producer has a transaction open.
// p may be nil.
func (p *producer) checkTransaction(s stamp) error {
	switch open := p.inTransaction(); {
	case s.transactional && (!open || s.epoch != p.epoch):
		return fmt.Errorf("producer %d has no open transaction in this partition in epoch %d: %w", s.id, s.epoch, record.ErrTransactionState)
	case !s.transactional && open:
		return fmt.Errorf("producer %d has an open transaction, and the batch is not part of it: %w", s.id, record.ErrTransactionState)
	}
	return nil
}

// plan returns the steps that the log needs for a request: none if it is a repetition, or too late to matter. p may be
// nil.
//
// A later transaction aborts an open one. Its marker was lost in a recovery, or its coordinator has forgotten it.
func (p *producer) plan(t Transaction) ([]Transaction, error) {
	open := p.inTransaction()
	if t.Serial == AnySerial {
		if open && t.Epoch < p.epoch {
			return nil, p.fenced(t)
		}
		if !open || t.Epoch > p.epoch {
			return nil, fmt.Errorf("producer %d has no open transaction in epoch %d: %w", t.Producer, t.Epoch, record.ErrTransactionState)
		}
		t.Serial = p.txn.serial
	}
	order := 1 // of t, against the producer's last transaction
	if p != nil && p.txn != nil {
		order = cmp.Or(cmp.Compare(t.Epoch, p.epoch), cmp.Compare(t.Serial, p.txn.serial))
	} else if p != nil && t.Epoch < p.epoch {
		order = -1
	}
	ended := order < 0 || (order == 0 && !open)
	switch {
	case t.Step != StepOpen && ended:
		return nil, nil
	case t.Step != StepOpen:
		if open && t.Serial != p.txn.serial {
			t.Step = StepAbort
		}
		return []Transaction{t}, nil
	case ended && t.Epoch < p.epoch:
		return nil, p.fenced(t)
	case ended:
		return nil, fmt.Errorf("transaction %d of producer %d has ended: %w", t.Serial, t.Producer, record.ErrTransactionState)
	case order == 0:
		return nil, nil
	case open:
		abort := t
		abort.Step, abort.Epoch, abort.Serial = StepAbort, p.epoch, p.txn.serial
		return []Transaction{abort, t}, nil
	}
	return []Transaction{t}, nil
}

func (p *producer) fenced(t Transaction) error {
	return fmt.Errorf("producer %d has epoch %d, the request %d: %w", t.Producer, p.epoch, t.Epoch, record.ErrFencedProducer)
}

// transact proposes an open or a marker at the leader. Both pass a full disk: an open transaction holds up readers and
// compaction.
func (c *Core) transact(g *group, r *ProduceRequest) {
	t := r.Transaction
	err := cmp.Or(t.validate(), g.mayTransact(t))
	var steps []Transaction
	if err == nil {
		steps, err = g.producer(t.Producer).plan(*t)
	}
	switch {
	case err != nil:
		c.refuse(r, g, err)
	case len(steps) == 0:
		c.awaitProducer(g, r)
	case c.full(g):
		c.hold(r, g)
	default:
		last := len(steps) - 1
		for i := range steps[:last] {
			c.proposeStep(g, &steps[i], nil)
		}
		c.proposeStep(g, &steps[last], r)
	}
}

// mayTransact returns why a partition does not take a step. It always takes an end.
func (g *group) mayTransact(t *Transaction) error {
	switch {
	case g.machine != nil:
		return record.ErrNoTransactions
	case t.Step != StepOpen || g.producer(t.Producer).inTransaction():
		return nil
	case g.relaxed():
		return fmt.Errorf("%w, because it has durability=relaxed: a power cut could take a part of one", record.ErrNoTransactions)
	case g.openTransactions() >= maxOpenTransactions:
		return fmt.Errorf("the partition has %d open transactions, which is the limit: %w", maxOpenTransactions, record.ErrBusy)
	}
	return nil
}

// openTransactions counts them as of the last entry of the log.
func (g *group) openTransactions() int {
	n := len(g.state.table.open)
	for id, p := range g.state.overlay {
		if p.inTransaction() {
			n++
		}
		if g.state.table.table[id].inTransaction() {
			n--
		}
	}
	return n
}

// proposeStep buffers the entry of a step. r, if not nil, is answered when it is committed.
func (c *Core) proposeStep(g *group, t *Transaction, r *ProduceRequest) {
	p := proposal{stamp: stamp{id: t.Producer, epoch: t.Epoch, step: t}, base: g.pos.proposed, produce: r}
	if t.Step == StepOpen {
		p.data, p.kind = t.encodeOpen(), storage.KindControl
		c.enqueue(g, p)
		return
	}
	m := record.Marker{Producer: t.Producer, Epoch: t.Epoch, Commit: t.Step == StepCommit, CoordinatorEpoch: t.CoordinatorEpoch,
		Serial: t.Serial, First: record.NoRecords}
	if known := g.producer(t.Producer); known.inTransaction() {
		m.First = known.txn.first
	}
	b := m.Batch(t.Time)
	b.SetBase(p.base, record.Epoch(g.raft.term))
	p.data, p.kind, p.span, p.stamp.app.base = b, storage.KindBatch, 1, p.base
	g.pos.proposed++
	c.enqueue(g, p)
}

// awaitProducer answers a step that needs no entry, once the entries that make it needless are committed.
func (c *Core) awaitProducer(g *group, r *ProduceRequest) {
	id := r.Transaction.Producer
	if slices.ContainsFunc(g.requests.props, func(p proposal) bool { return p.stamp.id == id }) {
		c.readyGuarded(g) // Raft may reject what is still buffered
		c.produce(r)
		return
	}
	w := waiter{duplicate: true, produce: r, term: g.raft.term}
	for _, t := range slices.Backward(g.pos.tail) {
		if t.stamp.id == id {
			w.index, w.term = t.index, t.term
			break
		}
	}
	c.awaitCommit(g, w)
}

// stableOffset returns the offset below which every transaction has its marker in this node's store. ok is false while
// the producer table is ahead of the store, as after a snapshot.
func (g *group) stableOffset() (stable record.Offset, ok bool) {
	if g.state.table == nil || min(g.pos.committed, g.log.durable) < max(g.state.index, g.pos.applied) {
		return 0, false
	}
	if faultNoStable {
		return g.pos.high, true
	}
	stable = min(g.pos.high, g.state.table.firstOpen)
	for i := range g.pos.tail {
		t := &g.pos.tail[i]
		if t.index > g.pos.committed {
			break
		}
		if t.stamp.transactional && t.index > g.state.index {
			return min(stable, t.stamp.app.base), true
		}
	}
	return stable, true
}

// ProducerState is what a partition knows of a producer.
type ProducerState struct {
	ID           int64
	Epoch        int16
	LastSequence int32 // record.NoSequence if it has no batch in this epoch
	// These are of its open or last transaction. All are -1 if it had none.
	Serial           int64
	LastTime         int64 // of the open or the marker, in ms since 1970
	CoordinatorEpoch int32
	Open             bool
	First            record.Offset // of the open transaction's first batch, or record.NoRecords
}

// Producers returns the producers of a replica by id, as of the committed entries. It is empty without a replica in
// service.
func (c *Core) Producers(id record.GroupID) []ProducerState {
	if g := c.find(id); g != nil && g.damaged == nil {
		return g.committedProducers().describe()
	}
	return nil
}

// committedProducers returns a copy of the producer table with all committed entries. A leader acknowledges a batch
// that a majority has, but applies the batch only when its own disk has it too.
func (g *group) committedProducers() *producers {
	committed := newProducers(g.state.table.max)
	for id, p := range g.state.table.table {
		copied := *p
		committed.table[id] = &copied
	}
	for _, t := range g.pos.tail {
		if t.index > g.state.index && t.index <= g.pos.committed {
			committed.apply(t.stamp)
		}
	}
	return committed
}

// Producers is Core.Producers. It waits for an iteration.
func (h *Host) Producers(id record.GroupID) (all []ProducerState) {
	h.Inspect(func(c *Core) { all = c.Producers(id) })
	return all
}

// OpenTransaction is a producer with an open transaction in a partition.
type OpenTransaction struct {
	Group record.GroupID
	ProducerState
}

// OpenTransactions returns those of the partitions that this node leads, by group and producer, as of the applied
// entries.
func (c *Core) OpenTransactions() (open []OpenTransaction) {
	for _, g := range c.order {
		if g.raft.role != RoleLeader || len(g.state.table.open) == 0 {
			continue
		}
		for _, p := range g.state.table.describe() {
			if p.Open {
				open = append(open, OpenTransaction{g.id, p})
			}
		}
	}
	return open
}

// OpenTransactions is Core.OpenTransactions. It waits for an iteration.
func (h *Host) OpenTransactions() (open []OpenTransaction) {
	h.Inspect(func(c *Core) { open = c.OpenTransactions() })
	return open
}

func (t *producers) describe() []ProducerState {
	all := make([]ProducerState, 0, len(t.table))
	for id, p := range t.table {
		s := ProducerState{ID: id, Epoch: p.epoch, LastSequence: p.lastSequence(), Serial: -1, LastTime: record.NoTimestamp,
			CoordinatorEpoch: -1, First: record.NoRecords}
		if x := p.txn; x != nil {
			s.Serial, s.LastTime, s.CoordinatorEpoch, s.Open, s.First = x.serial, x.time, x.coordinatorEpoch, x.open, x.first
		}
		all = append(all, s)
	}
	slices.SortFunc(all, func(a, b ProducerState) int { return cmp.Compare(a.ID, b.ID) })
	return all
}
