package wiring

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/node/metadata"
	"edged/partition"
	"edged/record"
	"edged/transport/kafka"
	"edged/transport/peer"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Some waits have a fixed timeout, however slow the cards are. This is what happens beyond it:
//
//   - A report of changed replicas, or a transaction's order to a group, is repeated, and the node reports the stall.
//   - A requested transfer of leadership answers with a timeout, and its client asks again. That and the first case
//     need a disk that already counts as stalled.
//   - An HTTP write gets 504, and its record may be stored. An MQTT CONNECT is closed, and the next one finds the
//     topics that the first has created.
//   - The choice of a leader is answered with a problem, although it may still be stored.
//   - A planned stop goes on. The others elect leaders, or the other of two nodes may wait until this node is back.

// The sync times of the cards in these tests. A commit on a wornCard outlasts rpc.Timeout, and is no stall yet.
const (
	goodCard = 30 * time.Millisecond
	agedCard = 1500 * time.Millisecond
	wornCard = 2500 * time.Millisecond
)

// steadyCard is a disk on which each sync of the write-ahead log takes the same virtual time. Other files sync at once,
// because their writers hold a mutex meanwhile, which would stop virtual time.
type steadyCard struct {
	vfs.FS
	syncTime atomic.Int64 // in nanoseconds
}

func (c *steadyCard) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := c.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return steadyFile{f, c}, nil
}

type steadyFile struct {
	vfs.File
	card *steadyCard
}

func (f steadyFile) SyncData() error {
	time.Sleep(time.Duration(f.card.syncTime.Load()))
	return f.File.SyncData()
}

// startOnSteadyCard starts a node with the product's own timing. The card is fast again when the test ends.
func startOnSteadyCard(t *testing.T, syncTime time.Duration, expect int, join ...string) (*testNode, *steadyCard) {
	t.Helper()
	card := &steadyCard{FS: virtualDisk}
	n := newNodeWith(t, t.TempDir(), func(_ *Config, o *Options) {
		o.FS = card
		o.Timing = partition.DefaultTiming()
	}, expect, join...)
	card.syncTime.Store(int64(syncTime))
	n.runInBackground()
	t.Cleanup(func() { card.syncTime.Store(0) })
	return n, card
}

// formOnSteadyCards forms a cluster with a node for each sync time.
func formOnSteadyCards(t *testing.T, syncTimes ...time.Duration) (nodes []*testNode, cards []*steadyCard) {
	t.Helper()
	waitTimeout = time.Minute
	var join []string
	for _, syncTime := range syncTimes {
		n, card := startOnSteadyCard(t, syncTime, len(syncTimes), join...)
		nodes = append(nodes, n)
		cards = append(cards, card)
		join = []string{nodes[0].Addrs().Gossip}
	}
	awaitSettled(t, nodes)
	return nodes, cards
}

func setCards(cards []*steadyCard, syncTime time.Duration) {
	for _, card := range cards {
		card.syncTime.Store(int64(syncTime))
	}
}

// metadataFollower returns a node that does not lead the metadata.
func metadataFollower(nodes []*testNode) *testNode {
	if nodes[0].view.MetadataLeader() == nodes[0].view.Self() {
		return nodes[1]
	}
	return nodes[0]
}

func TestUnevenCards_aClusterFormsGrowsAndStoresEachWriteOnce(t *testing.T) {
	t.Parallel()
	for _, syncTimes := range [][]time.Duration{{goodCard, goodCard, agedCard}, {goodCard, agedCard, agedCard}} {
		t.Run(fmt.Sprint(syncTimes[1]), func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T) {
				nodes, _ := formOnSteadyCards(t, syncTimes...)
				_, err := metadataFollower(nodes).Broker().CreateTopic(
					within(t), wire.CreateTopicRequest{Name: "t", Partitions: 1})
				noErrors(t, err)
				joiner, _ := startOnSteadyCard(t, agedCard, 0, nodes[0].Addrs().Gossip)
				awaitReady(t, joiner)
				var values []string
				for i, n := range append(nodes, joiner) {
					value := fmt.Sprint("through node ", i)
					values = append(values, value)
					if status, _, body := ask(t, n, "POST", "/topics/t", value); status != http.StatusOK {
						t.Errorf("the write %s: %s", value, body)
					}
				}
				await(t, "the last write is readable", func() bool {
					tp := record.TopicPartition{Topic: "t"}
					page, err := readPiece(within(t), nodes[0], tp, 0)
					return err == nil && len(page.Messages) >= len(values)
				})
				wantEachOnce(t, nodes[0], values)
			})
		})
	}
}

func TestUnevenCards_aForwardedProposalIsAppendedOnce(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, cards := formOnSteadyCards(t, goodCard, goodCard, goodCard)
		follower := metadataFollower(nodes)
		// Each copy of this command in the log takes a block of its own.
		allocate := func() metadata.ProducerIDBlock {
			alloc := &metadata.AllocProducerIDs{Node: follower.view.Self(), Count: 1}
			block, err := follower.proposer.Propose(within(t), alloc)
			noErrors(t, err)
			return block
		}
		before := allocate()
		setCards(cards, wornCard)
		if copies := allocate().First - before.First; copies != 1 {
			t.Errorf("the log has %d copies of the proposal", copies)
		}
	})
}

