package mqtt_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"edged/internal/login"
	"edged/internal/progress"
	"edged/internal/rights"
	serving "edged/node/mqtt"
	"edged/node/mqtt/queue"
	"edged/node/router"
	"edged/test/kit/memnet"
	"edged/test/story"
	"edged/transport/mqtt"
)

// Servers, one or three, over a fake log keep the laws of test/story. `make stories` runs many more seeds.
func TestStories(t *testing.T) {
	tuneForStories(t)
	var published, delivered, owed int
	seeds := story.Seeds(t, 100)
	if len(seeds) == 100 {
		seeds = append(seeds, 6287) // a session moves to a node that holds a copy
		seeds = append(seeds, 1426) // A start reads two values of one topic from two partitions.
		seeds = append(seeds, 1202) // A message is held within the millisecond after its subscriber has resumed.
		seeds = append(seeds, 258)  // A retained value is under way while its topic moves to a new partition.
		seeds = append(seeds, 2487) // A node that is cut off is asked to discard a persistent session.
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := playStory(t, seed)
			story.Report(t, seed, r, "./node/mqtt")
			published, delivered, owed = published+r.Published, delivered+r.Delivered, owed+r.Owed
		})
	}
	t.Logf("%d stories: %d messages, %d deliveries, of which the model demanded %d", len(seeds), published, delivered, owed)
	if len(seeds) >= 100 && owed < delivered/2 {
		t.Errorf("the model demanded only %d of %d deliveries", owed, delivered)
	}
}

// tuneForStories uses one processor, as TestMain in test/sim explains, and collects garbage rarely.
func tuneForStories(t *testing.T) {
	procs, percent := runtime.GOMAXPROCS(1), debug.SetGCPercent(800)
	t.Cleanup(func() {
		runtime.GOMAXPROCS(procs)
		debug.SetGCPercent(percent)
	})
}

func playStory(t *testing.T, seed uint64) (r story.Result) {
	// With GODEBUG=tracebacklabels=1, a panic names its seed.
	pprof.Do(context.Background(), pprof.Labels("seed", fmt.Sprint(seed)), func(context.Context) {
		synctest.Test(t, func(*testing.T) {
			w := newFakeWorld(seed)
			defer w.close()
			if r = story.Run(w.world(), seed); r.Violation != nil {
				w.annotate(&r)
			}
		})
	})
	return r
}

const (
	logTopic  = "mqtt"
	sideTopic = "side"
)

// fakeWorld is real servers on a fakeCluster.
type fakeWorld struct {
	*fakeCluster
	net      *memnet.Network
	nodes    []*fakeNode                  // each belongs to the fault that it has at the time
	servers  map[*fakeLog]*serving.Server // under the cluster's lock
	monitor  *progress.Monitor            // of all nodes; may be nil
	faults   bool
	disk     int64                     // bytes; 0: plenty
	keepers  map[*fakeLog]queue.Keeper // under the cluster's lock
	flush    time.Duration
	rules    mqtt.Rules
	retained serving.RetainedLimits
	arrivals map[[2]*fakeLog]chan struct{} // closed when the last frame of a link has arrived; under the lock
	sockets  atomic.Int32                  // that servers have not closed

	// hasGoodLinks is true if every broadcast arrives, in order.
	hasGoodLinks bool
	// largestBatch is the max.message.bytes that the nodes know of every topic. 0 is the default.
	largestBatch atomic.Int32
}

type fakeNode struct {
	log    *fakeLog
	host   *memnet.Host
	server *serving.Server
}

func newFakeWorld(seed uint64) *fakeWorld {
	rng := rand.New(rand.NewPCG(seed, 1<<32))
	nodes := []int{1, 3, 3}[rng.IntN(3)]
	w := &fakeWorld{faults: rng.IntN(4) > 0, flush: []time.Duration{0, 50 * time.Millisecond, time.Second, time.Second}[seed%4]}
	w.retained.Cache = []int64{0, 1, 600}[seed%3] // all values are in memory, none, or the first
	return w.open(rng, nodes)
}

