package wiring

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"

	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// acksOneClient writes to partition 0 of t as kafka-node does: with acks=1, no idempotence and a timeout of 100 ms.
func acksOneClient(t *testing.T, nodes []*testNode, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return kafkaClient(t, nodes, append([]kgo.Opt{
		kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
		kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProduceRequestTimeout(100 * time.Millisecond), kgo.MetadataMinAge(100 * time.Millisecond),
	}, opts...)...)
}

// sendValue sends one record, and returns where its result arrives.
func sendValue(ctx context.Context, c *kgo.Client, value string) <-chan error {
	result := make(chan error, 1)
	c.Produce(ctx, &kgo.Record{Value: []byte(value)}, func(_ *kgo.Record, err error) { result <- err })
	return result
}

// wantValues fails unless t begins with exactly these values.
func wantValues(t *testing.T, nodes []*testNode, want ...string) {
	t.Helper()
	var got []string
	for _, r := range consume(t, nodes, "t", len(want)) {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the topic has %v, want %v", got, want)
	}
}

// withOwnProxies gives each node a proxying listener whose clients learn of no other node.
func withOwnProxies() func(*Config, *Options) {
	started := 0
	return func(c *Config, _ *Options) {
		started++
		c.KafkaProxy = "nat" + strconv.Itoa(started)
		c.KafkaListeners = []string{c.KafkaProxy + "=127.0.0.1:0/127.0.0.1"}
	}
}

func TestAcksOne_waitsForAFollowerBeyondAShortTimeout(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its disks hang in real time")
	t.Parallel()
	nodes, cards := startOnCards(t, 3, withOwnProxies())
	leader := leaderOf(t, nodes, "t")
	at := slices.Index(nodes, leader)
	followerCards := slices.Delete(slices.Clone(cards), at, at+1)
	var sent []string
	for way, opts := range map[string][]kgo.Opt{
		"directly":              nil,
		"by the leader's proxy": onlyAt(natAddr(leader)),
		"by a follower's proxy": onlyAt(natAddr(nodes[(at+1)%len(nodes)])),
	} {
		c := acksOneClient(t, nodes, opts...)
		noErrors(t, <-sendValue(within(t), c, "first "+way))
		eachCard(followerCards, (*slowCard).hold)
		result := sendValue(within(t), c, way)
		select {
		case err := <-result:
			t.Fatalf("%s: the answer came while only the leader had the record: %v", way, err)
		case <-time.After(700 * time.Millisecond):
		}
		eachCard(followerCards, (*slowCard).release)
		noErrors(t, <-result)
		sent = append(sent, "first "+way, way)
	}
	wantValues(t, nodes, sent...)
}

func TestAcksOne_ignoresMinInSyncReplicas(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		nodes := startPairOf(t, withOwnProxies())
		strict := map[string]string{"min.insync.replicas": "2"}
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "strict", Partitions: 1, Configs: strict})
		leadOn(t, nodes, "strict", nodes[0])
		crashNode(nodes[1])
		for _, opts := range [][]kgo.Opt{nil, onlyAt(natAddr(nodes[0]))} {
			c := acksOneClient(t, nodes[:1], append(opts, kgo.DefaultProduceTopic("strict"))...)
			noErrors(t, <-sendValue(within(t), c, "on one disk"))
		}
		if tryOne(nodes[0], "strict", wire.AcksAll) == nil {
			t.Error("the topic takes acks=all on one disk")
		}
	})
}

// startPairOf starts two nodes with the timing of real ones, and the topic t. The first leads, and alone votes on the
// metadata.
func startPairOf(t testing.TB, change func(*Config, *Options)) []*testNode {
	t.Helper()
	both := func(c *Config, o *Options) {
		defaultTiming(c, o)
		change(c, o)
	}
	first := startNodeWith(t, t.TempDir(), both, 0)
	awaitReady(t, first)
	nodes := []*testNode{first, startNodeWith(t, t.TempDir(), both, 0, first.Addrs().Gossip)}
	awaitSettled(t, nodes)
	createIn(t, first, wire.CreateTopicRequest{Name: "t", Partitions: 1})
	awaitUnmarked(t, nodes...)
	leadOn(t, nodes, "t", first)
	return nodes
}

// writeThrough writes one record after the other, from before a fault until after it. It fails unless each record is
// acknowledged and stored once. The fault returns the nodes that run after it.
func writeThrough(t *testing.T, nodes []*testNode, fault func() []*testNode, opts ...kgo.Opt) {
	t.Helper()
	c := acksOneClient(t, nodes, opts...)
	sent := []string{"first"}
	noErrors(t, <-sendValue(within(t), c, "first"))

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		var err error
		for tick := time.Tick(20 * time.Millisecond); err == nil && ctx.Err() == nil; <-tick {
			value := strconv.Itoa(len(sent))
			sent = append(sent, value)
			err = <-sendValue(within(t), c, value)
		}
		ended <- err
	}()
	running := fault()
	<-time.After(time.Second)
	stop()
	noErrors(t, <-ended, <-sendValue(within(t), c, "last"))
	wantValues(t, running, append(sent, "last")...)
}

