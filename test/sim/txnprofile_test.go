package sim

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"edged/client"
	"edged/internal/loss"
	"edged/node/backup"
	"edged/node/metadata"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kfake"
)

// transactionProfiles have transactional producers and committed readers instead of the usual clients.
var transactionProfiles = []profile{
	{name: "transactions", nodes: []int{1, 3, 3, 3}, steps: 20, pause: 700 * time.Millisecond, actions: []action{
		{4, cutPower}, {3, killOne}, {1, cutPowerOfAll}, {10, bootOne}, {5, transfer}, {2, isolateOne}, {1, cutOneWay}, {1, resetLinks},
		{1, slowLinks}, {5, healNetwork}, {1, pauseOne}, {3, resumeOne}, {2, grow}, {1, wipeOne}, {1, drainOne}, {1, slowDisk},
		{1, squeezeOne}, {3, healDisks}, {1, restartFailed}, {5, interruptMarkers},
	}, before: withTransactions, after: replaceOne},
	{name: "transactions-two", nodes: []int{2}, steps: 8, pause: time.Second, actions: pairActions,
		before: func(w *world) { twoNodes(w); withTransactions(w) }, formed: maybeWitness, after: loseOne},
	{name: "transactions-recover", nodes: []int{3}, steps: 6, pause: 700 * time.Millisecond, actions: mildActions,
		before: withTransactions, after: recoverOne},
	{name: "transactions-restore", nodes: []int{1, 3}, steps: 6, pause: 700 * time.Millisecond, actions: mildActions,
		before: withTransactions, after: restoreAll},
	{name: "transactions-late", nodes: []int{1, 3, 3}, steps: 12, pause: 2 * time.Second, actions: []action{
		{2, moveCoordinators}, {1, transfer}, {1, pauseOne}, {4, resumeOne}, {1, killOne}, {4, bootOne}, {2, delayStreams},
	}, before: withLateRequests},
}

var mildActions = []action{{1, cutPower}, {1, killOne}, {4, bootOne}, {3, transfer}, {2, nothing}}

func maybeWitness(w *world) {
	if w.chance(2) {
		addWitness(w)
	}
}

const (
	upstreamHost = "10.9.0.4"
	upstreamAddr = upstreamHost + ":" + kafkaPort
)

// transactions are the clients of a run with transactions.
type transactions struct {
	*ledger
	upstream *kfake.Cluster // nil if the run has none
	mqtt     bool
	late     bool // see withLateRequests
	scripted bool // the script is the only producer

	// reading is held while the readers poll, so that the script can replace them.
	reading   chan struct{}
	followers []*follower
}

func withTransactions(w *world) {
	w.txns = &transactions{ledger: newLedger(w), mqtt: w.chance(2), reading: make(chan struct{}, 1)}
	if w.proxied = w.chance(3); w.chance(2) {
		return
	}
	w.clock.setTrue() // Otherwise each leader holds its records back for minutes, and forwards none during the faults.
	listen := func(string, string) (net.Listener, error) { return w.net.Host(upstreamHost).Listen(9092) }
	var err error
	if w.txns.upstream, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.ListenFn(listen), kfake.SeedTopics(2, ledgerTopic)); err != nil {
		w.fail(lawRuns, "the upstream cluster does not start: %v", err)
	}
}

func (l *ledger) partsOf(topic string) []*part {
	return slices.DeleteFunc(slices.Clone(l.parts), func(p *part) bool { return p.topic.name != topic })
}

// allParts returns the partitions of all clients.
func (w *world) allParts() []*part {
	if w.txns == nil {
		return w.hist.parts()
	}
	parts := slices.Clone(w.txns.parts)
	for _, l := range w.lives() {
		if t := l.n.Picture().Topic(metadata.GroupsTopic); t != nil {
			for i := range t.Partitions {
				parts = append(parts, &part{topic: &topic{name: t.Name}, number: int32(i)})
			}
			break
		}
	}
	return parts
}

