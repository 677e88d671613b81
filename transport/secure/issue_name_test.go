package secure

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"
)

// OpenSSL refuses a certificate whose subject is its issuer, in any letter case, as self-signed.
func TestIssue_aNodeNamedLikeItsAuthorityHasAnotherSubject(t *testing.T) {
	from, until := time.Now(), time.Now().Add(time.Hour)
	authority, err := NewAuthority("edged", from, until)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"edged", "Edged"} {
		p, err := authority.Issue(Request{Name: name, Node: true, From: from, Until: until})
		if err != nil {
			t.Fatal(err)
		}
		c, err := tls.X509KeyPair(p.Cert, p.Key)
		if err != nil {
			t.Fatal(err)
		}
		if c.Leaf.Subject.CommonName != name || strings.EqualFold(c.Leaf.Subject.String(), c.Leaf.Issuer.String()) {
			t.Errorf("%s has the subject %s and the issuer %s", name, c.Leaf.Subject, c.Leaf.Issuer)
		}
	}
}
