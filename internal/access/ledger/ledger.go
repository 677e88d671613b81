// Package ledger is what the metadata knows of certificates: the cluster's authorities, and the certificates in use. It
// holds no secret, and it is pure.
//
// Devices trust only the authority that they were given, so the cluster cannot drop an authority whose key was stolen.
// It retires it instead. A certificate of an exposed authority is then valid only if it is known, or if the newest
// authority has countersigned it.
//
// Invariants:
//
//  1. After an authority is exposed, only an admin makes another of its certificates known. Apply drops what a node saw
//     before it learned of the replacement.
//  2. A node is known by its public key, which a renewal keeps. So a node that was away stays a member.
//  3. A published Ledger is never written again.
package ledger

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"slices"

	"edged/record"
)

// Bounds of a Ledger.
const (
	MaxAuthorities    = 32
	MaxAuthorityBytes = 4 << 10
	MaxNameBytes      = 64
	MaxBytes          = 1 << 20 // of Known
	MaxKnown          = MaxBytes / entryBytes

	entryBytes   = 56                 // of an encoded Certificate without Name and Absent, rounded up
	maxSeenBytes = MaxBytes - 100<<10 // the rest is reserved for nodes and admins
)

// Package metadata can gain no exported name. It sets these during its initialization.
var (
	// Of returns the Ledger of a *metadata.Picture, never nil.
	Of func(picture any) *Ledger
	// Command returns a Change as a metadata.Command.
	Command func(Change) any
)

// Sum is the SHA-256 of a client's certificate, or of a node's public key.
type Sum = [sha256.Size]byte

// Certificate is a certificate that the cluster knows.
type Certificate struct {
	Sum     Sum
	Name    string
	Node    record.NodeID   // whose key it is; 0 for a client
	Card    record.NodeID   // the node whose pairing directory has held its private key, or 0
	Allowed bool            // an admin has allowed it since the last revocation of Name
	Absent  []record.NodeID // nodes that have been away since it was first seen; their thief may have made it
}

func (c Certificate) size() int { return entryBytes + len(c.Name) + 5*len(c.Absent) }

// Authority is one of the cluster's certificate authorities.
type Authority struct {
	Cert    []byte        // DER
	Exposed bool          // it is retired, and its key was on the nodes' cards
	Stolen  record.NodeID // the node whose theft retired it, or 0
}

// Ledger is the state. The zero value is empty.
type Ledger struct {
	Generation  uint32        // counts the replacements
	Authorities []Authority   // the oldest first; all but the last are retired; empty before the first replacement
	Serving     uint32        // index of the oldest authority that still signs the certificates of nodes
	Known       []Certificate // sorted by Sum
}

// Change is one command. It has no effect unless Generation is that of the Ledger, so it is safe to repeat.
type Change struct {
	Generation uint32
	Add        []Certificate
	Back       record.NodeID // this node is no longer absent
	Retire     Authority     // with Next: the present authority
	Next       []byte        // the certificate of a new authority, in DER
	Finish     bool          // only the newest authority signs the certificates of nodes from now on
}

func (l *Ledger) index(sum Sum) (int, bool) {
	return slices.BinarySearchFunc(l.Known, sum, func(c Certificate, s Sum) int { return bytes.Compare(c.Sum[:], s[:]) })
}

// Find returns a known certificate.
func (l *Ledger) Find(sum Sum) (Certificate, bool) {
	if i, ok := l.index(sum); ok {
		return l.Known[i], true
	}
	return Certificate{}, false
}

func (l *Ledger) size() (n int) {
	for _, c := range l.Known {
		n += c.size()
	}
	return n
}

// Full reports whether the certificates that clients show are no longer recorded.
func (l *Ledger) Full() bool { return l.size() >= maxSeenBytes }

// Apply returns the Ledger after a change. member reports whether a node is registered.
func (l *Ledger) Apply(c Change, member func(record.NodeID) bool) (*Ledger, error) {
	if c.Generation != l.Generation {
		return l, nil
	}
	next := *l
	next.Known = slices.Clone(l.Known)
	if err := next.add(c.Add, member); err != nil {
		return nil, err
	}
	for i, k := range next.Known {
		if at := slices.Index(k.Absent, c.Back); at >= 0 {
			next.Known[i].Absent = slices.Concat(k.Absent[:at], k.Absent[at+1:])
		}
	}
	if len(c.Next) > 0 {
		if err := next.replace(c, member); err != nil {
			return nil, err
		}
	}
	if c.Finish {
		next.Serving = uint32(max(len(next.Authorities)-1, 0))
	}
	return &next, nil
}

