package wiring

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	"edged/node/metadata"
)

// The headers with which a browser loads the page, and with which the page's scripts ask.
var (
	asBrowser = []string{"Accept", "text/html"}
	asScript  = []string{"Edged-Page", "1"}
)

func TestPage_onlyALoadOpensThePasswordDialog(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startLockable(t)
		s.user("ann")
		right := []string{"Authorization", "Bearer ann:secret"}
		wrong := []string{"Authorization", "Bearer ann:guess"}
		for name, c := range map[string]struct {
			path        string
			header      []string
			status      int
			opensDialog bool
			says        string
		}{
			"a load":             {"/", asBrowser, http.StatusUnauthorized, true, "<h1>Sign in"},
			"a wrong password":   {"/", append(wrong, asBrowser...), http.StatusUnauthorized, true, "<h1>Sign in"},
			"the right password": {"/", append(right, asBrowser...), http.StatusOK, false, "page/main.js"},
			"a program":          {"/topics", nil, http.StatusUnauthorized, true, `"error_code":401`},
			"a stale script":     {"/api/viewer", append(wrong, asScript...), http.StatusUnauthorized, false, "401"},
			"a script":           {"/api/viewer", append(right, asScript...), http.StatusOK, false, `"user":"ann"`},
		} {
			status, header, body := ask(t, s.testNode, "GET", c.path, "", c.header...)
			opensDialog := header.Get("WWW-Authenticate") != ""
			if status != c.status || opensDialog != c.opensDialog || !strings.Contains(body, c.says) {
				t.Errorf("%s: %d %v %.200s", name, status, header, body)
			}
		}
	})
}

func TestPage_requiredTLSComesBeforeThePasswordDialog(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startLockable(t)
		s.require(metadata.RequireTLS)
		s.user("ann")
		status, header, body := ask(t, s.testNode, "GET", "/", "", asBrowser...)
		leadsOn := strings.Contains(body, `href="https://`+s.Addrs().HTTP)
		if status != http.StatusForbidden || header.Get("WWW-Authenticate") != "" || !leadsOn {
			t.Errorf("without TLS: %d %v %s", status, header, body)
		}
		browser := &http.Client{Transport: &http.Transport{
			DialContext: machineAt{t: t, addr: lanMachine}.dial, DisableKeepAlives: true,
			TLSClientConfig: s.encrypted(tls.VersionTLS13).tls,
		}}
		for login, want := range map[string]int{"": http.StatusUnauthorized, "ann:secret@": http.StatusOK} {
			resp, err := browser.Get("https://" + login + s.Addrs().HTTP + "/api/viewer")
			noErrors(t, err)
			text, err := io.ReadAll(resp.Body)
			noErrors(t, err, resp.Body.Close())
			if resp.StatusCode != want {
				t.Errorf("with TLS and %q: %s %s", login, resp.Status, text)
			}
		}
	})
}

func TestPage_tellsClientsAtDifferentAddressesApart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := startRuled(t, func(c *Config, _ *Options) { c.MQTTAddr = "127.0.0.1:0" })
		first := machineAt{t: t, addr: lanMachine}
		second := machineAt{t: t, addr: "192.168.7.8"}
		for _, m := range []machineAt{first, second} {
			if m.mqtt(s.testNode, 0, visitor{user: "ann", password: "guess"}) == nil {
				t.Fatal("a wrong password is accepted")
			}
		}
		noErrors(t, second.mqtt(s.testNode, 0, visitor{user: "ann", password: "secret"}))
		_, _, body := s.get("ann:secret", "/api/refusals")
		if !strings.Contains(body, first.addr) || !strings.Contains(body, second.addr) {
			t.Errorf("the refusals are %s", body)
		}
		_, _, body = s.get("ann:secret", "/api/clients?search="+second.addr)
		if !strings.Contains(body, `"connected":1`) {
			t.Errorf("the clients are %s", body)
		}
		_, _, body = s.get("ann:secret", "/api/clients?search="+first.addr)
		if !strings.Contains(body, `"connected":0`) {
			t.Errorf("the clients are %s", body)
		}
	})
}
