package kafka

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"edged/transport/secure"
)

// The users of a Secured broker's listener for PLAIN.
const (
	// Owner may do everything. The name is the one that Azure Event Hubs prescribes.
	Owner = "$ConnectionString"
	// Guest may do only what an ACL allows.
	Guest = "guest"
	// Password is that of both, with the punctuation of a connection string.
	Password = "Endpoint=sb://plant7.example/;SharedAccessKey=a+b/c="
)

// SessionLifetime is how long a Secured broker accepts a login by OAUTHBEARER. Then the client must sign in again.
const SessionLifetime = 5 * time.Second

// Secured is a broker as clouds run them: with ACLs, and with one SASL mechanism on each listener. Clients of Addr need no
// login and may do everything. It applies retention within a second.
type Secured struct {
	*Broker
	Plain, Scram512, OAuth string // addresses with TLS
	Scram256               string // an address without TLS
	CA                     string // the file with the authority of the broker's certificate
}

// StartSecured runs such a broker until the end of the test. It has no users for SCRAM yet.
func StartSecured(t testing.TB) *Secured {
	t.Helper()
	s := &Secured{}
	var keystore string
	s.CA, keystore = writeCertificates(t)
	const modules = "org.apache.kafka.common.security."
	s.Broker = startBroker(t, "", []listener{
		{"PLAIN", "SASL_SSL", &s.Plain},
		{"SCRAM256", "SASL_PLAINTEXT", &s.Scram256},
		{"SCRAM512", "SASL_SSL", &s.Scram512},
		{"OAUTH", "SASL_SSL", &s.OAuth},
	}, []string{
		"num.network.threads=1", // for each listener
		"log.cleaner.dedupe.buffer.size=4194304",
		"log.initial.task.delay.ms=0",
		"log.retention.check.interval.ms=500",
		"ssl.keystore.type=PEM",
		"ssl.keystore.location=" + keystore,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:ANONYMOUS;User:" + Owner,
		"listener.name.plain.sasl.enabled.mechanisms=PLAIN",
		fmt.Sprintf("listener.name.plain.plain.sasl.jaas.config=%splain.PlainLoginModule required user_%s=%q user_%s=%[3]q;",
			modules, Owner, Password, Guest),
		"listener.name.scram256.sasl.enabled.mechanisms=SCRAM-SHA-256",
		"listener.name.scram256.scram-sha-256.sasl.jaas.config=" + modules + "scram.ScramLoginModule required;",
		"listener.name.scram512.sasl.enabled.mechanisms=SCRAM-SHA-512",
		"listener.name.scram512.scram-sha-512.sasl.jaas.config=" + modules + "scram.ScramLoginModule required;",
		"listener.name.oauth.sasl.enabled.mechanisms=OAUTHBEARER",
		"listener.name.oauth.oauthbearer.sasl.jaas.config=" + modules +
			`oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";`,
		fmt.Sprint("listener.name.oauth.oauthbearer.connections.max.reauth.ms=", SessionLifetime.Milliseconds()),
	})
	return s
}

// Token returns an unsigned JSON Web Token, which a Secured broker accepts for OAUTHBEARER.
func Token(user string, lifetime time.Duration) string {
	now, encode := time.Now(), base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"sub":%q,"iat":%d,"exp":%d}`, user, now.Unix()-1, now.Add(lifetime).Unix()+1)
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(claims) + "."
}

// writeCertificates returns the files of a new authority, and of a key and certificate for 127.0.0.1.
func writeCertificates(t testing.TB) (ca, keystore string) {
	t.Helper()
	from, until := time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	authority, err := secure.NewAuthority("cloud", from, until)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := authority.Issue(secure.Request{Name: "kafka", Hosts: []string{"127.0.0.1"}, Node: true, From: from, Until: until})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	ca, keystore = filepath.Join(dir, "ca.crt"), filepath.Join(dir, "keystore.pem")
	for file, text := range map[string][]byte{ca: authority.Cert, keystore: slices.Concat(pair.Key, pair.Cert)} {
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return ca, keystore
}
