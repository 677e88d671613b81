package trust

import (
	"errors"
	"strings"
	"testing"

	"edged/node/config/mqttlistener"
	"edged/node/metadata"
)

func TestAdmit_byPortAndRequirement(t *testing.T) {
	notNode := errors.New("no node")
	connections := []struct {
		name string
		facts
	}{
		{"plain", facts{isWelcome: true}},
		{"local", facts{local: true, isWelcome: true}},
		{"secret", facts{hasSecret: true, wasNode: true}},
		{"tls", facts{encrypted: true, notNode: notNode}},
		{"client", facts{encrypted: true, hasCertificate: true, notNode: notNode}},
		{"node", facts{encrypted: true, hasCertificate: true, wasNode: true}},
		{"former-node", facts{encrypted: true, hasCertificate: true, wasNode: true, notNode: notNode}},
		{"invalid", facts{local: true, encrypted: true, hasCertificate: true, invalid: errNoAuthority}},
	}
	ownTLS := rules{hasKeys: true, nodesNeedCertificates: true, own: metadata.RequireTLS}
	clusterTLS := rules{hasKeys: true, nodesNeedCertificates: true, cluster: metadata.RequireTLS}
	clusterCert := ownTLS
	clusterCert.cluster = metadata.RequireCertificate
	keyless := rules{cluster: metadata.RequireTLS}
	var none mqttlistener.Spec
	for name, tc := range map[string]struct {
		rules   rules
		use     purpose
		options mqttlistener.Spec
		want    string
	}{
		"open":               {rules{}, forClients, none, "plain local secret tls client node"},
		"tls":                {ownTLS, forClients, none, "local tls client node"},
		"the stricter":       {clusterCert, forClients, none, "local client node"},
		"HTTP, own tls":      {ownTLS, forHTTP, none, "local tls client node"},
		"HTTP, cluster tls":  {clusterTLS, forHTTP, none, "local tls client node"},
		"health":             {clusterCert, forAnything, none, "plain local tls client node"},
		"tls=optional":       {clusterCert, forClients, mqttlistener.Spec{TLS: "optional"}, "plain local tls client node"},
		"tls=required":       {ownTLS, forClients, mqttlistener.Spec{TLS: "required"}, "tls client node"},
		"its own cert":       {clusterCert, forClients, mqttlistener.Spec{Cert: "c"}, "client node"},
		"client-cert=no":     {clusterCert, forClients, mqttlistener.Spec{Cert: "c", ClientCert: "no"}, "tls client node"},
		"client-cert=user":   {ownTLS, forClients, mqttlistener.Spec{Cert: "c", ClientCert: "user"}, "client node"},
		"open nodes":         {rules{}, forNodes, none, "plain local secret node"},
		"nodes with users":   {rules{hasUsers: true}, forNodes, none, "secret node"},
		"nodes with TLS":     {ownTLS, forNodes, none, "node"},
		"nodes without keys": {keyless, forNodes, none, "local secret node"},
	} {
		var got []string
		for _, c := range connections {
			if admit(tc.rules.demand(tc.use, &tc.options), tc.rules, c.facts) == nil {
				got = append(got, c.name)
			}
		}
		if got := strings.Join(got, " "); got != tc.want {
			t.Errorf("%s admits %q, want %q", name, got, tc.want)
		}
	}
}
