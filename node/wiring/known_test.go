package wiring

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"edged/internal/network/bind"
	"edged/node/admission"
)

func TestKnown_aNodeThatCannotFormTellsItsClientsToTryAgain(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startNodeWith(t, t.TempDir(), withUsers(writeSecret(t, "s")), 3)
		get := func(accept string) (*http.Response, error) {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Addrs().HTTP, nil)
			noErrors(t, err)
			request.Header.Set("Accept", accept)
			request.Close = true
			return http.DefaultClient.Do(request)
		}
		for accept, retryHeader := range map[string]string{"text/html": "Refresh", "*/*": "Retry-After"} {
			response, err := get(accept)
			noErrors(t, err)
			text, err := io.ReadAll(response.Body)
			noErrors(t, err, response.Body.Close())
			isRetried := response.StatusCode == http.StatusServiceUnavailable && response.Header.Get(retryHeader) != ""
			if !isRetried || !strings.Contains(string(text), "1 of the 3 expected nodes") {
				t.Errorf("%s gets %s, %v: %s", accept, response.Status, response.Header, text)
			}
		}
		if response, err := get("text/event-stream"); err == nil {
			t.Errorf("a stream gets %s, after which a browser gives up", response.Status)
			noErrors(t, response.Body.Close())
		}
		if code := dialDevice(t, n, "", false).code; code != noConnack {
			t.Errorf("MQTT answers %#x", code)
		}
	})
}

func TestEarly_theKafkaPortRefusesUntilTheNodeKnows(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var isTaken atomic.Bool
		n := startNodeWith(t, t.TempDir(), func(_ *Config, o *Options) {
			listen := o.Listen
			o.Listen = func(addr string) (net.Listener, error) {
				if isTaken.Load() {
					return nil, syscall.EADDRINUSE
				}
				return listen(addr)
			}
		}, 3)
		addr := n.Addrs().Kafka
		connects := func() bool {
			nc, err := dialAt(addr)
			return err == nil && nc.Close() == nil
		}
		isReported := func() bool {
			var l findingList
			n.addListenerFindings(&l)
			return len(l.all) == 1 && strings.Contains(l.all[0].What, bind.Taken)
		}
		if !connects() {
			t.Error("a node that has just started refuses")
		}
		pause(t, admission.StartWait+time.Second)
		if connects() {
			t.Error("a node that cannot join takes a connection")
		}

		isTaken.Store(true)
		for range 2 {
			startNode(t, 3, n.Addrs().Gossip)
		}
		await(t, "a finding about the port", isReported)
		isTaken.Store(false)
		await(t, "the same port, and no finding", func() bool { return connects() && !isReported() })
		noErrors(t, kafkaClient(t, []*testNode{n}).Ping(t.Context()))
	})
}
