package wiring

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"edged/internal/admin"
	"edged/internal/login"
	"edged/internal/rights"
	"edged/node/cluster"
	"edged/node/devices"
	"edged/node/health/timeline"
	"edged/node/mqtt/roster"
	"edged/node/serve"
	"edged/node/web"
	"edged/record"
	"edged/transport/givenup"
)

// openWeb creates the server for records and the page for people.
func (n *Node) openWeb() (err error) {
	n.ports.web, err = web.New(web.Config{
		Node: webDeps{n}, Cluster: n.ports.router, Desk: n.ports.auth, Origins: n.cfg.HTTPOrigins,
		Bytes: n.memory.Shared, Followers: n.memory.Conns / 2, Logger: n.log, Stamps: n.stamps, Times: &n.times,
	})
	return err
}

// webDeps implements web.Node.
type webDeps struct{ n *Node }

func (d webDeps) Hosts() []string                         { return d.n.hostNames() }
func (d webDeps) CheckClientWrite(topic string) error     { return serve.CheckClientWrite(topic) }
func (d webDeps) Flush(ctx context.Context, topic string) { d.n.mqtt.flush(ctx, topic) }
func (d webDeps) LargestBatch(topic string) int32         { return d.n.largestBatch(topic) }
func (d webDeps) Observer() timeline.Observer             { return d.n.observer() }
func (d webDeps) NameNodes(text string) string            { return d.n.nameNodes(text) }

func (d webDeps) PlaceOf(r *http.Request) rights.Place {
	return d.n.ports.trust.PlaceOf(web.ConnOf(r), r.Header)
}

func (d webDeps) ListDevices(ctx context.Context, client admin.Reader, req devices.Request) (devices.Listing, error) {
	return d.n.listDevices(ctx, client, req)
}

func (d webDeps) ListClients(ctx context.Context, client admin.Reader, req roster.Request) (roster.Listing, error) {
	return d.n.mqttClients.List(ctx, client, req)
}

func (d webDeps) OtherTopics(ctx context.Context, client admin.Reader, topic, filter string) []string {
	return d.n.otherTopics(ctx, client, topic, filter)
}

func (d webDeps) ChooseDevice(ctx context.Context, change devices.Change) (devices.Chosen, error) {
	return d.n.chooseDevice(ctx, change)
}

// nameNodes puts names in place of the node ids in a text that the page may show.
func (n *Node) nameNodes(text string) string { return cluster.NamesIn(n.view.Picture()).Replace(text) }

// observer is web.Node.Observer.
func (n *Node) observer() timeline.Observer {
	isMember := func(id record.NodeID) bool { return n.view.Picture().Node(id) != nil }
	created := map[string]int64{}
	for _, t := range n.view.Picture().Topics() {
		created[t.Name] = t.Created
	}
	return timeline.Observer{
		Node: n.view.Self(), Redirects: n.view.Redirects(), Absences: n.absences.Of(isMember), Created: created,
		Started: time.Now().Add(-time.Since(n.started)), // The clock may have been set since the start.
		Now:     time.Now(),
	}
}

// hostNames returns the names under which this node is reached, beside its addresses.
func (n *Node) hostNames() []string {
	name := strings.ToLower(n.cfg.NodeName)
	names := []string{name, strings.ToLower(n.reach.AdvertisedPlace().Host)}
	names = append(names, n.pairer.MachineNames()...)
	for _, l := range n.ports.kafka {
		host, _, err := net.SplitHostPort(l.advertise)
		names = append(names, strings.ToLower(cmp.Or(host, l.advertise)))
		_ = err // it may be without a port
	}
	for _, l := range n.ports.trust.Listeners() {
		for _, name := range l.HostNames() {
			names = append(names, strings.ToLower(name))
		}
	}
	if keys := n.ports.trust.Keys(); keys != nil {
		for _, name := range keys.HostNames() {
			names = append(names, strings.ToLower(name))
		}
	}
	return names
}

// dropAbandonedAcks refuses the commit of a client that has closed its connection. It could rewind the group.
func dropAbandonedAcks(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("ack") != "" && givenup.Abandoned(web.ConnOf(r), time.Time{}) {
			http.Error(w, "ack is not committed, because the connection is closed; keep it open until the answer comes", http.StatusRequestTimeout)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// requireTLS refuses a request whose connection lacks the TLS or the certificate that check requires. It stands
// before the sign-in, so that no browser asks for a password and sends it unencrypted.
func (n *Node) requireTLS(check func(net.Conn) error, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		nc := web.ConnOf(r)
		if err := check(nc); err != nil {
			who := n.ports.trust.Caller(nc).Who
			who.Host = login.HostOf(nc.RemoteAddr())
			if n.live.Load().LacksRequiredCertificate() { // Advice to use https:// would lead nowhere.
				n.ports.auth.Refused(who, "may not use HTTP, because tls-require is set without a certificate")
				http.Error(w, err.Error(), http.StatusForbidden)
				return
			}
			if n.ports.trust.HTTPDemand().Certificate {
				n.ports.auth.Refused(who, "may not use HTTP without a certificate")
			} else {
				n.ports.auth.Refused(who, "may not use HTTP without TLS; use https://")
			}
			n.adviceOnTLS(r).Refuse(w, r, err)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// adviceOnTLS says what the client of a refused request has to do.
func (n *Node) adviceOnTLS(r *http.Request) web.UseTLS {
	_, noFiles := n.pairer.ForDevices()
	advice := web.UseTLS{OffersFiles: noFiles == nil, NeedsCertificate: n.ports.trust.HTTPDemand().Certificate}
	host := (&url.URL{Host: r.Host}).Hostname()
	if keys := n.ports.trust.Keys(); advice.OffersFiles && keys != nil && keys.Covers(host) != nil {
		advice.UncertifiedHost = host
	}
	if local := web.ConnOf(r).LocalAddr().String(); n.reach.IsShared(local) {
		advice.SharedAddr = local
	}
	return advice
}

// fromLoopback serves only programs on this machine.
func fromLoopback(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if from, err := netip.ParseAddrPort(r.RemoteAddr); err != nil || !from.Addr().Unmap().IsLoopback() {
			http.Error(w, "profiles are for programs on this machine; connect through loopback, for instance with ssh -L 7480:127.0.0.1:7480", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
