package wiring

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"edged/internal/rights"
	"edged/node/address/sharedaddr"
	"edged/node/config/reload"
	"edged/node/metadata"
	"edged/node/security/pairing"
	"edged/transport"
	"edged/transport/wire"
)

// maxLocal bounds the connections by the socket.
const maxLocal = 64

// localTimeout bounds in time how long a connection by the socket may take until it is served.
const localTimeout = 5 * time.Second

// openLocal opens the Unix socket in the data directory, for edgectl on this machine; see wire.LocalMagic. Those who
// may open it, root and the group of the node, could read the data directory as well: they need not sign in.
func (n *Node) openLocal() {
	ln, err := n.listenLocal(filepath.Join(n.cfg.DataDir, wire.LocalSocket))
	if err != nil { // such as a path that is too long for a socket
		n.log.Warn("there is no socket for edgectl on this machine", "err", err)
	}
	if ln == nil {
		return
	}
	n.ports.local = ln
	n.ports.localAccept = transport.New(transport.Config{MaxConns: maxLocal, Logger: n.log, Route: func(first [4]byte) transport.Handler {
		switch string(first[:]) {
		case pairing.Magic:
			return func(nc net.Conn) { n.pairer.ServeCall(n.ctx, nc) }
		case reload.Magic:
			return n.serveReload
		case reload.PreviewMagic:
			return n.serveReloadPreview
		case sharedaddr.Magic:
			return n.reach.ServeLease
		case wire.LocalMagic:
			return n.serveLocal
		}
		return nil
	}})
}

// listenLocal makes a socket on the node's file system. It returns nil if that has no sockets.
func (n *Node) listenLocal(path string) (net.Listener, error) {
	type sockets interface {
		ListenUnix(path string) (net.Listener, error)
	}
	if fs, ok := n.opts.FS.(sockets); ok {
		return fs.ListenUnix(path)
	} else if n.opts.FS != nil {
		return nil, nil
	}
	_ = os.Remove(path) // of a process that was killed
	ln, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o660); err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	return ln, nil
}

// closeLocal closes the socket and its connections.
func (n *Node) closeLocal() {
	if n.ports.local != nil {
		_ = n.ports.local.Close() // if it was never served
		_ = n.ports.localAccept.Close()
	}
}

// serveLocal serves a connection by the socket: here, or by the node that it names.
func (n *Node) serveLocal(nc net.Conn) {
	_ = nc.SetDeadline(time.Now().Add(localTimeout))
	addr, err := wire.ReadLocal(nc)
	who := rights.Who{Name: "root", By: rights.Node}
	if (n.cfg.IsWitness() || n.view.Picture().IsWitness(n.view.Self())) && n.witnesses.Apply() {
		who.By = rights.Witness
		addr = "" // the cluster secret or a shared certificate would have every right at another node
	}
	var far net.Conn
	if err == nil && addr != "" && !n.reach.IsOwnAddr(addr) {
		far, err = n.dialMember(addr)
	}
	if e := wire.AnswerLocal(nc, err); err != nil || e != nil {
		_ = nc.Close()
		if far != nil {
			_ = far.Close()
		}
		return
	}
	_ = nc.SetDeadline(time.Time{})
	if far == nil {
		n.ports.wire.HandleFor(who, nc)
		return
	}
	_ = transport.Splice(nc, nc, far) // Either end says enough by closing.
}

// dialMember connects with another node of the cluster.
func (n *Node) dialMember(addr string) (net.Conn, error) {
	if !slices.ContainsFunc(n.view.Picture().NodesSorted(), func(m *metadata.Node) bool { return m.NativeAddr == addr }) {
		return nil, fmt.Errorf("%s is no node of this cluster", addr)
	}
	ctx, cancel := context.WithTimeout(n.ctx, localTimeout)
	defer cancel()
	return n.ports.trust.DialNode(ctx, addr)
}
