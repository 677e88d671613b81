package node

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

	"edged/internal/pairing"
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
func (n *Node) broadcasts() []netip.AddrPort {
	host, _, _ := net.SplitHostPort(n.cfg.GossipAddr) // Validate has checked it
	bound, err := netip.ParseAddr(host)
	if err != nil && host != "" {
		return nil
	}
	return pairing.Broadcasts(bound, portIn(config.Default().GossipAddr), portIn(n.gossip.Addr()))
}

func portIn(addr string) uint16 {
	_, text, _ := net.SplitHostPort(addr) // port 0 after an error, here and below
	port, _ := strconv.ParseUint(text, 10, 16)
	return uint16(port)
}

// answerSearch answers the broadcast of a device with a code, or of another member. mine is false for a packet of gossip.
func (n *Node) answerSearch(packet []byte, gossipPort uint16) (answer []byte, mine bool) {
	q, from, ok := pairing.ParseQuery(packet)
	switch {
	case !ok:
		return nil, false
	case from == 0:
		return q.Answer(n.pairing.codes.Keys(), portOf(n.ports.native.Addr())), true
	case from != n.view.Self() && (n.view.Picture().Node(from) != nil || n.split.LeftBehind(from)):
		// A former member must find the cluster to be stopped. A clone of the first node, with its secret, is silent.
		return q.Answer(n.secrets(), gossipPort), true
	}
	return nil, true
}

func (n *Node) secrets() [][]byte {
	file, _ := n.live.Load().ClusterSecrets() // without them the node is only not found by broadcast
	return n.ports.trust.GossipKeys(file)
}

// knownMembers returns the gossip addresses to try: the saved ones, and in a paired cluster those that a broadcast finds.
// Paired nodes know each other only by address, and all addresses may change while the power is off.
func (n *Node) knownMembers() ([]string, error) {
	addrs, err := n.savedMembers()
	if n.stateDir() == "" {
		return addrs, err
	}
	if addrs == nil && !n.cfg.Paired("join") { // an explicit join may name other nodes than the one that paired this one
		result, _, _ := pairing.Read(n.cfg.DataDir) // New has read it
		addrs = result.Settings["join"]
	}
	nodes := len(n.view.Picture().NodesSorted())
	if nodes < 2 || len(n.view.Up()) >= nodes || time.Since(n.pairing.searched) < searchEvery {
		return addrs, err
	}
	if _, dir, _ := pairing.Read(n.cfg.DataDir); dir == "" {
		return addrs, err
	}
	n.pairing.searched = time.Now()
	if secrets := n.secrets(); len(secrets) > 0 {
		addrs = append(pairing.Search(n.ctx, secrets[0], n.view.Self(), n.broadcasts()), addrs...)
	}
	return addrs, err
}

// maxRenewalPause is the longest pause between two requests for a certificate.
const maxRenewalPause = time.Minute

// runRenewal gets a new certificate when the one from pairing lacks an address of this node. Nodes and edgectl check no
// addresses, but the clients of Kafka and MQTT do.
func (n *Node) runRenewal() {
	loop := n.progress.Loop(progress.Metadata, "the certificate for this node's new address",
		"start the node that was paired first, or make a certificate with edgectl cert and set tls-cert")
	defer loop.Progress()
	for pause := time.Second; ; {
		var retry <-chan time.Time
		if err := n.renewCertificate(); err != nil {
			loop.Blocked(err)
			retry, pause = time.After(pause), min(pause*3/2, maxRenewalPause)
		} else {
			loop.Progress()
			pause = time.Second
		}
		select {
		case <-retry:
		case <-n.pairing.moved:
		case <-n.ctx.Done():
			return
		}
	}
}

func (n *Node) renewCertificate() error {
	cfg, keys, hosts := n.Config(), n.ports.trust.Keys(), n.certificateHosts()
	if !cfg.Paired("tls-cert") || keys == nil || keys.Own() == nil || n.advertised.Load().Provisional ||
		!slices.ContainsFunc(hosts, func(h string) bool { return keys.Own().VerifyHostname(h) != nil }) {
		return nil
	}
	cert, err := n.issue(keys.Own().Subject.CommonName, hosts)
	for _, node := range n.view.Picture().NodesSorted() {
		if err != nil && node.ID != n.view.Self() && n.view.Up()[node.ID] {
			cert, err = n.askCertificate(node.NativeAddr, hosts)
		}
	}
	if err != nil {
		return errors.New("no node with ca.key answers")
	}
	if _, err := tls.X509KeyPair(cert, cert); err != nil {
		return fmt.Errorf("the new certificate: %w", err)
	}
	n.pairing.mu.Lock()
	defer n.pairing.mu.Unlock()
	if err := board.ReplaceFile(cfg.TLSCert, cert); err != nil { // after a power cut the old one is renewed again
		return err
	}
	if keys, err = n.ports.trust.LoadKeys(n.Config()); err != nil {
		return err
	}
	n.ports.trust.UseKeys(keys)
	n.infoEvent(board.EventConfig, "this node has a new certificate, for "+n.advertised.Load().Host)
	return nil
}

// issue signs a certificate, if this node keeps the cluster's authority.
func (n *Node) issue(name string, hosts []string) ([]byte, error) {
	authority, err := n.authority(nil)
	if err != nil || authority == nil {
		return nil, errors.Join(err, errors.New("this node signs no certificates"))
	}
	return pairing.Issue(*authority, name, hosts)
}

func (n *Node) askCertificate(addr string, hosts []string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(n.ctx, localTimeout)
	defer cancel()
	nc, err := n.ports.trust.DialNode(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	if _, ok := nc.(*secure.Conn); !ok {
		return nil, errors.Join(secure.ErrPlain, nc.Close())
	}
	return pairing.Renew(nc, hosts)
}

// serveRenewal gives a node a certificate for other hosts. The name stays that of the certificate which it has shown.
func (n *Node) serveRenewal(nc net.Conn) {
	err := pairing.ServeRenewal(nc, func(hosts []string) ([]byte, error) {
		if c, ok := nc.(*transport.Conn); ok && n.ports.trust.IsProven(nc) {
			if t, ok := c.Conn.(*secure.Conn); ok {
				return n.issue(t.Name(), hosts)
			}
		}
		return nil, fmt.Errorf("only a node with a certificate gets another: %w", record.ErrRefused)
	})
	if err != nil {
		n.log.Debug("a request for a certificate failed", "from", nc.RemoteAddr(), "err", err)
	}
}
