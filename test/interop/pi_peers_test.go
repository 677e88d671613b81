//go:build linux && (amd64 || arm64)

package interop

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	// piTurn is how long a load lasts. It is long enough for a store to flush and compact several times.
	piTurn = 10 * time.Second
	// piTimeout is how long anything may take on a board.
	piTimeout = 5 * time.Minute

	// After inSyncLag, edged has noticed that a follower lags. Until then a returning follower counts as in sync.
	inSyncLag = 30 * time.Second
	// After reconnectWait, nats.go has left a killed server. Until then its writes to that server fail.
	reconnectWait = 3 * time.Second

	frameSize = 200_000
	// A camera sends cameraRate frames a second, which each system can take.
	cameraRate = 10
	// backlogFrames is the size of a cold read and of a copy.
	backlogFrames = 400
	backlogMB     = backlogFrames * frameSize / 1e6
)

var (
	frames      = peerLoad{size: frameSize, partitions: 1}
	smallStream = peerLoad{size: 100, partitions: 1}
	kibStream   = peerLoad{size: 1 << 10, partitions: 1}
)

// TestPiBench_oneNode measures a single node of edged, Kafka and NATS, each on a simulated Pi 3 of its own.
func TestPiBench_oneNode(t *testing.T) {
	needsPi(t)
	systems := peersOnPis(t, natsServer(t), 1)
	for _, s := range systems {
		s.warmUp(t)
	}
	printPiHead("one Pi 3", systems)
	printPiRow("cold read: MB a second", "%.1f", systems, func(s piSystem) float64 { return s.readCold(t) })
	for _, l := range []peerLoad{oneInFlight, smallStream, kibStream} {
		rate := rateOf(t, systems, l)
		printPiRow(l.String()+": records a second", "%.0f", systems, rate)
	}
	rate := rateOf(t, systems, frames)
	megabytes := func(s piSystem) float64 { return rate(s) * frameSize / 1e6 }
	printPiRow("200 KB, pipelined: MB a second", "%.1f", systems, megabytes)

	wait := func(s piSystem) float64 { return s.sensorWait(t) }
	printPiRow("a sensor's median wait beside 2 MB a second: ms", "%.0f", systems, wait)
}

// warmUp gives a system every load at full speed, so that a JVM compiles its code and no store is new.
func (s piSystem) warmUp(t *testing.T) {
	s.turn = piTurn / 2
	for _, l := range []peerLoad{oneInFlight, smallStream, kibStream} {
		s.mustMeasure(t, l)
	}
	w := s.writer(t, frames)
	s.fill(t, w, backlogFrames)
	w.close()
}

// rateOf returns a function that gives a system a load for a turn, and returns the acknowledged records a second.
// All turns of a system write to one topic, so that a turn pays for the work that the previous turn has put off.
func rateOf(t *testing.T, systems []piSystem, l peerLoad) func(piSystem) float64 {
	writers := map[string]*peerWriter{}
	for _, s := range systems {
		writers[s.name] = s.writer(t, l)
	}
	return func(s piSystem) float64 { return s.limitedTurn(t, writers[s.name]).rate }
}

func (s piSystem) limitedTurn(t *testing.T, w *peerWriter) figures {
	s.turn = piTurn
	f, err := s.takeTurn(t.Context(), w)
	if err != nil {
		t.Fatalf("%s, %v: %v", s.name, w.peerLoad, err)
	}
	return f
}

// sensorWait returns the median milliseconds until a small record is acknowledged, while a camera writes another topic.
func (s piSystem) sensorWait(t *testing.T) float64 {
	const sensorRate = 7 // The sensor must not keep step with the camera.
	camera, sensor := s.writer(t, frames), s.writer(t, oneInFlight)
	var filming sync.WaitGroup
	defer filming.Wait()
	filming.Go(func() {
		_, err := camera.write(paced(cameraRate, piTurn))
		if err != nil {
			t.Errorf("%s, the camera: %v", s.name, err)
		}
	})
	var waits []float64
	for isDue := paced(sensorRate, piTurn); isDue(len(waits)); {
		began := time.Now()
		s.fill(t, sensor, 1)
		waits = append(waits, 1e3*time.Since(began).Seconds())
	}
	return medianOf(waits)
}

// readCold returns the MB a second at which a new consumer reads a backlog from the card. The board stays limited.
func (s piSystem) readCold(t *testing.T) float64 {
	s.lift()
	w := s.writer(t, frames)
	s.fill(t, w, backlogFrames-1)
	<-time.After(peerRest + 2*time.Second) // NATS keeps new records in its memory for 10 s.
	s.limit()
	s.boards[0].DropCache()

	ctx, done := context.WithTimeout(t.Context(), piTimeout)
	defer done()
	var read atomic.Int64
	began := time.Now()
	err := w.consume(ctx, func([]byte) {
		if read.Add(1) == backlogFrames {
			done()
		}
	})
	if err != nil || read.Load() != backlogFrames {
		t.Fatalf("%s gives back %d of %d frames: %v", s.name, read.Load(), backlogFrames, err)
	}
	return backlogMB / time.Since(began).Seconds()
}

// TestPiBench_returningNode measures three nodes of edged, Kafka and NATS, each node on a simulated Pi 3 of its own.
func TestPiBench_returningNode(t *testing.T) {
	needsPi(t)
	systems := peersOnPis(t, natsServer(t), 3)
	printPiHead("three Pi 3s", systems)
	title := fmt.Sprintf("a node starts, and copies the %.0f MB that it has missed: seconds", backlogMB)
	printPiRow(title, "%.1f", systems, func(s piSystem) float64 { return s.timeReturn(t).Seconds() })
}

// timeReturn kills a follower, writes a backlog, and returns the time from the follower's start until it is in sync,
// and has the backlog on its card.
func (s piSystem) timeReturn(t *testing.T) time.Duration {
	w := s.writer(t, frames)
	defer w.close()
	leader := 0
	eventually(t, s.name+" has all replicas in sync", func() (err error) {
		leader, err = w.leader(t.Context())
		return err
	})
	next := (leader + 1) % len(s.nodes)
	follower := s.nodes[next]
	follower.kill()
	<-time.After(reconnectWait)
	s.fill(t, w, backlogFrames)
	<-time.After(inSyncLag)

	s.limit()
	defer s.lift()
	began := time.Now()
	follower.launch()
	follower.awaitCopy(t, w, backlogFrames*frameSize)
	s.boards[next].Sync() // NATS counts as in sync while its copy is still in the page cache.
	return time.Since(began)
}
