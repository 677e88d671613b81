//go:build linux

package wiring

import (
	"bufio"
	"bytes"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"edged/test/kit/testrun"
	"edged/transport/wire"
)

const (
	// victimBytes is what the client writes and reads that must go on: more than the eighth that a hog leaves.
	victimBytes = 600_000
	// victimTimeout is shorter than the timeouts after which the node ends stalled clients anyway.
	victimTimeout = 8 * time.Second
	// hogBytes is the size of a hog's requests, and hogs the number of its connections where it is after memory.
	hogBytes = 1_000_000
	hogs     = 12
)

// siege is a node with connections that try to stop it. They come from the address of the client that must go on.
type siege struct {
	*testing.T
	dialect
	node    *testNode
	open    []net.Conn
	senders sync.WaitGroup
}

// stages are the ways in which a client stalls, or takes all it can.
var stages = []struct {
	name   string
	long   bool
	attack func(s *siege)
}{
	{"with all connections", false, (*siege).takeAll}, // first: a connection that sleeps outlasts its stage
	{"before its first byte", false, func(s *siege) { s.flood("") }},
	{"in the TLS handshake", false, func(s *siege) { s.flood("\x16\x03\x01\x02\x00\x01") }},
	{"in the first request", false, func(s *siege) { s.flood(s.opening) }},
	{"at the start of a large request", false, func(s *siege) {
		s.each("hog", func(l *link) []byte { return s.write(l, hogBytes)[:20_000] })
	}},
	{"at the end of a large request", false, func(s *siege) {
		s.each("hog", func(l *link) []byte { return s.write(l, hogBytes)[:hogBytes-1] })
	}},
	{"not reading its answers", false, func(s *siege) {
		s.each("hog", func(l *link) []byte { return bytes.Repeat(s.read(l), 40) })
	}},
	{"sleeping on its write quota", false, func(s *siege) {
		s.each("slow", func(l *link) []byte { return bytes.Repeat(s.write(l, hogBytes), 3) })
	}},
	{"sleeping on its read quota", true, func(s *siege) {
		s.each("slow", func(l *link) []byte { return bytes.Repeat(s.read(l), 5) })
	}},
	{"waiting for a password check", true, func(s *siege) {
		for range 2 * s.limit(s.node) {
			l := s.dial("outdated")
			s.senders.Go(func() { _ = s.signIn(l) }) // it fails, or makes room
		}
	}},
}

// In every protocol a client goes on beside one that stalls at any stage, or takes all it can.
func TestShares_oneClientCannotStopTheOthers(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it takes seconds")
	t.Parallel()
	for name, d := range dialects {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T) {
				n := startSharedNode(t)
				(&siege{T: t, dialect: d, node: n}).goOn() // it also stores what hogs read
				for _, stage := range stages {
					if stage.long && testrun.In(testrun.Quick|testrun.Slowed) {
						continue
					}
					t.Log("stage:", stage.name)
					s := &siege{T: t, dialect: d, node: n}
					stage.attack(s)
					pause(t, 300*time.Millisecond) // the node takes all that it will
					s.goOn()
					s.lift()
				}
				began := time.Now()
				if n.stop(); time.Since(began) > 2*victimTimeout { // a quota sleeps for up to 30 s
					t.Errorf("the node waits %v for clients before it stops", time.Since(began))
				}
			})
		})
	}
}

