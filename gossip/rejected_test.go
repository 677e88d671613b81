package gossip

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"edged/test/kit/memnet"
)

// heard is a log that a test looks at.
type heard struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (h *heard) Write(b []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.text.Write(b)
}

func (h *heard) warnings() (lines []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for line := range strings.Lines(h.text.String()) {
		if strings.Contains(line, "level=WARN") {
			lines = append(lines, line)
		}
	}
	return lines
}

// A node with another name or secret is logged on the member's side too: from where, what to do, and not
// every few seconds.
func TestRejectedPeers_areLoggedOnceOnTheMembersSide(t *testing.T) {
	key := func(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }
	for name, tc := range map[string]struct {
		mine, theirs func(*Config)
		says         string // nothing: it joins
	}{
		"another name":       {func(c *Config) {}, func(c *Config) { c.ClusterName = "other" }, `another cluster name (\"other\")`},
		"another secret":     {func(c *Config) { c.Keys = [][]byte{key(1)} }, func(c *Config) { c.Keys = [][]byte{key(2)} }, "another cluster secret"},
		"no secret there":    {func(c *Config) { c.Keys = [][]byte{key(1)} }, func(c *Config) {}, "another cluster secret"},
		"no secret here":     {func(c *Config) {}, func(c *Config) { c.Keys = [][]byte{key(2)} }, "another cluster secret"},
		"one of the cluster": {func(c *Config) { c.Keys = [][]byte{key(1)} }, func(c *Config) { c.Keys = [][]byte{key(1)} }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *memnet.Network) {
				log := &heard{}
				a := start(t, n, "10.0.0.1", meta(1, 1), tc.mine, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) })
				b := start(t, n, "10.0.0.2", meta(2, 1), tc.theirs, joining("10.0.0.1:7946"))
				time.Sleep(25 * time.Minute)
				got := log.warnings()
				switch {
				case tc.says == "" && len(got) > 0:
					t.Errorf("%q", got)
				case tc.says == "":
				case len(got) != 3: // at once, after 10 and after 20 minutes
					t.Errorf("%d warnings: %q", len(got), got)
				case !strings.Contains(got[0], tc.says) || !strings.Contains(got[0], "from=10.0.0.2"):
					t.Errorf("%s", got[0])
				}
				if st := a.Stats(); (st.Refused > 0) != (tc.says != "") {
					t.Errorf("%+v", st)
				}
				_, _ = a.Close(), b.Close()
			})
		})
	}
}

// A flood of strangers fills no memory and no log.
func TestRejectedPeers_areBounded(t *testing.T) {
	var k rejectedPeerLog
	told := 0
	for i := range 10 * maxRejectedPeers {
		if k.due(fmt.Sprintf("10.0.%d.%d", i/256, i%256), "is rejected") {
			told++
		}
	}
	if told != maxRejectedPeers || len(k.logged) != maxRejectedPeers {
		t.Errorf("%d told, %d remembered", told, len(k.logged))
	}
}

func TestRejectedPeers_areNoFaultOnceTheyHaveTheSecret(t *testing.T) {
	bubble(t, func(t *testing.T, n *memnet.Network) {
		secret := func(b byte) func(*Config) { return func(c *Config) { c.Keys = [][]byte{bytes.Repeat([]byte{b}, 32)} } }
		a := start(t, n, "10.0.0.1", meta(1, 1), secret(1))
		for _, key := range []byte{2, 1} {
			b := start(t, n, "10.0.0.2", meta(2, 1), secret(key), joining("10.0.0.1:7946"))
			time.Sleep(time.Minute)
			if st := a.Stats(); st.RefusedAt.IsZero() != (key == 1) {
				t.Errorf("with key %d: %+v", key, st)
			}
			_ = b.Close()
		}
		_ = a.Close()
	})
}

