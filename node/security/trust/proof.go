package trust

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"edged/internal/rights"
	"edged/record"
)

// In a cluster with users, nodes must authenticate to each other, by the cluster secret if they have no certificates.
// A connection then begins with this challenge-response, whatever protocol follows.
//
//	dialer      EDGN, which secret [8], nonce [16]
//	acceptor    nonce [16], proof [32], or it closes the connection
//	dialer      proof [32], then the protocol
//
// A proof is the HMAC-SHA-256 of the sender's role and both nonces, under a key derived from the secret.
const proofMagic = "EDGN"

const (
	secretNameSize = 8
	nonceSize      = 16
	// proofTimeout is the timeout of the challenge-response.
	proofTimeout = 5 * time.Second
)

var errSecret = errors.New("the other node does not know the secret in cluster-secret-file")

// provenConn is a connection whose peer has proved that it knows a cluster secret.
type provenConn struct {
	net.Conn
	secret string // its name
}

// Underlying implements givenup.Wrapper.
func (p *provenConn) Underlying() net.Conn { return p.Conn }

func newProven(nc net.Conn, key []byte) *provenConn { return &provenConn{nc, string(secretName(key))} }

// Policy returns the access policy. A starting node in a cluster that may have users does not know them at once.
func (tr *Trust) Policy() *rights.Policy {
	p := tr.View.Picture()
	if p.ClusterID().IsZero() && record.SetOf(tr.Identity.Get().Features).Has(record.Users) {
		return &rights.Policy{Unknown: true}
	}
	return p.Policy()
}

// Closed reports whether the cluster has users.
func (tr *Trust) Closed() bool { return tr.Policy().Closed() }

// proofKeys returns the HMAC keys derived from the cluster secrets, the primary one first.
func (tr *Trust) proofKeys() (out [][]byte) {
	secrets, err := tr.Settings().ClusterSecrets()
	if err != nil {
		return nil
	}
	for _, s := range tr.GossipKeys(secrets) {
		mac := hmac.New(sha256.New, s)
		_, _ = io.WriteString(mac, "the nodes of an edged cluster")
		out = append(out, mac.Sum(nil))
	}
	return out
}

// secretNames returns the names of the cluster secrets in force.
func (tr *Trust) secretNames() (names []string) {
	for _, key := range tr.proofKeys() {
		names = append(names, string(secretName(key)))
	}
	return names
}

func secretName(key []byte) []byte {
	sum := sha256.Sum256(key)
	return sum[:secretNameSize]
}

func proof(key []byte, by string, nonces ...[]byte) []byte {
	mac := hmac.New(sha256.New, key)
	_, _ = io.WriteString(mac, by)
	for _, nonce := range nonces {
		_, _ = mac.Write(nonce)
	}
	return mac.Sum(nil)
}

func newNonce() []byte {
	nonce := make([]byte, nonceSize)
	_, _ = rand.Read(nonce) // it never fails
	return nonce
}

// prove runs the dialer's side of the challenge-response.
func (tr *Trust) prove(ctx context.Context, nc net.Conn, key []byte) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Unix(1, 0)) })
	_ = nc.SetDeadline(time.Now().Add(proofTimeout))
	mine, theirs := newNonce(), make([]byte, nonceSize+sha256.Size)
	_, err := nc.Write(slices.Concat([]byte(proofMagic), secretName(key), mine))
	if err == nil {
		_, err = io.ReadFull(nc, theirs)
	}
	if err == nil && !hmac.Equal(theirs[nonceSize:], proof(key, "acceptor", mine, theirs[:nonceSize])) {
		err = errors.New("wrong proof")
	}
	if err == nil {
		_, err = nc.Write(proof(key, "dialer", mine, theirs[:nonceSize]))
	}
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		_ = nc.Close()
		return nil, fmt.Errorf("%w: %w", errSecret, err)
	}
	return newProven(nc, key), nc.SetDeadline(time.Time{})
}

