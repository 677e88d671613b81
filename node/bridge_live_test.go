package node

import (
	"testing"
	"time"
)

func TestBridge_sendsQoS0OfEveryNodeAtOnce(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := &bridged{t: t, far: startCluster(t, 1)[0]}
		near := startClusterWith(t, 3, func(c *Config, _ *Options) {
			c.MQTTFlush, c.Bridges = "1m", []string{b.line("out=" + lampTopic)}
		})
		await(t, "a connected bridge", func() bool { return b.state(near[0]).Connected })
		awaitSettled(t, near)
		lamp := connectDevice(t, b.far, "lamp").subscribe()
		for i, id := range []string{"a", "b", "c"} {
			button := connectDevice(t, near[i], id)
			switchLamp(button, lamp, "the first is never gathered")
			began := time.Now()
			switchLamp(button, lamp, "on", "off", "on")
			if took := time.Since(began); took > time.Second {
				t.Errorf("three messages of node %d took %v", i, took)
			}
		}
	})
}