func (x *transactions) createTopics() {
	w := x.w
	create := func(t *topic, partitions int32, configs map[string]string) {
		if !w.change(formWithin, func(ctx context.Context, b wire.Broker) error {
			_, err := b.CreateTopic(ctx, wire.CreateTopicRequest{Name: t.name, Partitions: partitions, Configs: configs})
			return unless(err, record.ErrTopicExists)
		}) {
			w.fail(lawLive, "topic %s cannot be made", t.name)
		}
		for i := range partitions {
			x.parts = append(x.parts, &part{topic: t, number: i})
		}
	}
	configs := map[string]string{"retention.ms": "-1"}
	if x.upstream != nil {
		configs[metadata.UpstreamKey] = ledgerTopic
	}
	create(&topic{name: ledgerTopic}, 2, configs)
	create(&topic{name: compactedTopic}, 1, map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.1"})
	create(&topic{name: shortTopic, retention: true}, 1, map[string]string{"retention.bytes": strconv.Itoa(64 << 10), "retention.ms": "-1"})
	if !w.await(formWithin, func() bool { return slices.Contains(w.lives()[0].n.Picture().Features(), record.Transactions) }) {
		w.fail(lawLive, "transactions are not enabled after %v", formWithin)
	}
}

func (x *transactions) start() {
	w := x.w
	if w.over() {
		return
	}
	if !x.scripted {
		for i := range uint64(3) {
			w.clients.Go(func() { x.transact(i) })
		}
		w.clients.Go(x.writePlain)
	}
	if x.upstream != nil {
		w.books.readers = append(w.books.readers, waitingReader{kind: loss.Upstream, missing: x.missingUpstream})
	}
	x.newFollowers()
	w.clients.Go(func() {
		for w.sleep(100 * time.Millisecond) {
			x.poll()
		}
	})
	w.clients.Go(func() {
		for rng := rand.New(rand.NewPCG(w.seed, 9800)); w.sleep(time.Duration(rng.IntN(1000)) * time.Millisecond); {
			if ls := w.lives(); len(ls) > 0 {
				l := ls[rng.IntN(len(ls))]
				ask(l, requestTimeout, func(context.Context, wire.Broker) bool { l.n.Compact(); return true })
			}
		}
	})
}

// newFollowers replaces the readers. A restore pauses upstream, and a recovery may repeat records there.
func (x *transactions) newFollowers() {
	x.closeFollowers()
	x.followers = []*follower{
		x.follow(0, "Kafka", byKafka, x.parts), x.follow(1, "native", byNative, x.parts), x.follow(2, "HTTP", byHTTP, x.partsOf(ledgerTopic)),
	}
	if x.mqtt {
		x.followers = append(x.followers, x.subscribe())
	}
	if x.upstream != nil && x.era() == 0 {
		x.followers = append(x.followers, x.followUpstream())
	}
}

func (x *transactions) closeFollowers() {
	for _, f := range x.followers {
		f.close()
	}
}

// poll lets all readers read once, side by side.
func (x *transactions) poll() {
	x.withoutReaders(func() {
		var wg sync.WaitGroup
		for _, f := range x.followers {
			wg.Go(f.poll)
		}
		wg.Wait()
	})
}

func (x *transactions) withoutReaders(f func()) {
	x.reading <- struct{}{}
	defer func() { <-x.reading }()
	f()
}

func (x *transactions) close() {
	x.closeFollowers()
	if x.upstream != nil {
		x.upstream.Close()
	}
}

// scriptSession returns a producer that outlives the clients.
func (l *ledger) scriptSession(id string, timeout time.Duration) *session {
	s := l.newSession(50, id, timeout)
	s.pause = func(d time.Duration) bool { time.Sleep(d); return !l.w.over() }
	return s
}

// check runs after the faults, when the clients have stopped in the middle of their transactions. Those must end, and
// each replica must give the same verdicts.
func (x *transactions) check() {
	s := x.scriptSession("last", time.Minute)
	defer s.close()
	last := x.catchUp(s)
	for group := range x.pending {
		if !x.w.over() && !x.w.await(settleWithin, func() bool { return s.readOffset(group) }) {
			x.w.fail(lawTxnEnds, "group %s has no stable offset; stalls: %q", group, x.w.stalls())
		}
	}
	for _, p := range x.parts {
		if !x.w.over() {
			x.checkReplicas(p, last)
		}
	}
}

// catchUp commits a transaction in all partitions, and waits until all readers have it. A subscription may begin behind
// that one, so it commits more.
func (x *transactions) catchUp(s *session) (first *transaction) {
	lag := "no transaction commits"
	for deadline := time.Now().Add(settleWithin); lag != "" && !x.w.over(); {
		if time.Now().After(deadline) {
			x.w.fail(lawTxnEnds, "%v after the last fault %s; stalls: %q", settleWithin, lag, x.w.stalls())
		}
		if t := x.begin(s.id, false); s.init(false) && s.fillIn(t, x.parts...) && s.end(t, committed) && first == nil {
			first = t
		}
		for range 20 {
			if first == nil || lag == "" {
				break
			}
			x.poll()
			lag = ""
			for _, f := range x.followers {
				lag += f.behind(first)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	return first
}

// checkReplicas makes each replica the leader, and reads it from its start.
func (x *transactions) checkReplicas(p *part, last *transaction) {
	w := x.w
	if !w.await(settleWithin, func() bool { return w.settled(p) }) {
		w.fail(lawEqualLogs, "the copies of %s do not agree %v after the last fault", p, settleWithin)
		return
	}
	g, rs := w.replicas(p)
	w.checkStates(p, g, rs)
	for i, r := range rs {
		if r.v.Role == partition.RoleDamaged {
			w.fail(lawHealthy, "%s: its replica of %s: %v", r.l.m.name, p, r.v.Err)
		}
		w.change(time.Second, func(ctx context.Context, b wire.Broker) error { // it fails for a replica that is leaving
			_, err := b.TransferLeader(ctx, wire.TransferLeaderRequest{Topic: p.topic.name, Partition: p.number, To: r.l.id})
			return err
		})
		x.readAll(x.follow(uint64(20+i), "Kafka from "+r.l.m.name, byKafka, []*part{p}), last)
		x.readAll(x.follow(uint64(30+i), "native from "+r.l.m.name, byNative, []*part{p}), last)
	}
}

func (x *transactions) readAll(f *follower, last *transaction) {
	defer f.close()
	at := f.places[0]
	if !x.w.await(settleWithin, func() bool { f.poll(); f.places[0] = at; return f.behind(last) == "" }) {
		x.w.fail(lawTxnEnds, "%s", f.behind(last))
	}
}

// interruptMarkers takes the power from a node, and moves the coordinators while their markers wait for its partitions.
func interruptMarkers(w *world) {
	if len(w.lives()) < 3 {
		return
	}
	cutPower(w)
	time.Sleep(400 * time.Millisecond)
	moveCoordinators(w)
	time.Sleep(time.Second)
	bootAll(w)
}

func moveCoordinators(w *world) {
	if len(w.lives()) < 2 {
		return
	}
	l := w.lives()[0]
	for i := range int32(metadata.GroupsPartitions) {
		w.wg.Go(func() {
			_, _ = ask(l, requestTimeout, func(ctx context.Context, b wire.Broker) error {
				_, err := b.TransferLeader(ctx, wire.TransferLeaderRequest{Topic: metadata.GroupsTopic, Partition: i, To: record.NoNode})
				return err
			})
		})
	}
}

// replaceOne makes new replicas, which begin with snapshots: it adds nodes to a single one, or replaces a node.
func replaceOne(w *world) {
	if len(w.machines) == 1 {
		grow(w)
		grow(w)
		return
	}
	healNetwork(w)
	healDisks(w)
	resumeAll(w)
	w.supervise()
	if !w.past.wiped && w.endFaults() {
		[]func(*world){wipeOne, flipBit}[w.rng.IntN(2)](w)
	}
	for _, n := range w.lives()[0].n.Picture().NodesSorted() {
		if !slices.ContainsFunc(w.lives(), func(l *life) bool { return l.id == n.ID }) {
			w.change(liveWithin, func(ctx context.Context, b wire.Broker) error {
				_, err := b.RemoveNode(ctx, wire.RemoveNodeRequest{Node: n.ID, Force: true, TimeoutMs: 4000})
				return err
			})
		}
	}
}

// safePoint ends the faults, and returns the transactions that all replicas have finished.
func (x *transactions) safePoint() map[*transaction]bool {
	if !x.w.endFaults() {
		return nil
	}
	time.Sleep(2 * time.Second)
	safe := x.finished()
	time.Sleep(time.Second)
	return safe
}

// recoverOne destroys all nodes but one, which lags in most runs, and runs `edgectl node recover` there.
func recoverOne(w *world) {
	x := w.txns
	safe := x.safePoint()
	if w.over() {
		return
	}
	x.beginLoss(safe)
	left := w.anyMachine(running)
	for _, m := range w.machines {
		if m != left {
			w.net.Cut(m.addr(), left.addr())
			time.Sleep(w.moment(time.Second))
		}
	}
	x.withoutReaders(func() {
		lost := w.allBut(left)
		w.destroyDisks(lost)
		for _, m := range lost {
			m.removed = true
		}
		w.past.wiped = true
		time.Sleep(w.moment(5 * time.Second))
		w.story.tell(left.name, "RECOVERS")
		if !w.await(settleWithin, left.life.recover) {
			w.fail(lawLive, "%s does not recover the cluster", left.name)
		}
		clear(w.past.states)
		x.endLoss()
		x.newFollowers()
	})
	time.Sleep(5 * time.Second)
}

func (l *life) recover() bool {
	err, ok := ask(l, settleWithin, func(ctx context.Context, b wire.Broker) error {
		plan, err := b.Recover(ctx, wire.RecoverRequest{})
		if err != nil {
			return err
		}
		req := wire.RecoverRequest{Apply: true}
		for _, lost := range plan.Lost {
			req.Lost = append(req.Lost, lost.ID)
		}
		_, err = b.Recover(ctx, req)
		return err
	})
	l.m.w.story.tell("script", "recover: %v", err)
	return ok && err == nil
}

// backupSource reads slowly, so that transactions end between the copies of their partitions.
type backupSource struct {
	client.Admin
	c     *client.Client
	delay time.Duration // of a fetch, at most
}

func (s backupSource) Fetch(ctx context.Context, tp record.TopicPartition, id string, from record.Offset, maxBytes int32) (wire.FetchResponse, error) {
	time.Sleep(rand.N(s.delay))
	return s.c.FetchWith(ctx, wire.FetchRequest{
		Topic: tp.Topic, TopicID: id, Partition: tp.Partition, Offset: from, MaxBytes: maxBytes, MaxWaitMs: 1000, Isolation: wire.ReadUncommitted,
	})
}

func (w *world) backUp(dir string, delay time.Duration) error {
	c := w.newRealClient().connect()
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(context.Background(), settleWithin)
	defer cancel()
	w.story.tell("script", "BACKUP")
	options := backup.Options{Admin: c.Admin(), Now: w.clock.now(), Keep: backup.KeepAsBefore} // as edgectl has them
	_, err := backup.Run(ctx, backupSource{c.Admin(), c, delay}, dir, options)
	return err
}

// resumeUpstream ends the pause that a restore has begun.
func (x *transactions) resumeUpstream() {
	resume := func(ctx context.Context, b wire.Broker) error {
		running := map[string]string{metadata.UpstreamPaused: "false"}
		return b.AlterTopic(ctx, wire.AlterTopicRequest{Name: ledgerTopic, Set: running})
	}
	if x.upstream != nil && !x.w.change(liveWithin, resume) {
		x.w.fail(lawLive, "upstream cannot be resumed")
	}
}

// noteTrims reads from a backup what the cluster had already deleted.
func (l *ledger) noteTrims(dir string) {
	b, err := backup.Open(dir)
	if err != nil {
		l.w.fail(lawBackup, "it does not open: %v", err)
		return
	}
	trimmed := map[*part]record.Offset{}
	for _, t := range b.Topics {
		for _, p := range l.partsOf(t.Name) {
			trimmed[p] = t.Partitions[p.number].LogStart()
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trimmedAtBackup = trimmed
}

// restoreAll makes a backup while transactions run, in some runs twice. Later it replaces the cluster by a restored node.
func restoreAll(w *world) {
	x, dir := w.txns, w.t.TempDir()
	var safe map[*transaction]bool
	for range 1 + w.rng.IntN(2) {
		if safe = x.safePoint(); w.over() {
			return
		}
		if err := w.backUp(dir, 300*time.Millisecond); err != nil {
			w.fail(lawRuns, "the backup fails: %v", err)
			return
		}
	}
	time.Sleep(w.moment(time.Second))
	x.withoutReaders(func() {
		for _, m := range w.machines {
			m.powerCut(0)
		}
		time.Sleep(time.Second) // answers arrive
		x.rewind(safe)
		x.noteTrims(dir)
		w.stepClock()
		w.replaceByBackup(dir)
		if w.over() {
			return
		}
		x.resumeUpstream()
		x.newFollowers()
	})
	time.Sleep(5 * time.Second)
}
