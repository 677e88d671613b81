package wiring

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/node/security/certs"
	"edged/transport/secure"
)

// What holds for one setting holds for all, also without a trusted clock.
func TestCertificates_everySettingIsListedWatchedAndRenewed(t *testing.T) {
	t.Parallel()
	now, f := time.Now(), &fenced{dir: t.TempDir()}
	var err error
	if f.authority, err = secure.NewAuthority("test", now.AddDate(-9, 0, 0), now.AddDate(9, 0, 0)); err != nil {
		t.Fatal(err)
	}
	own := f.issue(t, "pi1", true)
	p, err := f.authority.Issue(secure.Request{Name: "old", From: now.AddDate(-1, 0, 0), Until: now.AddDate(0, 0, -2)})
	if err != nil {
		t.Fatal(err)
	}
	expired := func(name string) secure.Files {
		return secure.Files{Cert: f.write(t, name+".crt", p.Cert), Key: f.write(t, name+".key", p.Key), CA: own.CA}
	}
	site, device := expired("site"), expired("device")
	cloud, err := listenAt("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cloud.Close() }()
	n := startNodeWith(t, t.TempDir(), func(c *Config, o *Options) {
		files := fmt.Sprintf(" cert=%s key=%s ca=%s", site.Cert, site.Key, site.CA)
		c.TLSCert, c.TLSKey, c.TLSCA, c.TLSServerCert, c.TLSServerKey = own.Cert, own.Key, own.CA, site.Cert, site.Key
		c.UpstreamTLS, c.UpstreamCert, c.UpstreamKey, c.UpstreamCA = "on", site.Cert, site.Key, site.CA
		c.MQTTListeners = []string{"127.0.0.1:0 client-cert=required" + files}
		c.Bridges = []string{"cloud address=" + cloud.Addr().String() + " out=a/#" + files}
		o.ClockSynced = func() (bool, string) { return false, "no network" }
	}, 0)
	awaitReady(t, n)

	list, err := n.allCertificates(t.Context(), struct{}{})
	if err != nil {
		t.Fatal(err)
	}
	families, err := n.metrics.Registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	problems := func() string { return strings.Join(n.describeSelf().Problems, "\n") }
	for _, setting := range []string{"tls-server-cert", "upstream-cert", "mqtt-listener 127.0.0.1:0", "bridge cloud"} {
		listed := slices.ContainsFunc(list.Certificates, func(e certs.Entry) bool { return e.Setting == setting && e.State == certs.Expired })
		measured := strings.Contains(fmt.Sprint(families), `"`+setting+`"`)
		if !listed || !measured || !strings.Contains(problems(), "certificate of "+setting) {
			t.Errorf("%s: listed %v, in the metrics %v, problems %q", setting, listed, measured, problems())
		}
	}

	f.issue(t, "site", true)
	await(t, "the renewed files are in use", func() bool {
		n.janitor.wake()
		return len(n.certs().Findings()) == 0
	})
	mqttAddr := n.mqtt.listeners[len(n.mqtt.listeners)-1].ln.Addr().String()
	if _, err := tlsConn(t, mqttAddr, own, connectMQTT); err != nil {
		t.Errorf("the listener after the renewal: %v", err)
	}
	for _, addr := range []string{n.Addrs().Native, n.Addrs().Kafka, n.Addrs().HTTP, mqttAddr} {
		if _, err := tlsConn(t, addr, device, askVersions); err == nil {
			t.Errorf("%s accepts an expired certificate", addr)
		}
		want := fmt.Sprintf(`port %d: certificate "old"`, portNumber(addr))
		await(t, "an event with "+want, func() bool { return noted(n, want) })
	}
}
