package pairer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"edged/internal/access/pairing"
	"edged/internal/progress"
	"edged/node/board"
	"edged/record"
	"edged/transport"
	"edged/transport/secure"
)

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
