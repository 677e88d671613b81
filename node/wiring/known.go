package wiring

import (
	"context"
	"net"
	"net/http"

	"edged/node/admission"
	"edged/node/cluster/known"
	"edged/node/web"
)

// This file holds clients back until the node knows its cluster, its topics and its users. Package admission decides.
//
//	port     while the node does not know
//	Kafka    connections wait in the kernel's backlog until StartWait is over; then the port refuses them
//	MQTT     connections wait there until StartWait is over; then the node closes them after their CONNECT
//	HTTP     requests wait until StartWait is over, and then get 503; /livez and /readyz answer at once
//	native   the node greets at once, answers not_ready, and closes the connection when it knows (wire/early.go)
//
// Clients of other machines may have to wait longer; see admission.Gate.AwaitCatchUp.

// openAdmission makes the part that holds clients back. Trust must exist.
func (n *Node) openAdmission() {
	n.admission = admission.New(n.ctx, admission.Config{
		View: n.view, Identity: n.ident, Trust: n.ports.trust, Started: n.started, ExpectsAdmin: n.opts.expectsAdmin,
		Settings: n.live.Load, Member: n.notMember, AwaitsSite: func() error { return n.site.Awaited() },
		CatchUpEnded: func() { n.ports.wire.CloseEarly() }, // The server is made later, because it asks the gate.
	})
}

// admitClients acts on what the node has learnt. The caller has checked the open connections since it read the gap.
func (n *Node) admitClients(gap known.Gap) {
	if n.admission.Admit(gap) {
		n.logWhoIsServed()
	}
	n.ports.wire.CloseEarly()
}

// serveKafkaWhenKnown accepts no Kafka client before the node knows. Kafka's protocol has no answer for that time: even
// the list of versions depends on the cluster, a sign-in has no error that clients retry, and franz-go takes an early
// close as final. So a node that takes long looks like a node that is off, from which every client goes on to the next.
func (n *Node) serveKafkaWhenKnown(ctx context.Context) {
	n.admission.AwaitStart(ctx)
	n.shutKafkaUntilKnown()
	if n.admission.Knows() {
		n.serveKafka()
	}
}

// shutKafkaUntilKnown has the Kafka ports refuse connections, until the node knows or stops.
func (n *Node) shutKafkaUntilKnown() {
	if n.admission.Knows() {
		return
	}
	n.log.Info("the Kafka port refuses connections until this node knows its cluster")
	for _, l := range n.ports.kafka {
		l.ln.Port.Shut()
	}
	<-n.admission.WaitOver()
	if !n.admission.Knows() {
		return
	}
	for _, l := range n.ports.kafka {
		if err := l.ln.Port.Reopen(); err != nil {
			n.log.Error("the Kafka port does not reopen; the node keeps trying", "setting", l.ln.Setting, "err", err)
		}
	}
}

// serveMQTTAfterStart accepts MQTT clients once the node knows, or can only turn them away.
func (n *Node) serveMQTTAfterStart(ctx context.Context) {
	n.admission.AwaitStart(ctx)
	n.mqtt.serve(n.afterCatchUp)
}

// httpWhenKnown lets a request wait for the users, before any check of its TLS or its sign-in. Behind that check, a
// request waits for its topic in the router.
func (n *Node) httpWhenKnown(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := n.admission.AwaitCatchUp(r.Context(), web.ConnOf(r)); err != nil {
			n.ports.web.Postpone(w, r, err)
			return
		}
		if n.admission.Policy().Unknown {
			n.admission.AwaitStart(r.Context())
			if err := n.admission.WhyUnknown(); err != nil {
				n.ports.web.Postpone(w, r, err)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// afterCatchUp lets a client wait before its handshake, which depends on the cluster's rules for TLS and certificates.
func (n *Node) afterCatchUp(next handshake) handshake {
	return func(ctx context.Context, first [4]byte, nc net.Conn) (net.Conn, error) {
		if err := n.admission.AwaitCatchUp(ctx, nc); err != nil {
			return nil, err
		}
		return next(ctx, first, nc)
	}
}
