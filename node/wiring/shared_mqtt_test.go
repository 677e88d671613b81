package wiring

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"edged/node/address"
	"edged/node/address/sharedaddr"
	"edged/node/config"
)

// withTakenMQTTPort lets another program have the default port of MQTT.
func withTakenMQTTPort(c *Config, o *Options) {
	c.MQTTAddr = config.Default().MQTTAddr
	listen := o.Listen
	o.Listen = func(addr string) (net.Listener, error) {
		if addr == config.Default().MQTTAddr {
			return nil, syscall.EADDRINUSE
		}
		return listen(addr)
	}
}

func TestLease_reportsWhetherTheNodeServesMQTT(t *testing.T) {
	t.Parallel()
	extra := []string{"127.0.0.1:0"}
	for name, c := range map[string]struct {
		change func(*Config, *Options)
		want   sharedaddr.MQTT
	}{
		"mqtt-addr": {func(*Config, *Options) {}, sharedaddr.MQTTServed},
		"off":       {func(c *Config, _ *Options) { c.MQTTAddr = config.Off }, sharedaddr.MQTTClosed},
		"only mqtt-listener": {func(c *Config, _ *Options) {
			c.MQTTAddr = config.Off
			c.MQTTListeners = extra
		}, sharedaddr.MQTTServed},
		"a taken port beside mqtt-listener": {func(c *Config, o *Options) {
			withTakenMQTTPort(c, o)
			c.MQTTListeners = extra
		}, sharedaddr.MQTTPortTaken},
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				n := startClusterWith(t, 1, c.change)[0]
				holdAt(t, n)
				if report := n.reach.LeaseReport(); report.MQTT != c.want || report.State != sharedaddr.Ready {
					t.Errorf("the report is %+v, want a ready node with %q", report, c.want)
				}
			})
		})
	}
}

// The machine of the test has the address of all leases, 127.0.0.1, so the first node counts as the holder.
func TestLease_sendsClientsAwayOnlyBeforeATakeoverForMQTT(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ holderServes, otherServes, sendsAway bool }{
		{false, true, true}, {false, false, false}, {true, true, false},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				serves := []bool{c.holderServes, c.otherServes, true}
				nodes := startClusterWith(t, len(serves), func(c *Config, _ *Options) {
					if !serves[0] {
						c.MQTTAddr = config.Off
					}
					serves = serves[1:]
				})
				h := holdAt(t, nodes[0])
				idle := dialUntilEnd(t, nodes[0].Addrs().HTTP)
				noErrors(t, errorOf(io.WriteString(idle, "GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n")))
				pause(t, time.Second)

				holdAt(t, nodes[1])
				noErrors(t, idle.SetReadDeadline(time.Now().Add(time.Second)))
				_, err := io.Copy(io.Discard, idle)
				var timeout net.Error
				isOpen := errors.As(err, &timeout) && timeout.Timeout()
				if isOpen == c.sendsAway {
					t.Errorf("a second after the other node is ready, the client's read ends with %v", err)
				}
				pause(t, address.HandoverTime+time.Second)
				if h.hasEnded() || !h.isReady() || nodes[0].reach.RefusesAt(nodes[0].Addrs().HTTP) {
					t.Error("the node does not serve on, although the address has stayed")
				}
			})
		})
	}
}