// startSharedNode starts a small node with the users ann, hog and slow. slow has a quota.
func startSharedNode(t *testing.T) *testNode {
	files, _ := fleetKeys(t)
	n := startClusterWith(t, 1, func(c *Config, _ *Options) {
		c.MemoryLimit, c.TLSCert, c.TLSKey, c.TLSCA = "64MiB", files.Cert, files.Key, files.CA
	})[0]
	for _, name := range []string{"ann", "hog", "slow"} {
		if err := n.Broker().PutUser(within(t), wire.PutUserRequest{Name: name, New: true, Admin: wire.AdminYes, Keys: userKeys(t, "secret")}); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.Broker().PutQuota(within(t), wire.PutQuotaRequest{Quota: wire.Quota{User: "slow", Write: 20_000, Read: 20_000}}); err != nil {
		t.Fatal(err)
	}
	await(t, "a leader", func() bool { return n.leadsFirst("t") })
	return n
}

func (s *siege) dial(user string) *link {
	s.Helper()
	synctest.Wait() // the node empties its backlog
	nc, err := dialAt(s.addr(s.node))
	if err == nil {
		err = nc.SetDeadline(time.Now().Add(time.Minute))
	}
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = nc.Close() })
	s.open = append(s.open, nc)
	return &link{Conn: nc, in: bufio.NewReader(nc), user: user, password: "secret"}
}

// lift closes all connections.
func (s *siege) lift() {
	for _, nc := range s.open {
		_ = nc.Close() // the node may have closed it
	}
	s.senders.Wait()
}

// flood opens more connections than the port has room for. Each sends a text, and nothing more.
func (s *siege) flood(text string) {
	for range s.limit(s.node) + 2*s.node.memory.Conns + 16 {
		_, _ = s.dial("").Write([]byte(text)) // it may have made room already
	}
}

// each signs in some connections of a user, which then send what the node takes of a text, and read nothing.
func (s *siege) each(user string, text func(*link) []byte) {
	links := make([]*link, hogs)
	for i := range links {
		links[i] = s.dial(user)
		if err := s.signIn(links[i]); err != nil {
			s.Fatal(err)
		}
	}
	for _, l := range links {
		s.senders.Go(func() { _, _ = l.Write(text(l)) }) // it ends with the connection
	}
}

// takeAll signs in one user from one address until the node refuses. That is a fleet, so it gets the documented number.
func (s *siege) takeAll() {
	hold, limit := s.signIn, s.limit(s.node)
	if s.addr(s.node) == s.node.Addrs().HTTP {
		hold = httpHold
	}
	const named = `connections are at their limit of`
	for taken := 0; ; {
		err := hold(s.dial("hog"))
		switch {
		case err == nil && taken < limit:
			taken++
		case err == nil || !strings.Contains(err.Error(), named) || !strings.Contains(err.Error(), `user "hog" at 127.0.0.1`):
			s.Fatalf("connection %d of %d: %v", taken+1, limit, err)
		case taken == limit:
			s.awaitProblem(named)
			return
		case len(s.open) > 2*limit:
			s.Fatalf("only %d of %d connections: %v", taken, limit, err)
		default:
			pause(s.T, 100*time.Millisecond) // the connection before is ending
		}
	}
}

// awaitProblem waits until the node names a limit and the hog in its problems, of which the status sentence is made.
func (s *siege) awaitProblem(text string) {
	await(s, "a problem that names the hog", func() bool {
		d, err := s.node.Broker().DescribeNode(s.Context(), s.node.ident.Get().Node)
		return err == nil && slices.ContainsFunc(d.Problems, func(p string) bool {
			return strings.Contains(p, text) && strings.Contains(p, `"hog"`)
		})
	})
}

// goOn fails the test unless a new client signs in, writes and reads at its first attempt, and another node gets in.
func (s *siege) goOn() {
	s.Helper()
	l, began := s.dial("ann"), time.Now()
	err := l.SetDeadline(began.Add(victimTimeout))
	if err == nil {
		err = s.use(l, victimBytes)
	}
	if _ = l.Close(); err != nil {
		s.Errorf("after %v: %v", time.Since(began), err)
	}
	nc, err := dialAt(s.node.Addrs().Native)
	if err == nil { // The node's own certificate stands in for that of another node.
		nc, err = s.node.ports.trust.Keys().DialNode(within(s.T), nc)
	}
	if err == nil {
		err = nativeAsk(&link{Conn: nc, in: bufio.NewReader(nc)}, portProtocols["native"].hello, &wire.HelloInfo{})
		_ = nc.Close()
	}
	if err != nil {
		s.Errorf("a node does not get in: %v", err)
	}
}
