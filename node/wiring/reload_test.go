package wiring

import (
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/gossip"
	"edged/node/board"
	"edged/node/config"
	"edged/node/config/reload"
	"edged/test/kit/testrun"
	"edged/transport/secure"
	"edged/transport/wire"
)

// What can change while the node runs does; if anything else has changed nothing does, and it is named.
func TestReload_allOrNothing(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		cfg := n.Config()
		cfg.RetentionPercent, cfg.CardTBW, cfg.ClockTrust, cfg.ReplaceAfter, cfg.LogLevel = 70, "1TB", "always", "1h", "debug"
		if err := n.Reload(cfg, nil); err != nil {
			t.Fatal(err)
		}
		n.checkClock()
		_, clock := n.board.Clock.Status()
		if n.Config().RetentionPercent != 70 || !strings.Contains(clock, "clock-trust says so") || n.board.Wear.Figures(24*time.Hour).Days < 0 {
			t.Error("a reload has changed nothing")
		}
		bad := cfg
		bad.RetentionPercent, bad.KafkaAddr, bad.MemoryLimit = 10, ":1", "64MiB"
		var ce *config.Error
		if err := n.Reload(bad, nil); !errors.As(err, &ce) || len(ce.Faults) != 2 || !strings.Contains(ce.Faults[0], "kafka-addr") || !strings.Contains(ce.Faults[1], "memory-limit") {
			t.Errorf("%v", err)
		}
		if n.Config().RetentionPercent != 70 {
			t.Error("a refused reload has changed something")
		}
	})
}

// Whatever refuses a reload is an event, also what Load found.
func TestReload_everyRefusalIsAnEvent(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		other := n.Config()
		other.Zone = "shed"
		for want, err := range map[string]error{
			"not taken: zone is shed":      n.Reload(other, nil),
			"not taken: config: open none": n.Reload(config.Load(config.Inputs{File: "none"})),
		} {
			events, _ := n.board.Events.After(0)
			if err == nil || !slices.ContainsFunc(events, func(e board.Event) bool { return e.Kind == board.EventConfig && strings.Contains(e.Text, want) }) {
				t.Errorf("%v is not among %v", err, events)
			}
		}
	})
}

// The file of the secret is read again, and a node that has one does not go on without.
func TestReload_readsTheSecretAgain(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	file := filepath.Join(t.TempDir(), "cluster.key")
	write := func(sizes ...int) {
		text := "\ufeff"
		for _, size := range sizes {
			text += base64.StdEncoding.EncodeToString(make([]byte, size)) + " \r\n"
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(16)
	n := startNodeWith(t, t.TempDir(), func(c *Config, _ *Options) { c.ClusterSecretFile = file }, 0)
	other := startNodeWith(t, t.TempDir(), func(c *Config, _ *Options) { c.ClusterSecretFile = file }, 0)
	write(32, 16)
	if err := n.Reload(n.Config(), nil); err != nil {
		t.Fatal(err)
	}
	write(32)
	if err := other.Reload(other.Config(), nil); err != nil {
		t.Fatal(err)
	}
	m := gossip.Member{Meta: other.gossipMeta(), Addr: other.gossip.Addr()}
	if _, err := n.gossip.Ping(m); err != nil {
		t.Errorf("two nodes that use the new secret: %v", err)
	}
	none := n.Config()
	none.ClusterSecretFile = ""
	if err := n.Reload(none, nil); err == nil || !strings.Contains(err.Error(), "cluster-secret-file is not set any more") {
		t.Errorf("no secret: %v", err)
	}
}

func TestReload_keepsAValidCertificateRatherThanAnExpiredOne(t *testing.T) {
	t.Parallel()
	now, dir := time.Now(), t.TempDir()
	authority, err := secure.NewAuthority("test", now.AddDate(-1, 0, 0), now.AddDate(1, 0, 0))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "server.pem")
	issue := func(until time.Time) {
		p, err := authority.Issue(secure.Request{Name: "n", Hosts: []string{"127.0.0.1"}, From: now.AddDate(0, -1, 0), Until: until})
		if err := errors.Join(err, os.WriteFile(file, slices.Concat(p.Cert, p.Key), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	issue(now.AddDate(0, 1, 0))
	n := startNodeWith(t, t.TempDir(), func(c *Config, _ *Options) { c.TLSServerCert, c.TLSServerKey, c.ClockTrust = file, file, "always" }, 0)
	awaitReady(t, n)
	n.checkClock()
	issue(now.AddDate(0, 0, -1))
	if err := n.Reload(n.Config(), nil); err == nil || !strings.Contains(err.Error(), "tls-server-cert expired on") {
		t.Errorf("an expired certificate: %v", err)
	}
	keys := n.ports.trust.Keys()
	if keys.Served().NotAfter.Before(now) {
		t.Error("it is served")
	}
}

func TestReload_aNodeThatHangsOrStopsRefusesARequest(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "") // short enough for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	cfg := EmbeddedConfig(dir)
	n, err := New(cfg, Options{Reload: func() error { t.Error("it reloads"); return nil }})
	if err != nil {
		t.Fatal(err)
	}
	defer n.closeOpened()
	stuck := n.watched[0]
	noErrors(t, stuck.Close())
	_, _ = stuck.Accept() // It fails at once, and no goroutine calls it again.
	stuck.Epoch = stuck.Epoch.Add(-time.Hour)
	go func() { _ = n.ports.localAccept.Serve(n.ports.local) }() // until closeOpened
	expect := func(want string) {
		if err := reload.Request(t.Context(), filepath.Join(dir, wire.LocalSocket)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	expect("the node hangs: the listener")
	n.shutdown.stopping.Store(true)
	expect("the node is stopping")
}