// mutedListener accepts connections whose writes wait until a time.
type mutedListener struct {
	net.Listener
	until *atomic.Pointer[time.Time]
}

func (l mutedListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return mutedConn{nc, l.until}, nil
}

// A frozen leader closes no connection, so only the election of its successor can end the wait for its commit.
func TestUnevenCards_aForwardedProposalLeavesASilentLeader(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var mutedUntil []*atomic.Pointer[time.Time]
		nodes := startClusterWith(t, 3, func(_ *Config, o *Options) {
			until := new(atomic.Pointer[time.Time])
			until.Store(&time.Time{})
			mutedUntil = append(mutedUntil, until)
			listen, dial := o.Listen, o.Dial
			o.Timing = partition.DefaultTiming()
			o.Listen = func(addr string) (net.Listener, error) {
				ln, err := listen(addr)
				return mutedListener{ln, until}, err
			}
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				nc, err := dial(ctx, addr)
				if err != nil {
					return nil, err
				}
				return mutedConn{nc, until}, nil
			}
		})
		const silence = 10 * time.Second
		follower := metadataFollower(nodes)
		leader := nodeByID(nodes, follower.view.MetadataLeader())
		began := time.Now()
		mutedUntil[slices.Index(nodes, leader)].Store(new(began.Add(silence)))
		_, err := follower.proposer.Propose(within(t), &metadata.AllocProducerIDs{Node: follower.view.Self(), Count: 1})
		noErrors(t, err)
		if took := time.Since(began); took > silence/2 {
			t.Errorf("the proposal took %v", took)
		}
		time.Sleep(silence) // The leader can stop in good order again.
	})
}

func TestUnevenCards_aRepeatedJoinFindsItsRegistration(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, cards := formOnSteadyCards(t, goodCard)
		setCards(cards, wornCard)
		info := nodes[0].info()
		info.ID++
		info.Instance[0]++
		request := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), wornCard/2)
			defer cancel()
			_, err := nodes[0].handleJoin(ctx, peer.Identity{Node: info.ID, Instance: info.Instance}, info)
			return err
		}
		if request() == nil {
			t.Fatal("the node is let in before its registration is committed")
		}
		await(t, "the node is let in", func() bool { return request() == nil })
	})
}

func TestUnevenCards_aSlowNodeRemovesANodeOnlyAfterItsMoves(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, cards := formOnSteadyCards(t, goodCard, goodCard, goodCard, goodCard)
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "t", Partitions: 1})
		awaitSettled(t, nodes)
		asked := metadataFollower(nodes)
		cards[slices.Index(nodes, asked)].syncTime.Store(int64(wornCard))
		leaving := nodes[slices.IndexFunc(nodes, func(n *testNode) bool {
			return n != asked && len(n.view.Picture().ReplicasOn(n.view.Self())) > 0
		})]
		request := wire.RemoveNodeRequest{Node: leaving.view.Self(), Force: true}
		resp, err := asked.Broker().RemoveNode(within(t), request)
		if err != nil || !resp.Removed || resp.Missing > 0 {
			t.Errorf("the removal ends with %+v and %v", resp, err)
		}
	})
}

func TestUnevenCards_aTransferWaitsForItsElection(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, cards := formOnSteadyCards(t, goodCard, goodCard, goodCard)
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "t", Partitions: 1})
		awaitSettled(t, nodes)
		before, epoch := nodes[0].view.Leader(nodes[0].view.Picture().Topic("t").Partitions[0].Group)
		setCards(cards, agedCard)
		request := wire.TransferLeaderRequest{Topic: "t", To: record.NoNode}
		resp, err := nodeByID(nodes, before).Broker().TransferLeader(within(t), request)
		if err != nil || resp.Leader == before || resp.Epoch != epoch+1 {
			t.Errorf("the transfer from node %d in epoch %d ends with %+v and %v", before, epoch, resp, err)
		}
	})
}

func TestUnevenCards_aTransactionCommitsOffsetsOnWornCards(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, cards := formOnSteadyCards(t, goodCard, goodCard, goodCard)
		createIn(t, nodes[0], wire.CreateTopicRequest{Name: "t", Partitions: 1})
		producer := transactor(t, nodes, "a")
		id, epoch, err := producer.ProducerID(within(t))
		noErrors(t, err)
		awaitSettled(t, nodes)
		setCards(cards, wornCard)
		noErrors(t, producer.ProduceSync(within(t), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr())
		pendOffset(t, nodes, kafka.TransactionalProducer{ID: "a", Producer: id, Epoch: epoch}, 1)
		noErrors(t, producer.EndTransaction(within(t), kgo.TryCommit))
		await(t, "the transaction is complete", func() bool {
			return describeTransaction(t, nodes, "a").State == "CompleteCommit"
		})
		wantCommittedValues(t, nodes, "x", "x", 1)
		if got := committed(t, nodes, "g"); got != 1 {
			t.Errorf("the group has committed the offset %d, want 1", got)
		}
	})
}