func TestRejectedPeers_areNoFaultOnceBothMembersHaveANewKey(t *testing.T) {
	bubble(t, func(t *testing.T, n *memnet.Network) {
		before, after := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
		withKey := func(c *Config) { c.Keys = [][]byte{before} }
		changeKey := func(g *Gossip) {
			if err := g.SetKeys([][]byte{after, before}); err != nil {
				t.Fatal(err)
			}
		}
		a := start(t, n, "10.0.0.1", meta(1, 1), withKey)
		defer func() { _ = a.Close() }()
		b := start(t, n, "10.0.0.2", meta(2, 1), withKey, joining("10.0.0.1:7946"))
		defer func() { _ = b.Close() }()
		within(t, 10*time.Second, "two nodes", sees(a, 1, 2))

		changeKey(b)
		within(t, 2*probeInterval, "the other key is reported", func() bool { return !a.Stats().RefusedAt.IsZero() })
		changeKey(a)
		within(t, 2*probeInterval, "the fault ends", func() bool { return a.Stats().RefusedAt.IsZero() })
	})
}

func TestRejectedPeers_areReportedOnAMachineThatMembersShare(t *testing.T) {
	bubble(t, func(t *testing.T, n *memnet.Network) {
		secret := func(b byte) func(*Config) {
			return func(c *Config) { c.Keys = [][]byte{bytes.Repeat([]byte{b}, 32)} }
		}
		machine := n.Host("10.0.0.1")
		a := startOnPort(t, machine, testPort, meta(1, 1), secret(1))
		defer func() { _ = a.Close() }()
		b := startOnPort(t, machine, testPort+1, meta(2, 1), secret(1), joining("10.0.0.1:7946"))
		defer func() { _ = b.Close() }()
		within(t, 10*time.Second, "two nodes", sees(a, 1, 2))

		stranger := startOnPort(t, machine, testPort+2, meta(3, 1), secret(2), joining("10.0.0.1:7946"))
		defer func() { _ = stranger.Close() }()
		time.Sleep(time.Minute) // virtual
		if st := a.Stats(); st.RefusedAt.IsZero() {
			t.Errorf("the answers of a member hide the stranger: %+v", st)
		}
	})
}

func TestRejectedPeers_areAFaultAgainAfterAFaultHasEnded(t *testing.T) {
	bubble(t, func(t *testing.T, n *memnet.Network) {
		secret := func(b byte) func(*Config) {
			return func(c *Config) { c.Keys = [][]byte{bytes.Repeat([]byte{b}, 32)} }
		}
		const right, wrong = 1, 2
		a := start(t, n, "10.0.0.1", meta(1, 1), secret(right))
		defer func() { _ = a.Close() }()
		for run, key := range []byte{wrong, right, wrong} {
			b := start(t, n, "10.0.0.2", meta(2, 1), secret(key), joining("10.0.0.1:7946"))
			time.Sleep(time.Minute) // virtual
			if st := a.Stats(); st.RefusedAt.IsZero() != (key == right) {
				t.Errorf("run %d, with key %d: %+v", run, key, st)
			}
			_ = b.Close()
		}
	})
}

func TestRejectedPeers_stayAFaultWhileTheyTry(t *testing.T) {
	bubble(t, func(t *testing.T, n *memnet.Network) {
		a := start(t, n, "10.0.0.1", meta(1, 1))
		defer func() { _ = a.Close() }()
		otherName := func(c *Config) { c.ClusterName = "other" }
		b := start(t, n, "10.0.0.2", meta(2, 1), otherName, joining("10.0.0.1:7946"))
		defer func() { _ = b.Close() }()
		time.Sleep(rejectionLogInterval - time.Minute) // virtual
		if ago := time.Since(a.Stats().RefusedAt); ago > 2*time.Minute {
			t.Errorf("the last fault was noted %v ago", ago)
		}
	})
}

func TestExcuse_endsOnlyThatHostsFaultAndOnlyForAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ms := &members{}
		isFault := func(host string) bool {
			ms.mu.refusedAt = time.Time{}
			ms.refuse(host + ": " + otherSecretText)
			return !ms.mu.refusedAt.IsZero()
		}
		isFault("10.0.0.3")
		ms.excuse("10.0.0.3")
		if !ms.mu.refusedAt.IsZero() || isFault("10.0.0.3") || !isFault("10.0.0.4") {
			t.Error("the excuse does not fit its host")
		}
		time.Sleep(excuseLasts + time.Second)
		if !isFault("10.0.0.3") {
			t.Error("the excuse does not end")
		}
	})
}
