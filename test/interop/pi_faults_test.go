//go:build linux && (amd64 || arm64)

package interop

import (
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"testing"
	"time"

	"edged/test/kit/pi"
)

// The tests of this file show faults that a server's CPU and disk hide.

func TestPi_devicesThatShareAnImportedUserAllGetIn(t *testing.T) {
	needsPi(t)
	const users, devicesEach = 5, 20
	b := thisBuild(t).broker(t, pi.Three, newBrokerLock(t, newP256Key(t), users))
	b.board.Limit()
	for i := range users {
		together := calmly(i*devicesEach, devicesEach)
		together.spread, together.sharedUser = 0, deviceName(i)
		disconnectAll(b.admit(t, together))
	}
}

func TestPi_aStormOfHandshakesWastesLittleWork(t *testing.T) {
	needsPi(t)
	const devices, sample, mostWork = 200, 40, 2.2
	// With an RSA key, a handshake costs about what any handshake costs on a 32-bit board.
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	b := thisBuild(t).broker(t, pi.ZeroW, newBrokerLock(t, key, devices+sample))
	disconnectAll(b.admit(t, calmly(0, devices+sample))) // The first sign-in renews an imported key.
	b.restart()
	disconnectAll(b.admit(t, calmly(0, 1)))
	b.board.Limit()

	before := b.spent(t)
	for i := range sample {
		alone := calmly(devices+i, 1)
		alone.spread = 0
		defer disconnectAll(b.admit(t, alone))
	}
	oneByOne := (b.spent(t) - before) * devices / sample

	before, began := b.spent(t), time.Now()
	impatient := storm{count: devices, timeout: 4 * time.Second, pause: 10 * time.Second, spread: 2 * time.Second}
	defer disconnectAll(b.admit(t, impatient))
	work := float64(b.spent(t)-before) / float64(oneByOne)
	t.Logf("%d devices are in after %.0f s, for %.1f times the CPU", devices, time.Since(began).Seconds(), work)
	if work > mostWork {
		t.Errorf("the storm takes %.1f times the CPU that its devices need one by one, want at most %v", work, mostWork)
	}
}

func TestPi_framesByMQTTGetAboutTheRateOfKafkasPort(t *testing.T) {
	needsPi(t)
	const leastShare, inFlight = 0.7, piWindow / frameSize
	s := thisBuild(t).onPis(t, pi.Three, 1)
	w := s.writer(t, frames)
	s.limit()
	byKafka := s.limitedTurn(t, w).rate

	b := thisBuild(t).broker(t, pi.Three, nil)
	camera := b.newCrowd(t, 1, 0, 1)
	defer camera.close()
	camera.introduce()
	b.board.Limit()
	sent, began := 0, time.Now()
	for ; time.Since(began) < piTurn; sent++ {
		camera.awaitOwed(inFlight - 1)
		camera.publish(noise(frameSize))
	}
	camera.awaitOwed(0)
	byMQTT := float64(sent) / time.Since(began).Seconds()
	t.Logf("frames a second: %.1f by MQTT, and %.1f by Kafka's protocol", byMQTT, byKafka)
	if byMQTT < leastShare*byKafka {
		t.Errorf("MQTT gets %.2f of the rate of Kafka's port, want at least %v", byMQTT/byKafka, leastShare)
	}
}

func TestPi_aReturningNodeGetsItsBacklogOnce(t *testing.T) {
	needsPi(t)
	const partitions, records, mostBytesEach = 36, 600, 1.3
	s := thisBuild(t).onPis(t, pi.Three, 3)
	w := s.writer(t, peerLoad{size: frameSize, partitions: partitions})
	s.fill(t, w, partitions)
	returning := s.nodes[2]
	returning.kill()
	s.fill(t, w, records)
	<-time.After(inSyncLag)

	// The leaders stay fast, so they offer more than the returning node can take.
	s.boards[2].Limit()
	returning.launch()
	const backlog = records * frameSize
	returning.awaitCopy(t, w, backlog)
	each := float64(returning.counted(t, bytesRead)) / backlog
	t.Logf("the node has read %.2f bytes for each byte of its backlog", each)
	if each > mostBytesEach {
		t.Errorf("the node has read %.2f bytes for each byte of its backlog, want at most %v", each, mostBytesEach)
	}
}

func TestPi_leadershipReturnsAMinuteAfterTheCopy(t *testing.T) {
	needsPi(t)
	// The card needs half a minute for the backlog, so a minute from the node's start ends before leastCalm.
	const records, leastCalm = 1000, 50 * time.Second
	s := thisBuild(t).onPis(t, pi.Three, 3)
	w := s.writer(t, frames)
	preferred := 0
	eventually(t, "all replicas are in sync", func() (err error) {
		preferred, err = w.leader(t.Context())
		return err
	})
	returning := s.nodes[preferred]
	returning.kill()
	s.fill(t, w, records)
	<-time.After(inSyncLag)

	s.boards[preferred].Limit()
	returning.launch()
	returning.awaitCopy(t, w, records*frameSize)
	copied := time.Now()
	err := await(piTimeout, func() error {
		leader, err := w.leader(t.Context())
		if err == nil && leader != preferred {
			return errors.New("leadership has not returned")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	calm := time.Since(copied).Round(time.Second)
	t.Logf("leadership has returned %v after the copy", calm)
	if calm < leastCalm {
		t.Errorf("leadership has returned %v after the copy, want at least %v", calm, leastCalm)
	}
}
