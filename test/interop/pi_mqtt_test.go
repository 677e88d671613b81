//go:build linux && (amd64 || arm64)

package interop

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"edged/test/kit/pi"
)

// TestPiBench_mqtt measures edged, mosquitto and NATS, each on a simulated Pi 3 of its own. NATS cannot read the
// file of passwords, so the last row lacks it.
func TestPiBench_mqtt(t *testing.T) {
	needsPi(t)
	builds := comparedBuilds(t)
	open := append(brokersOnPis(t, builds, nil), natsBroker(t, pi.Three))
	printPiHead("one Pi 3, MQTT", open)
	for qos := range byte(2) {
		title := fmt.Sprintf("20 messages a second with QoS %d: %% of the board's CPU", qos)
		printPiRow(title, "%.1f", open, func(b piBroker) float64 { return b.percentAtTwenty(t, qos) })
	}

	const devices = 1000
	lock := newBrokerLock(t, newP256Key(t), devices)
	locked := brokersOnPis(t, builds, lock)
	title := fmt.Sprintf("%d TLS devices are back after a restart: seconds", devices)
	printPiRow(title, "%.1f", locked, func(b piBroker) float64 { return b.timeComeback(t, devices).Seconds() })
}

// brokersOnPis starts the builds and mosquitto on Pi 3s.
func brokersOnPis(t *testing.T, builds []edgedBuild, lock *brokerLock) []piBroker {
	var brokers []piBroker
	for _, build := range builds {
		brokers = append(brokers, build.broker(t, pi.Three, lock))
	}
	return append(brokers, mosquittoBroker(t, pi.Three, lock))
}

func newP256Key(t *testing.T) *ecdsa.PrivateKey {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// percentAtTwenty returns how much of the board's CPU it takes to pass 20 messages a second from 100 devices to
// three subscribers.
func (b piBroker) percentAtTwenty(t *testing.T, qos byte) float64 {
	f := b.newCrowd(t, 100, 3, qos)
	defer f.close()
	f.introduce()
	b.board.Limit()
	defer b.board.Lift()
	share, _ := b.carry(t, f, 20)
	return 100 * share
}

// carry lets a crowd send so many messages a second for a turn. It returns the share of the board's CPU that the broker
// has used, and whether the broker has kept up.
func (b piBroker) carry(t *testing.T, f *crowd, perSecond float64) (share float64, keptUp bool) {
	const mostLag = time.Second
	f.sendReadings(paced(perSecond, piTurn/5)) // What the preparation has left to do is not counted.
	before, began := b.spent(t), time.Now()
	sent := f.sendReadings(paced(perSecond, piTurn))
	took := time.Since(began)
	share = (b.spent(t) - before).Seconds() / took.Seconds() / b.board.CPU
	return share, took < piTurn+mostLag && float64(sent) >= perSecond*(piTurn-mostLag).Seconds()
}

// timeComeback restarts a broker under its connected devices. It returns the time from the start of the new process
// until all devices are connected again.
func (b piBroker) timeComeback(t *testing.T, devices int) time.Duration {
	before := b.admit(t, calmly(0, devices))
	b.board.Limit()
	defer b.board.Lift()
	b.restart()
	began := time.Now()
	disconnectAll(before)
	back := storm{count: devices, timeout: 30 * time.Second, pause: time.Second, spread: time.Second}
	defer disconnectAll(b.admit(t, back))
	return time.Since(began)
}