func (l *Ledger) add(all []Certificate, member func(record.NodeID) bool) error {
	size := l.size()
	for _, c := range all {
		switch i, known := l.index(c.Sum); {
		case known:
			l.Known[i].merge(c, member)
		case size >= maxSeenBytes && c.Node == 0 && !c.Allowed:
		case size+c.size() > MaxBytes:
			return fmt.Errorf("the cluster knows %d certificates, the most that it can: %w", len(l.Known), record.ErrLimit)
		default:
			l.Known, size = slices.Insert(l.Known, i, c), size+c.size()
		}
	}
	return nil
}

func (c *Certificate) merge(again Certificate, member func(record.NodeID) bool) {
	c.Absent = slices.DeleteFunc(slices.Clone(c.Absent), func(n record.NodeID) bool { return !slices.Contains(again.Absent, n) })
	c.Allowed = c.Allowed || again.Allowed
	if c.Name == "" {
		c.Name = again.Name
	}
	if c.Card == 0 {
		c.Card = again.Card
	}
	if again.Node != 0 && !member(c.Node) { // a restored node has the key of a former one
		c.Node = again.Node
	}
}

// replace retires the present authority, and forgets the certificates that a thief may have.
func (l *Ledger) replace(c Change, member func(record.NodeID) bool) error {
	var older []Authority
	if last := len(l.Authorities) - 1; last >= 0 && bytes.Equal(l.Authorities[last].Cert, c.Retire.Cert) {
		older = l.Authorities[:last]
	} else { // the first replacement, or the first since a restored cluster was paired again
		l.Serving = 0
	}
	if len(older)+2 > MaxAuthorities {
		return fmt.Errorf("the cluster has had %d authorities, the most that it remembers: %w", MaxAuthorities, record.ErrLimit)
	}
	l.Authorities = slices.Concat(older, []Authority{c.Retire, {Cert: c.Next}})
	l.Generation++
	if !c.Retire.Exposed {
		return nil
	}
	suspect := func(k Certificate) bool { return slices.Contains(k.Absent, c.Retire.Stolen) }
	hasOlderKey := map[record.NodeID]bool{}
	for _, k := range l.Known {
		hasOlderKey[k.Node] = hasOlderKey[k.Node] || !suspect(k)
	}
	l.Known = slices.DeleteFunc(l.Known, func(k Certificate) bool {
		if k.Node == 0 {
			return suspect(k)
		}
		return k.Node == c.Retire.Stolen || !member(k.Node) || suspect(k) && hasOlderKey[k.Node]
	})
	return nil
}

// Revoke returns the Ledger in which no certificate of a name is allowed.
func (l *Ledger) Revoke(name string) *Ledger {
	next := *l
	next.Known = slices.Clone(l.Known)
	for i, k := range next.Known {
		next.Known[i].Allowed = k.Allowed && k.Name != name
	}
	return &next
}

// Allows reports whether a certificate is exempt from the revocation of its name.
func (l *Ledger) Allows(c *x509.Certificate) bool {
	k, _ := l.Find(sha256.Sum256(c.Raw))
	return k.Allowed && k.Name == c.Subject.CommonName
}

// Retired reports whether an authority was replaced.
func (l *Ledger) Retired(ca *x509.Certificate) bool {
	i := slices.IndexFunc(l.Authorities, func(a Authority) bool { return bytes.Equal(a.Cert, ca.Raw) })
	return i >= 0 && i < len(l.Authorities)-1
}

// Refuses reports whether the thief of a retired authority may have made a certificate.
func (l *Ledger) Refuses(c *x509.Certificate) bool {
	if len(l.Authorities) == 0 {
		return false
	}
	if _, known := l.Find(sha256.Sum256(c.Raw)); known && !IsNodes(c) {
		return false
	}
	if k, _ := l.Find(sha256.Sum256(c.RawSubjectPublicKeyInfo)); k.Node != 0 {
		return false
	}
	return slices.ContainsFunc(l.Authorities, func(a Authority) bool { return a.Exposed && a.signed(c) }) &&
		!l.Authorities[len(l.Authorities)-1].countersigned(c)
}
