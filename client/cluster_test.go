package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// A node that was made again at an old address and is of another cluster now knows nothing of our
// topics: it is not believed, and the nodes of our cluster are asked instead.
func TestNodesOfAnotherClusterAreNotListenedTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 2)
		defer c.close()
		c.addTopic("t", 1)
		cl := c.client(0)
		defer cl.Close()
		if _, err := cl.connect(t.Context(), c.nodes[0].addr()); err != nil {
			t.Fatal(err)
		}
		c.mu.Lock()
		c.nodes[1].cluster = "another"
		c.nodes[1].behind["t"] = true
		c.mu.Unlock()
		_, err := cl.connect(t.Context(), c.nodes[1].addr())
		if !errors.Is(err, ErrOtherCluster) {
			t.Fatalf("connecting to a node of another cluster: %v", err)
		}
		if n, err := cl.PartitionCount(t.Context(), "t"); err != nil || n != 1 {
			t.Fatalf("%d partitions, %v", n, err)
		}
	})
}

// A node that is in no cluster yet neither decides which one the client is of nor is refused.
func TestNodesWithoutAClusterDecideNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 2)
		defer c.close()
		c.mu.Lock()
		c.nodes[0].cluster = ""
		c.mu.Unlock()
		cl := c.client(0)
		defer cl.Close()
		for _, n := range c.nodes {
			if _, err := cl.connect(t.Context(), n.addr()); err != nil {
				t.Fatal(err)
			}
		}
		if cl.mu.cluster != "fake" {
			t.Fatalf("the client is of cluster %q", cl.mu.cluster)
		}
	})
}

// A node of release 0.8 greets without a cluster, forms another cluster, and then serves that connection.
func TestClient_sendsNothingToANodeThatHasNotNamedItsCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 2)
		defer c.close()
		c.addTopic("t", 1)
		stranger := c.nodes[0]
		c.mu.Lock()
		stranger.cluster = ""
		c.mu.Unlock()
		cl := c.client(0)
		defer func() { _ = cl.Close() }()
		for _, n := range c.nodes {
			if _, err := cl.connect(t.Context(), n.addr()); err != nil {
				t.Fatal(err)
			}
		}
		c.mu.Lock()
		stranger.cluster = "another"
		c.mu.Unlock()

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err := cl.NewProducer(ProducerConfig{}).ProduceSync(ctx, Record{Topic: "t", Value: []byte("v")})
		c.mu.Lock()
		defer c.mu.Unlock()
		if err == nil || c.stats.produces > 0 {
			t.Errorf("the stranger has got %d batches, and the write ends with: %v", c.stats.produces, err)
		}
	})
}

// restartIn starts the node again as a member of a cluster.
func (n *fakeNode) restartIn(cluster string) {
	n.kill()
	n.c.mu.Lock()
	n.cluster = cluster
	n.c.mu.Unlock()
	n.start()
}

// pollWithin calls Poll with a timeout for each call. It returns the first other error, or nil after 100 s.
func pollWithin(t *testing.T, co *Consumer, timeout time.Duration) error {
	for began := time.Now(); time.Since(began) < 100*time.Second; {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, err := co.Poll(ctx)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
	return nil
}

func TestPoll_reportsThatOnlyAnotherClusterAnswersAndResumes(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, c *fakeCluster) {
		c.addTopic("t", 1)
		c.partition("t", 0).move(0)
		co, err := c.client().NewConsumer(ConsumerConfig{Partitions: []Start{{Topic: "t"}}})
		if err != nil {
			t.Fatal(err)
		}
		<-time.After(time.Second)
		c.nodes[0].restartIn("restored")
		if err := pollWithin(t, co, time.Minute); err != nil {
			t.Fatalf("while a node of the client's cluster answers: %v", err)
		}

		c.nodes[1].restartIn("restored")
		for _, timeout := range []time.Duration{time.Minute, 100 * time.Millisecond} {
			began := time.Now()
			err := pollWithin(t, co, timeout)
			waited := time.Since(began)
			if !errors.Is(err, ErrOtherCluster) || (waited-30*time.Second).Abs() > time.Second {
				t.Fatalf("after %v: %v", waited, err)
			}
		}

		c.nodes[0].restartIn("fake")
		c.nodes[1].restartIn("fake")
		if _, err := c.client().NewProducer(ProducerConfig{}).ProduceSync(t.Context(), Record{Topic: "t"}); err != nil {
			t.Fatal(err)
		}
		if messages, err := co.Poll(t.Context()); err != nil || len(messages) != 1 {
			t.Errorf("after the cluster's return, Poll gave %d messages: %v", len(messages), err)
		}
	})
}
