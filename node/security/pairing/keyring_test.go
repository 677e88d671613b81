package pairing

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"testing"
	"time"

	"edged/node/metadata/certledger"
	"edged/record"
	"edged/transport/secure"
)

// card is a node's files and its copy of the ledger. Methods return a changed copy.
type card struct {
	t     *testing.T
	l     *certledger.Ledger
	files secure.Pair
	now   time.Time
}

func newCard(t *testing.T) card {
	files, err := NewAuthority()
	must(t, err)
	return card{t: t, l: &certledger.Ledger{}, files: files}
}

func (c card) ring() *Keyring {
	k, err := OpenKeyring(c.l, c.files, c.now)
	must(c.t, err)
	return k
}

func (c card) apply(change certledger.Change) card {
	var err error
	c.l, err = c.l.Apply(change, func(id record.NodeID) bool { return id > 0 && id < 9 })
	must(c.t, err)
	c.files = c.ring().Files()
	return c
}

func (c card) see(cert *x509.Certificate, node record.NodeID, absent ...record.NodeID) card {
	k := certledger.Entry(cert, node)
	k.Absent = absent
	return c.apply(certledger.Change{Generation: c.l.Generation, Add: []certledger.Certificate{k}})
}

func (c card) replace(stolen record.NodeID) card {
	next, err := NextAuthority(c.l)
	must(c.t, err)
	c.files.Key = slices.Concat(c.files.Key, next.Key)
	c.files = c.ring().Files()
	c.client() // after a power cut here, edgectl cert still works
	return c.apply(certledger.Change{Generation: c.l.Generation, Next: Certificates(next.Cert)[0].Raw,
		Retire: certledger.Authority{Cert: c.ring().Newest().Raw, Exposed: true, Stolen: stolen}})
}

func (c card) node() *x509.Certificate {
	text, err := c.ring().Issue(Subject{Name: "pi"})
	must(c.t, err)
	pair, err := tls.X509KeyPair(text, text)
	must(c.t, err)
	return pair.Leaf
}

func (c card) client() *x509.Certificate {
	p, err := c.files.Issue(secure.Request{Name: "plc", From: time.Now(), Until: validUntil})
	must(c.t, err)
	return Certificates(p.Cert)[0]
}

func TestLedger_afterTwoThefts(t *testing.T) {
	first := newCard(t)
	stolen, away, posing, removed := first.node(), first.node(), first.node(), first.node()
	device, duringReboot, early, late := first.client(), first.client(), first.client(), first.client()
	second := first.see(stolen, 1).see(away, 3).see(removed, 9).see(device, 0).see(duringReboot, 0, 1).apply(certledger.Change{Back: 1}).
		see(early, 0, 1).see(posing, 3, 1).replace(1).apply(certledger.Change{Add: []certledger.Certificate{certledger.Entry(late, 0)}})
	successor := second.node()
	third := second.see(successor, 4).replace(2)
	renewed, err := first.ring().Sign(Subject{Name: "pi", Hosts: []string{"10.0.0.9"}}, away.PublicKey)
	must(t, err)
	for what, tc := range map[string]struct {
		cert                    *x509.Certificate
		afterFirst, afterSecond bool // refused
	}{
		"a device":                         {device, false, false},
		"first seen during a reboot":       {duringReboot, false, false},
		"renewed by a node that is away":   {Certificates(renewed)[0], false, false},
		"the successor":                    {successor, false, false},
		"a node paired after both":         {third.node(), false, false},
		"another authority of that name":   {newCard(t).client(), false, false},
		"the stolen node":                  {stolen, true, true},
		"a removed node":                   {removed, true, true},
		"the authority itself":             {first.ring().Newest(), true, true},
		"first seen after the theft":       {early, true, true},
		"a second key for a node":          {posing, true, true},
		"seen by a node that was behind":   {late, true, true},
		"a node made from the first card":  {first.node(), true, true},
		"a node made from the second card": {second.node(), false, true},
		"a client from the second card":    {second.client(), false, true},
	} {
		if a, b := second.l.Refuses(tc.cert), third.l.Refuses(tc.cert); a != tc.afterFirst || b != tc.afterSecond {
			t.Errorf("%s: refused after the first theft: %v, after the second: %v", what, a, b)
		}
	}
	must(t, third.node().CheckSignatureFrom(first.ring().Newest()))
	first.l = third.l
	if _, err := first.ring().Issue(Subject{Name: "pi"}); !errors.Is(err, ErrNoKey) {
		t.Errorf("without the newest key: %v", err)
	}
}

func TestKeyring_switchesAtTheFinishOrBeforeTheExpiry(t *testing.T) {
	c := newCard(t).replace(0)
	old, expiring := c.node(), c
	expiring.now = validUntil.Add(-switchBefore / 2)
	for _, after := range []card{expiring, c.apply(certledger.Change{Generation: 1, Finish: true})} {
		if c.ring().Outdated(old) || !after.ring().Outdated(old) {
			t.Error("the certificate is outdated too early, or never")
		}
		must(t, after.node().CheckSignatureFrom(c.ring().Newest()))
	}
}

func TestLedger_keepsRoomForNodes(t *testing.T) {
	many := make([]certledger.Certificate, certledger.MaxKnown)
	for i := range many {
		many[i].Sum = certledger.Sum{byte(i >> 8), byte(i)}
	}
	c := newCard(t).apply(certledger.Change{Add: many})
	if n := c.node(); !c.l.Full() || len(c.l.Known) == len(many) || c.see(n, 2).replace(1).l.Refuses(n) {
		t.Errorf("%d certificates are known", len(c.l.Known))
	}
}

func TestMissedChange_bringsAnOlderLedgerToTheSavedKeys(t *testing.T) {
	backup := newCard(t)
	trusted, removed := backup.ring().Newest(), backup.node()
	saved := backup.replace(0).replace(0)
	restored := card{t: t, l: backup.l, files: saved.files}
	for range saved.l.Generation {
		change, isMissed := MissedChange(restored.l, saved.files.Cert, saved.node())
		if !isMissed || change.Finish {
			t.Fatalf("in generation %d: %v, %+v", restored.l.Generation, isMissed, change)
		}
		restored = restored.apply(change)
	}
	if _, isMissed := MissedChange(restored.l, saved.files.Cert, nil); isMissed {
		t.Error("a replacement is repeated twice")
	}
	if err := restored.node().CheckSignatureFrom(trusted); err != nil || !restored.l.Refuses(removed) {
		t.Errorf("devices do not trust a new node, or the removed card is valid: %v", err)
	}
}

func TestMissedChange_finishesAReplacementThatTheOwnerHadFinished(t *testing.T) {
	backup := newCard(t).replace(0)
	saved := backup.apply(certledger.Change{Generation: backup.l.Generation, Finish: true})
	change, isMissed := MissedChange(backup.l, saved.files.Cert, saved.node())
	if !isMissed || backup.apply(change).node().CheckSignatureFrom(saved.ring().Newest()) != nil {
		t.Errorf("devices with the new authority do not trust a new node: %v, %+v", isMissed, change)
	}
}