// acceptProof runs the acceptor's side of the challenge-response. The magic has not been read yet.
func (tr *Trust) acceptProof(nc net.Conn) (net.Conn, error) {
	if tr.needsCertificates() { // or the proof would be a way around tls-require
		return nil, errNoCertificate
	}
	_ = nc.SetDeadline(time.Now().Add(proofTimeout))
	head := make([]byte, len(proofMagic)+secretNameSize+nonceSize)
	if _, err := io.ReadFull(nc, head); err != nil {
		return nil, err
	}
	name, theirs := head[len(proofMagic):len(proofMagic)+secretNameSize], head[len(proofMagic)+secretNameSize:]
	keys := tr.proofKeys()
	i := slices.IndexFunc(keys, func(key []byte) bool { return hmac.Equal(secretName(key), name) })
	if i < 0 {
		return nil, errSecret
	}
	mine, got := newNonce(), make([]byte, sha256.Size)
	if _, err := nc.Write(append(mine, proof(keys[i], "acceptor", theirs, mine)...)); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(nc, got); err != nil {
		return nil, err
	}
	if !hmac.Equal(got, proof(keys[i], "dialer", theirs, mine)) {
		return nil, errSecret
	}
	return newProven(nc, keys[i]), nc.SetDeadline(time.Time{})
}

// dialPlain connects to another node without TLS. It also authenticates before the first user, so that the connection
// outlasts that change. While this node knows no users, it dials again without a proof if the other node refuses one.
func (tr *Trust) dialPlain(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := tr.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	keys := tr.proofKeys()
	if len(keys) == 0 {
		return nc, nil
	}
	p, err := tr.prove(ctx, nc, keys[0])
	if err != nil && !tr.Closed() && ctx.Err() == nil {
		return tr.dial(ctx, addr)
	}
	return p, err
}

// Proofs lists how a node can authenticate to other nodes: by certificate, or by one of these secrets.
type Proofs struct {
	TLS     bool
	Secrets [][]byte // their names
	Closed  bool     // the node knows of users
}

// Proofs returns how this node can authenticate to other nodes.
func (tr *Trust) Proofs() (a Proofs) {
	a.Closed = tr.Closed()
	a.TLS = tr.keys.Load() != nil && !tr.nodesMayBePlain()
	for _, key := range tr.proofKeys() {
		a.Secrets = append(a.Secrets, secretName(key))
	}
	return a
}

// MayClose returns an error if the cluster cannot turn on authentication yet: its nodes could not authenticate to each
// other, and the cluster would split. closed is true if another node already knows of users.
func (tr *Trust) MayClose(ctx context.Context) (closed bool, err error) {
	mine := tr.Proofs()
	nodes := tr.View.Members(tr.View.Picture())
	errs := make([]error, len(nodes))
	var known atomic.Bool
	var wg sync.WaitGroup
	for i, node := range nodes {
		if node.ID == tr.View.Self() {
			continue
		}
		wg.Go(func() {
			theirs, err := callProofs.Send(ctx, tr.Peers, node.ID, struct{}{})
			if err != nil {
				errs[i] = fmt.Errorf("%s has to be connected: %w", tr.View.NodeText(node.ID), err)
				return
			}
			if theirs.Closed {
				known.Store(true)
			}
			shared := len(mine.Secrets) > 0 && slices.ContainsFunc(theirs.Secrets, func(s []byte) bool { return slices.Equal(s, mine.Secrets[0]) })
			if !shared && !(mine.TLS && theirs.TLS) {
				errs[i] = fmt.Errorf("%w: %s and %s could not prove to each other that they are nodes; give all nodes the same cluster-secret-file, or certificates",
					record.ErrRefused, tr.Settings().NodeName, node.Name)
			}
		})
	}
	wg.Wait()
	return known.Load(), errors.Join(errs...)
}
