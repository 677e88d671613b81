//go:build linux

package site

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"sync"
	"testing"
)

// uplink is the internet link of a shop.
type uplink struct {
	ln net.Listener

	mu    sync.Mutex
	isCut bool
	conns []net.Conn
}

// newUplink listens on the hub's host, which the hub's certificate names.
func newUplink(t *testing.T, host, to string) *uplink {
	ln, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	u := &uplink{ln: ln}
	var running sync.WaitGroup
	running.Go(func() {
		for near, err := ln.Accept(); err == nil; near, err = ln.Accept() {
			running.Go(func() { u.carry(near, to) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close() // Accept reports the end.
		u.setCut(true)
		running.Wait()
	})
	return u
}

func (u *uplink) addr() string { return u.ln.Addr().String() }

func (u *uplink) carry(near net.Conn, to string) {
	defer func() { _ = near.Close() }()
	far, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer func() { _ = far.Close() }()
	u.mu.Lock()
	u.conns = append(u.conns, near, far)
	isCut := u.isCut
	u.mu.Unlock()
	if !isCut {
		relay(near, far)
	}
}

func (u *uplink) setCut(isCut bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.isCut = isCut
	for _, conn := range u.conns {
		_ = conn.Close() // It may be closed already.
	}
	u.conns = nil
}

// relay copies in both directions until either connection ends.
func relay(a, b net.Conn) {
	var both sync.WaitGroup
	for _, way := range [][2]net.Conn{{a, b}, {b, a}} {
		both.Go(func() {
			_, _ = io.Copy(way[0], way[1]) // Any error is the end of the link.
			_ = way[0].Close()
		})
	}
	both.Wait()
}

// dialTLS connects to a listener whose certificate an authority has signed.
func dialTLS(t *testing.T, addr string, authority []byte) net.Conn {
	t.Helper()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	conn, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12})
	if err != nil {
		t.Fatal(err)
	}
	return conn
}