func (w *fakeWorld) open(rng *rand.Rand, nodes int) *fakeWorld {
	w.net, w.servers, w.arrivals = memnet.New(), map[*fakeLog]*serving.Server{}, map[[2]*fakeLog]chan struct{}{}
	w.fakeCluster, w.keepers = newFakeCluster(rng, nodes), map[*fakeLog]queue.Keeper{}
	if err := w.createTopic(sideTopic, 1); err != nil {
		panic(err) // the cluster is empty
	}
	for i := range nodes {
		w.nodes = append(w.nodes, &fakeNode{host: w.net.Host(strconv.Itoa(i))})
		w.start(i)
	}
	return w
}

func (w *fakeWorld) start(i int) {
	n, log := w.nodes[i], w.boot(i)
	server := serving.NewOn(log, serving.Config{
		Cluster: &router.Cluster{Progress: w.monitor},
		Node:    log.node, Boot: log.boot, Host: logHost{log: log, largestBatch: &w.largestBatch},
		Trim: log.trim, Clock: time.Now,
		HeardAt: log.heardAt, Absence: log.absence,
		Map: w.rules, Flush: w.flush, Broadcast: func(frame func() []byte) { w.broadcast(log, frame) },
		Desk:  login.New(func() *rights.Policy { return nil }),
		Conns: 1000, Bytes: 8 << 20, State: 4 << 20, Retained: w.retained, Packet: 2 << 20,
	})
	n.log, n.server, n.host = log, server, n.host.Replace()
	keeper := server.StartQueues(w.survey)
	w.change(func() { log.topicsChanged, w.servers[log], w.keepers[log] = server.TopicsChanged, server, keeper })
	listener, err := n.host.Listen(1883)
	if err != nil {
		panic(err) // the host is new
	}
	w.running.Go(func() {
		for nc, err := listener.Accept(); err == nil; nc, err = listener.Accept() {
			w.sockets.Add(1)
			w.running.Go(func() { server.Handle(&countedConn{Conn: nc, open: &w.sockets}) })
		}
	})
}

// broadcast takes a frame to the other nodes. Most frames keep their order. Some overtake, and some are lost, as on a link
// whose queue is full.
func (w *fakeWorld) broadcast(from *fakeLog, encode func() []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, to := range w.logs {
		if to == nil || to == from || to.dead || to.cut || from.dead || from.cut || from.apart == to ||
			w.servers[to] == nil || w.spoilsFrame() {
			continue
		}
		link, frame, server, delay, arrived := [2]*fakeLog{from, to}, encode(), w.servers[to], w.delay(), make(chan struct{})
		before := w.arrivals[link]
		w.arrivals[link] = arrived
		if w.spoilsFrame() {
			before = nil
		}
		w.running.Go(func() {
			defer close(arrived)
			if time.Sleep(delay); before != nil {
				<-before
			}
			if err := server.Receive(frame); err != nil {
				panic(err)
			}
		})
	}
}

// spoilsFrame reports whether a frame is lost, or overtakes. The lock is held.
func (w *fakeWorld) spoilsFrame() bool { return w.rng.IntN(30) == 0 && !w.hasGoodLinks }

type countedConn struct {
	net.Conn
	open   *atomic.Int32
	closed atomic.Bool
}

func (c *countedConn) Close() error {
	if !c.closed.Swap(true) {
		c.open.Add(-1)
	}
	return c.Conn.Close()
}

// kill takes the network and the log from a server, which then ends unheard.
func (w *fakeWorld) kill(n *fakeNode) {
	n.host.Kill()
	w.change(func() {
		n.log.dead = true
		n.log.diedAt = time.Now()
	})
	w.running.Go(n.server.Close)
}

// annotate adds the records of the log to a story.
func (w *fakeWorld) annotate(r *story.Result) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, a := range w.appended {
		for rec, err := range a.batch.Records() {
			if err == nil {
				r.Note(a.at, fmt.Sprint("node ", a.node-1), fmt.Sprintf("LOG %v@%d %s %s", a.tp, rec.Offset, rec.Key, rec.Value))
			}
		}
	}
}

func (w *fakeWorld) close() {
	for _, n := range w.nodes {
		w.kill(n)
	}
	w.running.Wait()
}

