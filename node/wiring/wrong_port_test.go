package wiring

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/internal/network/bind"
)

func TestWrongPort_isRefusedAtOnceAndNamesTheRightPort(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClusterWith(t, 1, func(c *Config, _ *Options) { c.MQTTAddr = "127.0.0.1:0" })[0]
		const upgrade = "GET /hunter HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"
		connect := connectWithKeepAlive("hunter2")
		right := fmt.Sprintf("port %d", bind.PortOf(n.mqtt.addrs()[0]))
		for i, c := range []struct {
			at           net.Addr
			sent, spoken string
		}{
			{n.ports.http.Addr(), connect, "MQTT"},
			{n.ports.kafka[0].ln.Addr(), connect, "MQTT"},
			{n.ports.native.Addr(), connect, "MQTT"},
			{n.ports.http.Addr(), upgrade, "MQTT over WebSocket"},
		} {
			start := time.Now()
			sendUntilClosed(t, mustDial(t, c.at.String()), c.sent)
			if took := time.Since(start); took >= time.Second {
				t.Errorf("the refusal took %v", took)
			}
			const line = "MQTT wrong_port / %d: the client speaks %s to port %d,"
			wantRefusals(t, n, fmt.Sprintf(line, i+1, c.spoken, bind.PortOf(c.at)))
			for _, l := range n.ports.auth.Refusals() {
				if !strings.Contains(l.Advice, right) {
					t.Errorf("no %s in %q", right, l.Advice)
				}
			}
		}
	})
}

func TestWrongPort_namesTheKafkaPortToAKafkaClient(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startClusterWith(t, 1, func(c *Config, _ *Options) { c.MQTTAddr = "127.0.0.1:0" })[0]
		formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("meter"))
		request := string(formatter.AppendRequest(nil, &kmsg.ApiVersionsRequest{Version: 3}, 1))
		for i, at := range []net.Addr{n.mqtt.addrs()[0], n.ports.native.Addr(), n.ports.http.Addr()} {
			start := time.Now()
			sendUntilClosed(t, mustDial(t, at.String()), request)
			if took := time.Since(start); took >= time.Second {
				t.Errorf("the refusal took %v", took)
			}
			const line = "Kafka wrong_port /meter %d: the client speaks Kafka to port %d,"
			wantRefusals(t, n, fmt.Sprintf(line, i+1, bind.PortOf(at)))
			wantAdvice(t, n, fmt.Sprintf("Set the client to port %d", bind.PortOf(n.ports.kafka[0].ln.Addr())))
		}
	})
}
