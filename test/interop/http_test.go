//go:build linux

package interop

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const httpTopic = "by-http"

// Python's requests write by HTTP to all nodes while leaders are killed. What got 200 is there once, at the offset that the
// answer named. What got 503 is not there. What was repeated with an Idempotency-Key is there once.
func TestHTTP(t *testing.T) {
	j := &testedClient{name: "requests"}
	row := newRow(t, j)
	inPython(t, j)
	j.version = j.ask(t)
	row.run("kill", j.answersAreTrue)
}

func (j *testedClient) answersAreTrue(t *testing.T) string {
	c := startNodes(t, 3, func(_ int, n *node) { n.args = []string{"--memory-limit", "64MiB"} })
	c.createTopic(httpTopic, groupPartitions)
	var urls []string
	for _, n := range c.nodes {
		urls = append(urls, "http://"+n.addr.HTTP)
	}
	var writers []*producer
	for _, mode := range []string{"once", "keyed"} {
		writers = append(writers, &producer{program: j.run(t, "produce", strings.Join(urls, ","), httpTopic, mode), prefix: mode[:1], pad: "padding"})
	}
	most := c.followed(60, func() { trickle(writers, 3*time.Second) })
	kills := 4
	if short {
		kills = 2
	}
	for i := range kills {
		victim := c.leader(httpTopic, int32(i%groupPartitions))
		victim.kill()
		trickle(writers, 3*time.Second)
		victim.launch(t)
		victim.awaitReady(t)
		trickle(writers, time.Second)
	}
	c.withoutMajority(writers[0])
	for _, w := range writers {
		w.finish()
	}
	stored := c.read(httpTopic)
	once, keyed := writers[0], writers[1]
	for _, w := range writers {
		if v := compare(w.acked, w.prefix, stored); len(v.lost) > 0 || v.twice > 0 || len(w.acked) == 0 {
			t.Errorf("%s: of %d records with 200, %d are not where the answer said: %.3q; %d are there twice", w.what, len(w.acked), len(v.lost), v.lost, v.twice)
		}
		if got := len(w.acked) + len(w.failed); got != len(w.sent) {
			t.Errorf("%s: %d of %d records have an answer", w.what, got, len(w.sent))
		}
	}
	if len(keyed.failed) > 0 {
		t.Errorf("%d records were not written in a minute of repetitions, the first: %s", len(keyed.failed), keyed.failed[0])
	}
	refused := 0 // with 503, so that the test has seen some
	for _, f := range once.failed {
		value, _, _ := strings.Cut(f, " ")
		switch statusOf(f) {
		case "503":
			refused++
			if at := stored.positions[id(value)]; len(at) > 0 {
				t.Errorf("a record with 503 is at %v: %s", at, f)
			}
		case "504", "0": // 0: the connection has ended
		default:
			t.Errorf("no client expects this answer: %s", f)
		}
	}
	if refused == 0 {
		t.Error("no record got 503")
	}
	return fmt.Sprintf("%d killed; %d of %d records written, %d of the others with 503; %d of %d written with a key; a node with 60 followers took up to %d MiB",
		kills, len(once.acked), len(once.sent), refused, len(keyed.acked), len(keyed.sent), most>>20)
}

// trickle has all writers write 60 records a second.
func trickle(writers []*producer, d time.Duration) {
	tick := time.NewTicker(loadEvery)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); <-tick.C {
		for _, w := range writers {
			w.send(3)
		}
	}
}

// followed runs work while clients follow the topic at the first node, and returns the most memory that the node has taken,
// in bytes.
func (c *cluster) followed(clients int, work func()) int64 {
	c.t.Helper()
	n := c.nodes[0]
	var following sync.WaitGroup
	var brought atomic.Int64
	ctx, cancel := context.WithCancel(c.t.Context())
	for range clients {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.addr.HTTP+"/topics/"+httpTopic+"/records?format=sse", nil)
		if err != nil {
			c.t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			c.t.Fatal(err)
		}
		if resp.StatusCode != http.StatusOK {
			c.t.Errorf("a follower got %s", resp.Status)
		}
		following.Go(func() {
			defer resp.Body.Close()
			got, _ := io.Copy(io.Discard, resp.Body) // it ends with the context
			brought.Add(got)
		})
	}
	work()
	most := n.peakMemory(c.t, stressMemory)
	cancel()
	following.Wait()
	if brought.Load() == 0 {
		c.t.Error("the followers got nothing")
	}
	return most
}

// withoutMajority has a writer write while one of three nodes runs, and waits for all answers before the others come back.
func (c *cluster) withoutMajority(w *producer) {
	c.t.Helper()
	for _, n := range c.nodes[1:] {
		n.kill()
	}
	// The node may take all of the first records while it still leads, and they get 504. Then the next ones get 503.
	if !c.sendUntilAnswered(w) {
		c.sendUntilAnswered(w)
	}
	for _, n := range c.nodes[1:] {
		n.launch(c.t)
	}
	for _, n := range c.nodes[1:] {
		n.awaitReady(c.t)
	}
}

// sendUntilAnswered sends 8 records to each node, waits for all answers, and reports whether the writer has seen a 503.
func (c *cluster) sendUntilAnswered(w *producer) (refused bool) {
	c.t.Helper()
	w.send(24)
	eventually(c.t, "all records have an answer", func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if got := len(w.acked) + len(w.failed); got < len(w.sent) {
			return fmt.Errorf("%d of %d", got, len(w.sent))
		}
		refused = slices.ContainsFunc(w.failed, func(f string) bool { return statusOf(f) == "503" })
		return nil
	})
	return refused
}

// statusOf returns the HTTP status in a writer's line about a failed record.
func statusOf(failed string) string {
	_, said, _ := strings.Cut(failed, " ")
	status, _, _ := strings.Cut(said, " ")
	return status
}