func (w *fakeWorld) world() story.World {
	clients := w.net.Host("clients")
	world := story.World{
		Nodes: len(w.nodes), LogTopic: sideTopic, Quiet: 2 * time.Second, Recovery: 6 * time.Second, Leftovers: w.leftovers,
		Dial: func(i int) (net.Conn, error) { return clients.Dial(context.Background(), strconv.Itoa(i)+":1883") },
		Faults: []story.Fault{
			w.once("move the leader", story.Harmless, func() { w.change(w.elect) }),
			w.force("write a snapshot", serving.ForceSnapshot),
			w.force("write an index", serving.ForceIndex),
		},
	}
	world.Produce = func(topic, payload string) error {
		return w.produceRetained(map[string]string{topic: payload})
	}
	if w.faults {
		world.Faults = append(world.Faults,
			asLoss(w.restart("kill", w.kill)),
			w.restart("stop", func(n *fakeNode) {
				n.server.Close()
				n.host.Kill()
				w.change(func() {
					n.log.dead = true
					n.log.diedAt = time.Now()
				})
			}),
			asLoss(w.outage("cut off", (*fakeLog).setCut)),
			w.outage("refuse writes", func(l *fakeLog, on bool) { l.full = on }),
			w.outage("fail writes at random", func(l *fakeLog, on bool) { l.flaky = on }),
			w.once("delete the log topic", story.Deletion, w.deleteLog),
			w.once("add a partition", story.Growth, w.growLog),
		)
	}
	return world
}

func asLoss(f story.Fault) story.Fault {
	f.Kind = story.Loss
	return f
}

func (w *fakeWorld) once(name string, kind story.FaultKind, do func()) story.Fault {
	return story.Fault{Name: name, Kind: kind, Inject: func(int, time.Duration) error {
		do()
		return nil
	}}
}

// force makes the leader do what it would do only after megabytes of messages.
func (w *fakeWorld) force(name string, do func(*serving.Server)) story.Fault {
	return w.once(name, story.Harmless, func() {
		w.mu.Lock()
		server := w.servers[w.leader]
		w.mu.Unlock()
		if server != nil {
			do(server)
		}
	})
}

func (w *fakeWorld) restart(name string, end func(*fakeNode)) story.Fault {
	return story.Fault{Name: name, Kind: story.Outage, Inject: func(i int, lasts time.Duration) error {
		end(w.nodes[i])
		time.Sleep(lasts)
		w.start(i)
		return nil
	}}
}

func (w *fakeWorld) outage(name string, set func(l *fakeLog, on bool)) story.Fault {
	return story.Fault{Name: name, Kind: story.Outage, Inject: func(i int, lasts time.Duration) error {
		w.change(func() { set(w.nodes[i].log, true) })
		time.Sleep(lasts)
		w.change(func() { set(w.nodes[i].log, false) })
		return nil
	}}
}

// deleteLog deletes the log topic. Half of the time the operator makes it again before a server does.
func (w *fakeWorld) deleteLog() {
	again := false
	w.changeTopics(func() {
		delete(w.topics, logTopic)
		again = w.rng.IntN(2) == 0
	})
	if again {
		_ = w.createTopic(logTopic, 1) // a server may have been faster
	}
}

func (w *fakeWorld) growLog() {
	w.changeTopics(func() {
		if t := w.topics[logTopic]; t != nil {
			t.grow(1)
		}
	})
}

// clientFrame matches what only a goroutine of a client has on its stack.
var clientFrame = regexp.MustCompile(`edged/node/mqtt\.\(\*(conn|sharedSub|appender)\)\.\w+`)

func (w *fakeWorld) leftovers() (err error) {
	for i, n := range w.nodes {
		if m, followed := n.server.Metrics(), serving.Followed(n.server); m.Clients != 0 || m.StateBytes != 0 || followed != 0 {
			err = errors.Join(err, fmt.Errorf("node %d has %d clients, %d bytes of state and %d followed partitions",
				i, m.Clients, m.StateBytes, followed))
		}
	}
	if open := w.sockets.Load(); open != 0 {
		err = errors.Join(err, fmt.Errorf("%d sockets are open", open))
	}
	stacks := make([]byte, 256<<10)
	if frame := clientFrame.Find(stacks[:runtime.Stack(stacks, true)]); frame != nil {
		err = errors.Join(err, fmt.Errorf("a goroutine is still in %s", frame))
	}
	return err
}
