package client

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestNew_addsTheNativePortToAHost(t *testing.T) {
	for given, want := range map[string]string{
		"pi1": "pi1:7400", " pi1.local\r": "pi1.local:7400", "pi1:7401": "pi1:7401", "192.0.2.1": "192.0.2.1:7400", ":7401": ":7401",
		"::1": "[::1]:7400", "[::1]": "[::1]:7400", "[::1]:7401": "[::1]:7401", "2001:db8::7401": "[2001:db8::7401]:7400",
		"fe80::1%eth0": "[fe80::1%eth0]:7400", "[fe80::1%12]": "[fe80::1%12]:7400",
	} {
		nodes := []string{given}
		c, err := New(Config{Nodes: nodes})
		if err != nil {
			t.Errorf("%q: %v", given, err)
			continue
		}
		if got := c.pick(); got != want || nodes[0] != given {
			t.Errorf("%q is dialled as %q, want %q; the caller now has %q", given, got, want, nodes[0])
		}
		_ = c.Close()
	}
}

func TestNew_saysWhatIsWrongWithAnAddress(t *testing.T) {
	for given, want := range map[string]string{
		"http://pi1": "is a URL", "http://pi1:7480/": "is a URL", "tcp://[::1]:7400": "is a URL", "pi1:7480/status": "is a URL",
		"7400": "a port without a host", "pi1:x": `"x" is not a port`, "": "is not one HOST", "a,b": "is not one HOST",
		"[::1": "is not one HOST", "[pi1]": "is not one HOST", "pi1:1:2": "is not one HOST", "pi@pi1": "is not one HOST",
		"'pi1'": "has quotes", `"pi1:7400"`: "has quotes", "pi@pi1:7400": "is not one HOST", "a b:7400": "is not one HOST",
	} {
		if _, err := New(Config{Nodes: []string{given}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", given, err, want)
		}
	}
}

func TestConnError_namesTheUsualUseOfAPortThatDoesNotAnswer(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: errors.New("refused")}
	for want, err := range map[string]*ConnError{
		"connection to pi1:7480: refused (port 7480 is usually for HTTP; the native port is 7400 by default)": {"pi1:7480", refused},
		"connection to pi1:7400: refused":        {"pi1:7400", refused},
		"connection to pi1:9092: lookup pi1: no": {"pi1:9092", &net.OpError{Err: &net.DNSError{Name: "pi1", Err: "no"}}},
	} {
		if err.Error() != want {
			t.Errorf("got %q, want %q", err, want)
		}
	}
}

func TestClient_waitsForANameThatResolvesSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var resolved atomic.Bool
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		c, err := New(Config{Nodes: []string{"pi1.local"}, Dial: func(dial context.Context, _ string) (net.Conn, error) {
			select {
			case <-time.After(5 * time.Second):
				resolved.Store(true)
				cancel()
				return nil, errors.New("refused")
			case <-dial.Done():
				return nil, &net.OpError{Op: "dial", Err: &net.DNSError{IsTimeout: true}}
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		if _, err := c.Metadata(ctx, nil); !resolved.Load() {
			t.Errorf("no dial had time for the lookup: %v", err)
		}
	})
}
