package wiring

import (
	"bytes"
	"errors"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/twmb/franz-go/pkg/kgo"

	"edged/internal/system/reread"
	"edged/node/config"
	"edged/record"
	"edged/storage"
	"edged/transport/wire"
)

// shortOutage is how long a card fails its reads after a dip of the supply.
const shortOutage = 5 * time.Second

// flakyCard fails all reads for a while.
type flakyCard struct {
	mu     sync.Mutex
	passes int // The outage begins after so many more reads.
	outage time.Duration
	until  time.Time

	oneFile   bool // The outage concerns only firstFile, at which it has begun.
	firstFile string
}

// failAfter lets some reads pass, and fails those of the time after them.
func (c *flakyCard) failAfter(reads int, outage time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.passes, c.outage, c.until = reads, outage, time.Time{}
}

// failNextFile fails the reads of the file that is read next.
func (c *flakyCard) failNextFile(outage time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.passes, c.outage, c.oneFile = 0, outage, true
}

// hasFailed reports whether the outage has begun.
func (c *flakyCard) hasFailed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.until.IsZero()
}

func (c *flakyCard) inject(op errorfs.Op) error {
	if op.Kind != errorfs.OpFileRead && op.Kind != errorfs.OpFileReadAt {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.passes == 0 && c.outage > 0 {
		c.until, c.firstFile = time.Now().Add(c.outage), op.Path
	}
	c.passes--
	if time.Now().Before(c.until) && (!c.oneFile || op.Path == c.firstFile) {
		return syscall.EIO
	}
	return nil
}

// restartOn starts a stopped node on a card.
func (c *noisy) restartOn(i int, card *flakyCard) *testNode {
	var join []string
	if len(c.nodes) > 1 {
		join = []string{c.nodes[(i+1)%len(c.nodes)].Addrs().Gossip}
	}
	n := startNodeWith(c.t, c.nodes[i].cfg.DataDir, func(cfg *Config, o *Options) {
		smallTables(cfg, o)
		o.FS = errorfs.Wrap(virtualDisk, errorfs.InjectorFunc(card.inject))
	}, len(c.nodes), join...)
	c.nodes[i] = n
	await(c.t, "the node is back", func() bool { return n.unready() == nil && n.hasReadItsState(n.view.Picture()) })
	<-time.After(time.Second) // The next round of the node ends the waiting of its start.
	return n
}

// withColdCard returns a node that has just started on a card that works.
func (c *noisy) withColdCard() (*testNode, *flakyCard) {
	card := &flakyCard{}
	c.nodes[0].stop()
	return c.restartOn(0, card), card
}

// consumeAll checks that a Kafka client gets each record of a topic's first partition.
func (c *noisy) consumeAll(topic string) {
	c.t.Helper()
	from := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}
	client := kafkaClient(c.t, c.nodes, kgo.ConsumePartitions(from))
	defer client.Close()
	for next := 0; next < len(c.values); {
		fetches := client.PollFetches(within(c.t))
		noErrors(c.t, fetches.Err0())
		for _, r := range fetches.Records() {
			if !bytes.Equal(r.Value, c.values[next]) {
				c.t.Fatalf("offset %d comes in the place of %d", r.Offset, next)
			}
			next++
		}
	}
}

// eachLayout runs a test of a single node for a plain topic, and for a compacted one.
func eachLayout(t *testing.T, test func(t *testing.T, c *noisy, topic string)) {
	for _, topic := range []string{"t", "states"} {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T) {
				c := startNoisy(t, 1)
				if topic == "states" {
					c.compactAll(c.writeKeyed(), c.nodes)
				}
				test(t, c, topic)
			})
		})
	}
}

func TestFailedReads_readersWaitAndSkipNothing(t *testing.T) {
	t.Parallel()
	eachLayout(t, func(t *testing.T, c *noisy, topic string) {
		n, card := c.withColdCard()
		card.failAfter(0, shortOutage)
		c.consumeAll(topic)
		await(t, "the end of the problem", func() bool { return !hasProblem(n, "damaged") })
		if !card.hasFailed() || noted(n, "has lost") {
			t.Errorf("a read has failed: %v; lost: %v", card.hasFailed(), n.store.Lost(c.group))
		}
	})
}

