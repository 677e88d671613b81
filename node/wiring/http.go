package wiring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"edged/internal/network/sameorigin"
	"edged/internal/system/openfiles"
	"edged/internal/text/gowords"
	"edged/node/security/pairing"
	"edged/node/web"
	"edged/record"
	"edged/transport"
	"edged/transport/wrongport"
)

// serveHTTP starts to serve health, metrics, profiles, records and the page for people, until the node stops.
func (n *Node) serveHTTP() {
	mux := http.NewServeMux()
	sites := sameorigin.Policy{Hosts: n.hostNames, Origins: n.cfg.HTTPOrigins}
	check := func(pattern string, h http.Handler) { mux.Handle(pattern, sites.Guard(web.NameUnknownParameters(h))) }
	check("GET /livez", http.HandlerFunc(n.livez))
	check("GET /readyz", http.HandlerFunc(n.readyz))
	handle := func(pattern string, h http.Handler) { check(pattern, n.httpWhenKnown(h)) }
	handle("GET /"+pairing.DeviceFile, web.ServeAuthority(n.pairer.ForDevices))
	handle("GET /"+pairing.BrowserFile, web.ServeAuthority(n.pairer.ForBrowsers))
	operators := func(h http.Handler) http.Handler { return n.ports.web.SignIn(n.ports.web.Admins(h)) }
	handle("GET /metrics", n.requireTLS(n.ports.trust.CheckMetrics, operators(n.metrics.Handler(n.ports.web.ReaderOf))))
	profiles := operators(fromLoopback(cmp.Or(n.opts.Profiles, http.NotFoundHandler())))
	for _, name := range []string{"", "profile", "trace", "symbol"} { // Each route has its own parameters.
		handle("GET /debug/pprof/"+name, n.requireTLS(n.ports.trust.CheckCertificate, profiles))
	}
	mux.Handle("/", n.httpWhenKnown(n.requireTLS(n.ports.trust.CheckCertificate, dropAbandonedAcks(n.ports.web))))
	conns := n.ports.httpConns
	s := &http.Server{
		Handler:           conns.UnlessRefused(n.wrongPort().CountMQTTUpgrades(web.ConnOf, mux)),
		ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 30 * time.Second,
		WriteTimeout: time.Minute, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
		ConnState: conns.Track,
		ConnContext: func(ctx context.Context, nc net.Conn) context.Context {
			ctx, drain := n.ports.web.WithDrain(ctx)
			ctx = web.WithConn(conns.Admit(ctx, nc, drain), nc)
			return web.WithCaller(ctx, n.ports.trust.Caller(nc).Who)
		},
	}
	n.ports.httpServer = s
	accepting, stopAccepting := context.WithCancel(n.ctx)
	ln := chanListener{n.ports.http, make(chan net.Conn), accepting.Done(), stopAccepting}
	accept := n.wrongPort().NewNonMQTTServer(wrongport.HTTP, transport.Config{
		MaxConns: n.memory.Conns, Files: n.files, Rank: openfiles.HTTP, Limited: n.limitedAt, Logger: n.log,
		Secure: n.auditCertificates("HTTP", n.ports.trust.SecureHTTP),
		Route:  func([4]byte) transport.Handler { return ln.deliver },
	})
	n.ports.httpAccept = accept
	n.wg.Go(func() { _ = accept.Serve(n.ports.http) })
	context.AfterFunc(n.ctx, func() { n.ports.web.Close(); _ = s.Close() }) // never stopped: Serve may see the end first
	n.wg.Go(func() {
		defer func() { _ = accept.Close() }() // The node stops, and has no use for the error.
		if err := s.Serve(ln); err != nil && !errors.Is(err, http.ErrServerClosed) && n.ctx.Err() == nil {
			n.log.Error("http", "err", err)
		}
	})
}

// chanListener gives an http.Server the connections that a transport.Server has accepted.
type chanListener struct {
	net.Listener
	conns chan net.Conn
	done  <-chan struct{}
	end   func() // closes done
}

// Close ends Accept too, because http.Server.Shutdown waits for that.
func (h chanListener) Close() error {
	h.end()
	return h.Listener.Close()
}

func (h chanListener) Accept() (net.Conn, error) {
	select {
	case nc := <-h.conns:
		return nc, nil
	case <-h.done:
		return nil, net.ErrClosed
	}
}

func (h chanListener) deliver(nc net.Conn) {
	select {
	case h.conns <- nc:
	case <-h.done:
		_ = nc.Close()
	}
}

// livez reports whether the process works, by the checks of the watchdog.
func (n *Node) livez(w http.ResponseWriter, r *http.Request) {
	if err := n.Alive(r.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

// readyz reports whether clients should use this node: it is in a cluster and registered, it can serve, its
// disk has room, and the cluster can decide. A witness never is ready.
func (n *Node) readyz(w http.ResponseWriter, _ *http.Request) {
	err := n.unready()
	if err == nil && n.cfg.IsWitness() {
		err = errWitness
	}
	if err != nil {
		http.Error(w, n.nameNodes(gowords.Replace(err.Error())), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}

func (n *Node) unready() error {
	v := n.reach.Verdict()
	if v.OfDisk() {
		return v.Err
	}
	// The usual advice for a missing leader is to start the other nodes, which would not help here.
	lacksOnlyLeader := n.view.MetadataLeader() == record.NoNode && n.health.outdated.text() == ""
	if refused := n.health.refusals.ofReleases(); len(refused) > 0 && lacksOnlyLeader {
		return fmt.Errorf("%w: %s", record.ErrNotReady, refused[0])
	}
	if err := n.notReady(); err != nil {
		return err
	}
	self := n.view.Picture().Node(n.view.Self())
	if self == nil {
		return fmt.Errorf("%w: not registered with the cluster yet", record.ErrNotReady)
	}
	if n.view.Host().DiskFull() {
		return fmt.Errorf("%w: records are refused here until there is room; what is stored can be read", record.ErrDiskFull)
	}
	if err := n.noMetadataLeader(); err != nil {
		return err
	}
	if v.Err != nil {
		return v.Err
	}
	if err := n.admission.WhyUnknown(); err != nil {
		return err
	}
	if self.Boot != n.boot && self.NativeAddr != n.info().NativeAddr { // clients would be sent there
		return fmt.Errorf("%w: the cluster still has this node's previous address, %s", record.ErrNotReady, self.NativeAddr)
	}
	if n.isFounding() {
		return n.features.Pending()
	}
	return nil
}

// isFounding reports whether this node has just founded a cluster, whose other founders may still be starting.
func (n *Node) isFounding() bool {
	return n.upgrade.Founder() && n.admission.MemberFor() < foundingTimeout
}

// foundingTimeout is how long after the forming a founder's readiness waits for the features of its new cluster. They
// need every founder, and a majority must serve without one that has died.
const foundingTimeout = 10 * time.Second

// leaderlessAfter is how long the metadata may be without a leader before the node is not ready. An election takes less.
const leaderlessAfter = 3 * time.Second

// noMetadataLeader returns an error if the metadata has had no leader for leaderlessAfter.
func (n *Node) noMetadataLeader() error {
	if n.view.MetadataLeader() != record.NoNode {
		return nil
	}
	since, known := n.view.Leaderless(record.MetadataGroup)
	if !known {
		since = n.started
	}
	if time.Since(since) < leaderlessAfter {
		return nil
	}
	return n.view.NoLeader(record.MetadataGroup)
}
