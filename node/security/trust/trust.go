// Package trust authenticates nodes to each other, and applies the TLS rules to the connections of clients.
//
// A node authenticates by its certificate (secure.go) or by proving that it knows the cluster secret (proof.go). The
// metadata can revoke certificates (revoke.go) and replace the secret, which also encrypts gossip (secret.go).
//
// One function admits a new connection and checks an open one (admission.go). Its inputs are the requirements of the
// node and the cluster (requirement.go), and what the connection has shown (connections.go). While there are no
// users, the place of the other end counts too (place.go).
package trust

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"edged/gossip"
	"edged/internal/system/statefile"
	"edged/node/board"
	"edged/node/cluster"
	"edged/node/config"
	"edged/node/metadata"
	"edged/node/security/certs"
	"edged/record"
	"edged/storage"
	"edged/transport/peer"
	"edged/transport/rpc"
	"edged/transport/secure"
)

// Node is what this package needs of the node that runs it.
type Node interface {
	// Propose changes the metadata of the cluster.
	Propose(ctx context.Context, cmd metadata.Command) (metadata.ProducerIDBlock, error)
	// Note adds an event and logs it.
	Note(kind, text string)
}

// Config is what a Trust works with.
type Config struct {
	Node     Node
	View     *cluster.View
	Peers    rpc.Peers
	Identity *storage.IdentityFile
	Clock    *board.Clock
	Settings func() *config.Config // in force
	Dial     func(ctx context.Context, addr string) (net.Conn, error)
	Dir      string // directory of the saved cluster secret; empty: it is not saved
	Logger   *slog.Logger
	Stop     <-chan struct{} // closed when the node stops

	// SawCertificate, if not nil, is called with each certificate of a peer or client that is valid and not revoked.
	// It may be called many times for one connection, and must not block.
	SawCertificate func(*x509.Certificate)
	// Narrow, if set, returns the node's certificate for a client of HTTP that has dialed one of some hosts.
	Narrow func(own *x509.Certificate, dialed []string) (der []byte, _ error)
	// KeysChanged, if set, is called when other certificates are in use. It must not block.
	KeysChanged func()

	// AddressesOf, if set, returns the addresses that another node has reported of its machine.
	AddressesOf func(record.NodeID) []netip.Addr

	// Data is where the cluster's requirement is saved for the next start. With the zero value it is not saved.
	Data statefile.Dir
	// Changed, if set, is what Run calls after a possible change of the rules, in place of Recheck.
	Changed func()
	// Ended, if set, is called for each connection that Recheck closes. cause continues the sentence "connections were
	// ended because".
	Ended func(client, cause string)
}

// Trust holds a node's credentials and verifies those of its peers.
type Trust struct {
	Config
	peers  *peer.Transport
	gossip *gossip.Gossip

	certs     certs.Inventory
	keys      atomic.Pointer[secure.Keys] // nil without TLS
	open      sync.Map                    // by *transport.Conn: its *connection
	last      lastRequirement
	machine   machine
	unlinked  sync.Map    // by record.NodeID: the time.Time at which UseKeys found no session with it
	switched  atomic.Bool // allSpeakTLS, as of the last Recheck
	guard     secure.Guard
	listeners []*Listener   // of mqtt-listener
	changed   chan struct{} // capacity 1: the rules for connections may have changed
	// replaced has the gossip key of the metadata and the keys that it replaces. Until the metadata is read, it has
	// those of the previous run.
	replaced atomic.Pointer[metadata.Revocations]

	mu        sync.Mutex
	presented map[record.NodeID]metadata.RevokedCertificate // the certificate that each node last presented in this run
}

// New reads the certificates that the settings name. ReadSecret and Connect have to follow before connections are made.
func New(c Config) (*Trust, error) {
	tr := &Trust{Config: c, changed: make(chan struct{}, 1)}
	tr.machine.inContainer = board.InAnyContainer()
	tr.guard.Revoked = tr.refuses
	tr.readRequirement()
	if err := tr.openListeners(*c.Settings()); err != nil {
		return tr, err
	}
	return tr, tr.openInventory()
}

// Connect sets the peer transport and gossip. It is called once, before any other goroutine uses them.
func (tr *Trust) Connect(peers *peer.Transport, g *gossip.Gossip) {
	tr.peers = peers
	tr.gossip = g
	g.Screen(tr.takesGossipFrom)
}

// Keys returns the certificates in force, nil without TLS.
func (tr *Trust) Keys() *secure.Keys { return tr.keys.Load() }