func TestAcks_aFaultOfTwoReplicasDoublesNothing(t *testing.T) {
	for name, fault := range map[string]func(t *testing.T, nodes []*testNode) []*testNode{
		"the follower dies": func(_ *testing.T, nodes []*testNode) []*testNode {
			crashNode(nodes[1])
			return nodes[:1]
		},
		"the follower stops": func(_ *testing.T, nodes []*testNode) []*testNode {
			nodes[1].stop()
			return nodes[:1]
		},
		"the leadership moves and its new holder stops": func(t *testing.T, nodes []*testNode) []*testNode {
			leadOn(t, nodes, "t", nodes[1])
			<-time.After(time.Second)
			nodes[1].stop()
			return nodes[:1]
		},
		"the follower that holds the metadata dies and returns": func(t *testing.T, nodes []*testNode) []*testNode {
			leadOn(t, nodes, "t", nodes[1])
			<-time.After(time.Second)
			crashNode(nodes[0])
			<-time.After(5 * time.Second)
			again := startNodeWith(t, nodes[0].cfg.DataDir, defaultTiming, 0, nodes[1].Addrs().Gossip)
			awaitReady(t, again)
			return []*testNode{again, nodes[1]}
		},
	} {
		for acks, opts := range map[string][]kgo.Opt{
			"acks=1":   nil,
			"acks=all": {kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProduceRequestTimeout(30 * time.Second)},
		} {
			t.Run(name+" with "+acks, func(t *testing.T) {
				slowTest(t)
				virtual(t, func(t *testing.T) {
					nodes := startPairOf(t, defaultTiming)
					writeThrough(t, nodes, func() []*testNode { return fault(t, nodes) }, opts...)
				})
			})
		}
	}
}

func TestAcksOne_aFollowersBadCardDoublesNothing(t *testing.T) {
	for name, fault := range map[string]func(*testing.T, *testNode, *slowCard){
		"full":    func(t *testing.T, n *testNode, card *slowCard) { setFull(t, n, card, true) },
		"stalled": func(_ *testing.T, _ *testNode, card *slowCard) { card.hold() },
	} {
		t.Run(name, func(t *testing.T) {
			slowTest(t)
			card := &slowCard{FS: vfs.Default}
			first, second := startTwo(t, func(_ *Config, o *Options) {
				o.FS = card
				o.Timing.DiskStalled = 2 * time.Second
			})
			t.Cleanup(card.release)
			nodes := []*testNode{first, second}
			leadOn(t, nodes, "t", first)
			writeThrough(t, nodes, func() []*testNode {
				fault(t, second, card)
				return nodes[:1]
			})
		})
	}
}

// breakLink breaks both ways between the nodes a and b.
func (w *wrongMTU) breakLink() {
	w.broken.Store(way{"a", "b"}, true)
	w.broken.Store(way{"b", "a"}, true)
}

func TestAcksOne_aLeaderThatLosesTheMarkHoldsNoBatch(t *testing.T) {
	for name, isCut := range map[string]bool{"a wrong MTU": false, "a cut link": true} {
		t.Run(name, func(t *testing.T) {
			slowTest(t)
			virtual(t, func(t *testing.T) {
				network := wrongMTU{isCut: isCut}
				a, b := network.startWitnessed(t, "b")
				ackLarge(t, a)

				network.breakLink()
				batch := record.NewBuilder(record.None, 1<<16)
				batch.Append(1, nil, []byte(strings.Repeat("x", largePacket)), nil)
				answered := make(chan error, 1)
				a.Broker().Produce(wire.ProduceRequest{
					Topic: "t", Acks: wire.AcksLeader, AwaitCommit: true, Epoch: record.NoEpoch, TimeoutMs: 30_000,
					Batch: batch.Build(),
				}, func(r wire.ProduceResponse) { answered <- r.Err })
				ackLarge(t, b)
				tookOver := time.Now()
				if <-answered == nil {
					t.Error("the loser has acknowledged a batch that only its own disk has")
				}
				if late := time.Since(tookOver); late > 3*time.Second {
					t.Errorf("the loser kept the batch for %v after the winner took over", late)
				}
			})
		})
	}
}

func TestKafka_aNodeNamesTheLeaderBehindACutLink(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		network := wrongMTU{isCut: true}
		a, b := network.startWitnessed(t, "b")
		network.breakLink()
		ackLarge(t, b)
		await(t, "the connection is given up", func() bool { return !a.view.Up()[b.view.Self()] })
		noErrors(t, <-sendValue(within(t), acksOneClient(t, []*testNode{a}), "during the cut"))
	})
}
