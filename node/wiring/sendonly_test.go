package wiring

import (
	"testing"
	"time"
)

func TestMQTT_aSensorThatNeverReadsNoticesItsDisconnection(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		connectPair(t, n, n)
		sensor := connectDevice(t, n, "sensor")
		sensor.send(0, "before")
		began := time.Now()
		connectDevice(t, n, "sensor") // the node hangs up on the first connection
		for range time.Tick(100 * time.Millisecond) {
			if _, err := sensor.nc.Write([]byte("\x30\x05\x00\x01e\x00x")); err != nil {
				return
			}
			if time.Since(began) > time.Second {
				t.Fatal("its writes still succeed after a second")
			}
		}
	})
}