func lastValues(t *testing.T, n *testNode, topic string) (wire.KeysResponse, error) {
	return n.ports.lastValues.Keys(within(t), wire.KeysRequest{Topic: topic}, nil)
}

func TestFailedReads_whatIsGivenUpComesBack(t *testing.T) {
	t.Parallel()
	eachLayout(t, func(t *testing.T, c *noisy, topic string) {
		n, card := c.withColdCard()
		card.failNextFile(time.Hour)
		if c.holdsAll(n) {
			t.Fatal("no read has failed")
		}
		<-time.After(reread.Timeout - time.Second)
		if !hasProblem(n, "is asked again") || len(n.store.Lost(c.group)) > 0 {
			t.Fatalf("lost: %v; problems: %q", n.store.Lost(c.group), n.describeSelf().Problems)
		}
		await(t, "the loss", func() bool { return hasProblem(n, "they stay on the disk") && noted(n, "has lost") })
		if last, err := lastValues(t, n, topic); err != nil || !last.Truncated {
			t.Fatalf("the last values do not say that they lack records: %v", err)
		}
		card.failAfter(0, 0)
		await(t, "the records", func() bool {
			n.retention.Compact()
			return noted(n, "again, because the disk reads them") && !hasProblem(n, "has lost")
		})
		c.consumeAll(topic)
		if last, err := lastValues(t, n, topic); err != nil || last.Truncated {
			t.Errorf("the last values lack records: %v", err)
		}
	})
}

// The outage begins at one read of the start after the other.
func TestFailedReads_aStartLosesNothing(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		c := startNoisy(t, 1)
		identity := c.nodes[0].ident.Get().Instance
		connectDevice(t, c.nodes[0], "switch").retain("on")
		card := &flakyCard{}
		for reads, failed := 0, true; failed; reads += 1 + reads/8 {
			at := record.Offset(reads%len(c.values) + 1)
			commitGroupAt(t, c.nodes[0], "g", "t", at)
			c.nodes[0].stop()
			card.failAfter(reads, shortOutage)
			n := c.restartOn(0, card)
			failed = card.hasFailed()
			await(t, "the offset of the group", func() bool { return committed(t, c.nodes, "g") == int64(at) })
			await(t, "all records", func() bool { return c.holdsAll(n) })
			connectDevice(t, n, "lamp").subscribe().expect("on")
			if n.ident.Get().Instance != identity || noted(n, "has lost") || noted(n, "out of service") {
				t.Fatalf("the outage after %d reads: %q", reads, n.describeSelf().Problems)
			}
			card.failAfter(0, 0)
		}
	})
}

func TestFailedReads_aSingleNodeEndsWithoutItsMetadata(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startNoisy(t, 1).nodes[0]
		unread := &storage.CorruptError{Group: record.MetadataGroup, What: "last entry", Cause: syscall.EIO}
		n.onDamaged(record.MetadataGroup, 0, unread)
		err := n.ended(t)
		if !errors.Is(err, syscall.EIO) || errors.As(err, new(*config.Error)) {
			t.Errorf("no supervisor starts the node again after %v", err)
		}
	})
}

// The card cannot even read the copies that it gets from the other nodes.
func TestFailedReads_aClusterServesItsReadersAtOnce(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		c := startNoisy(t, 3)
		n, card := c.withColdCard()
		c.lead(n)
		card.failAfter(0, time.Hour)
		began := time.Now()
		c.consumeAll("t")
		if took := time.Since(began); took > reread.Timeout/2 || !card.hasFailed() {
			t.Errorf("the reader took %v; a read has failed: %v", took, card.hasFailed())
		}
		<-time.After(2 * reread.Timeout)
		card.failAfter(0, 0)
		await(t, "all records", func() bool { return c.holdsAll(n) })
		if noted(n, "has lost") {
			t.Errorf("lost: %v", n.store.Lost(c.group))
		}
	})
}
