package pairer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"edged/internal/access/pairing"
	"edged/internal/progress"
	"edged/node/board"
	"edged/node/config"
	"edged/record"
	"edged/transport"
	"edged/transport/secure"
)

// searchEvery is the least time between two broadcasts of a member that misses others.
const searchEvery = 3 * time.Second

// broadcasts returns where this node searches: at the default gossip port, and at its own.
func (s *Service) broadcasts() []netip.AddrPort {
	host, _, _ := net.SplitHostPort(s.Initial.GossipAddr) // Validate has checked it
	bound, err := netip.ParseAddr(host)
	if s.Simulated || err != nil && host != "" {
		return nil
	}
	return pairing.Broadcasts(bound, portIn(config.Default().GossipAddr), portIn(s.Gossip().Addr()))
}

func portIn(addr string) uint16 {
	_, text, _ := net.SplitHostPort(addr) // port 0 after an error, here and below
	port, _ := strconv.ParseUint(text, 10, 16)
	return uint16(port)
}

// AnswerSearch answers the broadcast of a device with a code, or of another member. mine is false for a packet of gossip.
func (s *Service) AnswerSearch(packet []byte, gossipPort uint16) (answer []byte, mine bool) {
	q, from, ok := pairing.ParseQuery(packet)
	switch {
	case !ok:
		return nil, false
	case from == 0:
		return q.Answer(s.codes.Keys(), portIn(s.NativeAddr())), true
	case from != s.View.Self() && (s.View.Picture().Node(from) != nil || s.LeftBehind(from)):
		// A former member must find the cluster to be stopped. A clone of the first node, with its secret, is silent.
		return q.Answer(s.secrets(), gossipPort), true
	}
	return nil, true
}

func (s *Service) secrets() [][]byte {
	file, _ := s.Settings().ClusterSecrets() // without them the node is only not found by broadcast
	return s.Trust.GossipKeys(file)
}

// KnownMembers returns the gossip addresses to try: the saved ones, and in a paired cluster those that a broadcast finds.
// Paired nodes know each other only by address, and all addresses may change while the power is off.
func (s *Service) KnownMembers(ctx context.Context) ([]string, error) {
	addrs, err := s.SavedMembers()
	if addrs == nil && !s.Initial.Paired("join") { // an explicit join may name other nodes than the one that paired this one
		result, _, _ := pairing.Read(s.Data) // New has read it
		addrs = result.Settings["join"]
	}
	nodes := len(s.View.Picture().NodesSorted())
	if nodes < 2 || len(s.View.Up()) >= nodes || time.Since(s.searched) < searchEvery {
		return addrs, err
	}
	if _, dir, _ := pairing.Read(s.Data); dir == "" {
		return addrs, err
	}
	s.searched = time.Now()
	if secrets := s.secrets(); len(secrets) > 0 {
		addrs = append(pairing.Search(ctx, secrets[0], s.View.Self(), s.broadcasts()), addrs...)
	}
	return addrs, err
}

// renewalTimeout bounds a request for a certificate.
const renewalTimeout = 5 * time.Second

// maxRenewalPause is the longest pause between two requests for a certificate.
const maxRenewalPause = time.Minute

// Run gets a new certificate when the one from pairing lacks an address of this node. Nodes and edgectl check no
// addresses, but the clients of Kafka and MQTT do.
func (s *Service) Run(ctx context.Context) {
	loop := s.Progress.Loop(progress.Metadata, "the certificate for this node's new address",
		"start the node that was paired first, or make a certificate with edgectl cert and set tls-cert")
	defer loop.Progress()
	for pause := time.Second; ; {
		var retry <-chan time.Time
		if err := s.renewCertificate(ctx); err != nil {
			loop.Blocked(err)
			retry, pause = time.After(pause), min(pause*3/2, maxRenewalPause)
		} else {
			loop.Progress()
			pause = time.Second
		}
		select {
		case <-retry:
		case <-s.moved:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Service) renewCertificate(ctx context.Context) error {
	cfg, keys, hosts := *s.Settings(), s.Trust.Keys(), s.certificateHosts()
	if !cfg.Paired("tls-cert") || keys == nil || keys.Own() == nil || s.Place().Provisional ||
		!slices.ContainsFunc(hosts, func(h string) bool { return keys.Own().VerifyHostname(h) != nil }) {
		return nil
	}
	cert, err := s.issue(keys.Own().Subject.CommonName, hosts)
	for _, node := range s.View.Picture().NodesSorted() {
		if err != nil && node.ID != s.View.Self() && s.View.Up()[node.ID] {
			cert, err = s.askCertificate(ctx, node.NativeAddr, hosts)
		}
	}
	if err != nil {
		return errors.New("no node with ca.key answers")
	}
	if _, err := tls.X509KeyPair(cert, cert); err != nil {
		return fmt.Errorf("the new certificate: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := pairing.In(s.Data, pairing.Dir).Replace(pairing.CertFile, cert); err != nil {
		return err
	}
	if keys, err = s.Trust.LoadKeys(*s.Settings()); err != nil {
		return err
	}
	s.Trust.UseKeys(keys)
	s.Events.Info(board.EventConfig, "this node has a new certificate, for "+s.Place().Host)
	return nil
}

// issue signs a certificate, if this node keeps the cluster's authority.
func (s *Service) issue(name string, hosts []string) ([]byte, error) {
	authority, err := s.authority(nil)
	if err != nil || authority == nil {
		return nil, errors.Join(err, errors.New("this node signs no certificates"))
	}
	return pairing.Issue(*authority, name, hosts)
}

func (s *Service) askCertificate(ctx context.Context, addr string, hosts []string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
	defer cancel()
	nc, err := s.Trust.DialNode(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	if _, ok := nc.(*secure.Conn); !ok {
		return nil, errors.Join(secure.ErrPlain, nc.Close())
	}
	return pairing.Renew(nc, hosts)
}

// ServeRenewal gives a node a certificate for other hosts. The name stays that of the certificate which it has shown.
func (s *Service) ServeRenewal(nc net.Conn) {
	err := pairing.ServeRenewal(nc, func(hosts []string) ([]byte, error) {
		if c, ok := nc.(*transport.Conn); ok && s.Trust.IsProven(nc) {
			if t, ok := c.Conn.(*secure.Conn); ok {
				return s.issue(t.Name(), hosts)
			}
		}
		return nil, fmt.Errorf("only a node with a certificate gets another: %w", record.ErrRefused)
	})
	if err != nil {
		s.Log.Debug("a request for a certificate failed", "from", nc.RemoteAddr(), "err", err)
	}
}
