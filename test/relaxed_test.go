//go:build linux

package test

import (
	"bytes"
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"edged/client"
)

// A node alone that is killed loses only the last second of a relaxed topic.
func TestRelaxed_aKillTakesTheLastSecondAtMost(t *testing.T) {
	if testing.Short() {
		t.Skip("the short run does not judge time")
	}
	t.Parallel()
	c := startCluster(t, 1)
	loseLastSecond(c, 1, c.nodes[0].kill)
}

// loseLastSecond writes single records to a relaxed topic of a node alone, so that each is answered before its save. Several
// times it ends the node and starts it again. The log must then be what it was before, and the first of the new records.
func loseLastSecond(c *cluster, times int, end func()) {
	t := c.t
	t.Helper()
	const mayLose = 2 * time.Second // one until the sync begins, and one for a busy machine to end it
	c.createTopic("relaxed", 1, map[string]string{"durability": "relaxed"})
	var values [][]byte // by offset
	var lost int
	var oldest time.Duration
	for life := range times {
		kept := len(values)
		var answered []time.Time
		cl := c.client()
		p := cl.NewProducer(client.ProducerConfig{DeliveryTimeout: patience})
		// So few that the buffer of the log does not fill: only the sync takes them to the disk.
		for until := time.Now().Add(mayLose + time.Second/2 + rand.N(time.Second)); time.Now().Before(until); time.Sleep(50 * time.Millisecond) {
			size := 40
			if len(answered)%10 == 9 {
				size = 20 << 10 // its data goes to a file
			}
			value := loadValue(sent{producer: int32(life), seq: int64(len(answered))}, size)
			ack, err := p.ProduceSync(context.Background(), client.Record{Topic: "relaxed", Value: value})
			if err != nil || int(ack.Offset) != len(values) {
				t.Fatalf("record %d got offset %d: %v", len(values), ack.Offset, err)
			}
			values, answered = append(values, value), append(answered, time.Now())
		}
		ended := time.Now()
		end()
		_ = p.Close() // always nil
		c.nodes[0].start()
		log, _ := readPartition(t, cl, "relaxed", 0)
		if len(log) < kept || len(log) > len(values) {
			t.Fatalf("the log has %d records; it had %d at the start before, and %d were written", len(log), kept, len(values))
		}
		for i, m := range log {
			if int(m.Offset) != i || !bytes.Equal(m.Value, values[i]) {
				t.Fatalf("record %d has offset %d and the value %.20q, want %.20q", i, m.Offset, m.Value, values[i])
			}
		}
		if len(log) < len(values) {
			oldest = max(oldest, ended.Sub(answered[len(log)-kept]))
		}
		lost, values = lost+len(values)-len(log), values[:len(log)]
	}
	t.Logf("%d ends: %d records kept, %d lost, the oldest of them %v after its answer", times, len(values), lost, oldest.Round(time.Millisecond))
	if oldest > mayLose {
		t.Errorf("a record was lost %v after its answer", oldest)
	}
	c.stopAndVerify()
}
