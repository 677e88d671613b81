package wiring

import (
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"edged/internal/finding"
	"edged/node/config"
	"edged/node/metadata"
	"edged/node/security/lock"
	"edged/transport/rpc"
)

// lockIn returns the answer of one node.
func lockIn(cluster lock.Cluster, n *testNode) lock.Node {
	return cluster.Nodes[slices.IndexFunc(cluster.Nodes, func(l lock.Node) bool { return l.ID == n.view.Self() })]
}

func TestLock_showsWhatEachRunningNodeRequires(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		files, _ := fleetKeys(t)
		secret := writeSecret(t, "s")
		nodes := startClusterWith(t, 3, func(c *Config, _ *Options) {
			c.ClusterSecretFile = secret
			c.TLSCert, c.TLSKey, c.TLSCA = files.Cert, files.Key, files.CA
		})
		asked, strict, away := nodes[0], nodes[1], nodes[2]
		await(t, "the first user", func() bool { return addUser(t, asked, "ann", "secret") == nil })
		await(t, "the user on the other node", strict.ports.trust.Closed)
		reloadWith(t, strict, func(c *Config) { c.TLSRequire = config.RequireCert })
		away.stop()

		cluster, err := asked.describeLock(within(t), struct{}{})
		if err != nil {
			t.Fatal(err)
		}
		if state := lockIn(cluster, away).State; state != lock.Away {
			t.Errorf("the stopped node is %s", state)
		}
		for _, tc := range []struct {
			node     *testNode
			protocol string
			want     lock.Needs
		}{
			{asked, lock.Kafka, lock.Needs{Password: true, TLS: true}},
			{asked, lock.HTTP, lock.Needs{Password: true, TLS: true}},
			{asked, lock.Nodes, lock.Needs{TLS: true, Certificate: true}},
			{asked, lock.Gossip, lock.Needs{Secret: true}},
			{strict, lock.Kafka, lock.Needs{Password: true, TLS: true, Certificate: true}},
		} {
			ports := lockIn(cluster, tc.node).Ports
			matches := func(p lock.Port) bool { return p.Protocol == tc.protocol && p.Needs == tc.want }
			if !slices.ContainsFunc(ports, matches) {
				t.Errorf("%s does not need %+v: %+v", tc.protocol, tc.want, ports)
			}
		}
		_, _, page := ask(t, asked, "GET", "/api/cluster", "", basicAuth("ann", "secret")...)
		if !strings.Contains(page, `"code":"lock_unknown"`) {
			t.Errorf("the page gets %s", page)
		}
	})
}

func TestLock_showsWhatTheMetricsRequire(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startLockable(t)
		check := func(state string, want lock.Needs) {
			ports := s.ownLock(rpc.Nothing{}).Ports
			matches := func(p lock.Port) bool { return p.Protocol == lock.Metrics && p.Needs == want }
			if !slices.ContainsFunc(ports, matches) {
				t.Errorf("%s: the metrics do not need %+v: %+v", state, want, ports)
			}
			status, _, _ := s.get("ann:secret", "/metrics")
			if servesPlain := status == http.StatusOK; servesPlain == want.TLS {
				t.Errorf("%s: a request without TLS gets %d", state, status)
			}
		}
		s.require(metadata.RequireTLS)
		check("no users", lock.Needs{})
		s.user("ann")
		check("the cluster requires TLS", lock.Needs{Password: true, TLS: true})
		s.reload(func(c *Config) { c.TLSRequire = config.RequireCert })
		check("both require something", lock.Needs{Password: true, TLS: true, Certificate: true})
		s.require(metadata.RequireNothing)
		check("only the node requires certificates", lock.Needs{Password: true})
	})
}

func TestLock_aNodeStartsWithASettingWithoutEffectAndReportsIt(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		log := &follower{} // It collects what is written to it.
		n := startClusterWith(t, 1, func(c *Config, o *Options) {
			c.TLSMinVersion = "1.3"
			o.Logger = slog.New(slog.NewTextHandler(log, nil))
		})[0]
		if !log.saw(`level=ERROR msg="tls-min-version`) {
			t.Error("the start has logged no error")
		}
		isReported := func() bool {
			return slices.ContainsFunc(n.findings(), func(f finding.Finding) bool {
				isError := f.Code == finding.NoEffect && f.Severity == finding.Failure
				return isError && strings.HasPrefix(f.What, "tls-min-version")
			})
		}
		if !isReported() {
			t.Errorf("the findings: %v", n.findings())
		}
		reloadWith(t, n, func(c *Config) { c.TLSMinVersion = "1.2" })
		if isReported() {
			t.Error("the finding outlasts the setting")
		}
		again := n.Config()
		again.TLSMinVersion = "1.3"
		if n.Reload(again, nil) == nil {
			t.Error("a reload has brought the setting back")
		}
	})
}
