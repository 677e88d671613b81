package wiring

import (
	"slices"
	"testing"
	"time"

	"edged/client"
	"edged/record"
)

// BenchmarkAcksOne measures what it costs to answer acks=1 at the commit, as Kafka's port does, and not at the leader's
// disk. It uses the native protocol, which offers both, and keeps one record of 100 bytes in flight.
func BenchmarkAcksOne(b *testing.B) {
	b.Run("latency of three nodes", func(b *testing.B) {
		n := startCluster(b, 3)[0]
		untilDisk := timedWriter(b, n, false)
		untilCommit := timedWriter(b, n, true)
		const records = 2000
		compareMedians(b, b.N*records, untilDisk, untilCommit)
	})
	b.Run("pause of two nodes", func(b *testing.B) {
		untilDisk := func() time.Duration { return pauseAfterFollowerDies(b, false) }
		untilCommit := func() time.Duration { return pauseAfterFollowerDies(b, true) }
		compareMedians(b, b.N, untilDisk, untilCommit)
	})
}

// compareMedians takes the two measurements in turns, so that the load of the machine affects both alike.
func compareMedians(b *testing.B, rounds int, untilDisk, untilCommit func() time.Duration) {
	var disk, commit []time.Duration
	for range rounds {
		disk = append(disk, untilDisk())
		commit = append(commit, untilCommit())
	}
	b.ReportMetric(medianMs(disk), "disk-ms")
	b.ReportMetric(medianMs(commit), "commit-ms")
	b.ReportMetric(0, "ns/op")
}

func medianMs(times []time.Duration) float64 {
	slices.Sort(times)
	return float64(times[len(times)/2]) / float64(time.Millisecond)
}

// timedWriter returns a function that writes one record to partition 0 of t, and returns how long that took.
func timedWriter(b *testing.B, n *testNode, awaitCommit bool) func() time.Duration {
	c, err := newNativeClient(client.Config{Nodes: []string{n.Addrs().Native}})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = c.Close() })
	producer := c.NewProducer(client.ProducerConfig{})
	return func() time.Duration {
		batch := record.NewBuilder(record.None, 1<<10)
		batch.Append(time.Now().UnixMilli(), nil, make([]byte, 100), nil)
		result := make(chan error, 1)
		began := time.Now()
		producer.Forward(client.Forward{
			Topic: "t", Batch: batch.Build(), Acks: client.AcksLeader, AwaitCommit: awaitCommit,
			Done: func(f client.Forwarded) { result <- f.Err },
		})
		if err := <-result; err != nil {
			b.Fatal(err)
		}
		return time.Since(began)
	}
}

// pauseAfterFollowerDies returns the longest wait for an answer after the second of two nodes has died.
func pauseAfterFollowerDies(b *testing.B, awaitCommit bool) (longest time.Duration) {
	nodes := startPairOf(b, defaultTiming)
	defer nodes[0].stop()
	write := timedWriter(b, nodes[0], awaitCommit)
	for began := time.Now(); time.Since(began) < time.Second; { // Busy nodes exchange heartbeats more often.
		write()
	}
	crashNode(nodes[1])
	const watchFor = 5 * time.Second
	for died := time.Now(); time.Since(died) < watchFor; {
		longest = max(longest, write())
	}
	return longest
}
