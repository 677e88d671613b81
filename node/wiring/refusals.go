package wiring

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"edged/internal/admin"
	"edged/internal/fanout"
	"edged/internal/login"
	"edged/internal/refusals"
	"edged/node/metadata"
	"edged/node/metadata/certledger"
	"edged/node/security/trust"
	"edged/transport"
	"edged/transport/rpc"
	"edged/transport/secure"
	"edged/transport/secure/keyfile"
)

const callRefusals = rpc.Call[rpc.Nothing, []refusals.Line](rpc.Refusals)

// callSignIns asks a node which of some refused clients have signed in there. Release 0.13 lacks the call.
const callSignIns = rpc.Call[[]refusals.Question, []refusals.Reply](rpc.SignIns)

func (n *Node) ownRefusals(rpc.Nothing) []refusals.Line { return n.ports.auth.Refusals() }

// listRefusals handles refusals.List. It asks all other nodes at once, so silent nodes cost one timeout together.
func (n *Node) listRefusals(ctx context.Context, caller admin.Caller, _ struct{}) (refusals.Listing, error) {
	if err := refusals.CheckReader(caller.Reader()); err != nil {
		return refusals.Listing{}, err
	}
	var survey refusals.Survey
	survey.Add(n.view.OwnText(n.cfg.NodeName), n.ownRefusals(rpc.Nothing{}), time.Now())
	var heard sync.Mutex // It guards the survey, which needs the time of each answer.
	askForLines := func(ctx context.Context, node *metadata.Node) (rpc.Nothing, error) {
		lines, err := callRefusals.Send(ctx, n.peers, node.ID, rpc.Nothing{})
		heard.Lock()
		defer heard.Unlock()
		survey.Add(n.view.NodeText(node.ID), lines, time.Now())
		return rpc.Nothing{}, err
	}
	missing := []string{}
	var present []*metadata.Node
	for _, answer := range fanout.Ask(ctx, callTimeout, otherMembers(n), askForLines) {
		if answer.Err == nil {
			present = append(present, answer.Node)
		} else {
			missing = append(missing, n.view.NodeText(answer.Node.ID))
		}
	}
	if questions := survey.Questions(time.Now()); len(questions) > 0 {
		survey.Note(n.ports.auth.Replies(questions))
		askForReplies := func(ctx context.Context, node *metadata.Node) ([]refusals.Reply, error) {
			return callSignIns.Send(ctx, n.peers, node.ID, questions)
		}
		for _, answer := range fanout.Ask(ctx, callTimeout, present, askForReplies) {
			survey.Note(answer.Value) // After an error there are no replies, and the refusals stay.
		}
	}
	return refusals.Listing{Refusals: survey.Lines(), Missing: missing}, nil
}

// secureKafka applies the rules for TLS to a Kafka port, and counts each refusal.
func (n *Node) secureKafka(ctx context.Context, first [4]byte, nc net.Conn) (net.Conn, error) {
	secured, err := n.ports.trust.SecureClient(ctx, first, nc)
	switch {
	case errors.Is(err, net.ErrClosed): // This node has closed the connection, to stop or to make room.
	case err != nil:
		advice := adviseTLS(n.ports.trust.Keys(), n.deviceAuthorities())
		if advice != "" {
			advice = refusals.AdviseKafkaTLS(secure.IsTLS(first), n.ports.auth.Policy().Closed()) + " " + advice
		}
		countFailedTLS(n.ports.auth, refusals.Kafka, nc, err, advice)
	case secure.IsTLS(first) && n.ports.trust.Keys() == nil: // The Kafka server will refuse these bytes.
		const advice = "Set security.protocol=SASL_PLAINTEXT in the client, or PLAINTEXT if the cluster has " +
			"no users. Or give the cluster TLS with `edgectl cert require tls`."
		cause := errors.New("the client speaks TLS, and this node does not")
		countFailedTLS(n.ports.auth, refusals.Kafka, nc, cause, advice)
	}
	return secured, err
}

// deviceAuthorities returns the certificates of edged-ca.crt, or nil.
func (n *Node) deviceAuthorities() []*x509.Certificate { return n.pairer.DeviceAuthorities() }

// adviseTLS returns the advice for failed TLS at a port for clients. It is empty if the port has no certificate.
func adviseTLS(keys *secure.Keys, authorities []*x509.Certificate) string {
	if keys == nil {
		return ""
	}
	shown := cmp.Or(keys.Served(), keys.Own())
	if shown == nil {
		return ""
	}
	return refusals.AdviseTLS(shown, authorities)
}

// countFailedTLS counts a connection whose TLS has failed or is missing, under the name in its certificate.
func countFailedTLS(desk *login.Desk, protocol refusals.Protocol, nc net.Conn, err error, advice string) {
	r := refusals.Refusal{
		Protocol: protocol, Kind: refusals.TLS, Address: login.HostOf(nc.RemoteAddr()), Reason: err.Error(),
		Advice: advice,
	}
	if reason := whyTooSlow(err); reason != "" {
		r.Reason = reason
		r.Advice = slowHandshakeAdvice
	} else if hasLeftHandshake(err) {
		r.Reason = "the client left during the TLS handshake, and may not trust the node's certificate"
	} else if errors.Is(err, trust.ErrUnknownCertificate) {
		r.Advice = unknownCertificateAdvice
	}
	if refused, ok := errors.AsType[*keyfile.RefusedError](err); ok {
		r.User = refused.Cert.Subject.CommonName
		isRevoked := errors.Is(err, secure.ErrRevoked) && !errors.Is(err, trust.ErrUnknownCertificate)
		if isRevoked && !certledger.IsNodeCertificate(refused.Cert) { // A removed node must stay out.
			r.Advice = revokedCertificateAdvice
		}
	}
	desk.TurnedAway(r)
}

// unknownCertificateAdvice is the advice for trust.ErrUnknownCertificate.
const unknownCertificateAdvice = "If you have made this certificate, run `edgectl cert allow FILE` with your copy " +
	"of it. Otherwise leave it refused, because the card of a removed node can make such certificates."

// slowHandshakeAdvice is the advice for a TLS handshake that has failed only for lack of time.
const slowHandshakeAdvice = "If many devices connect at once, the node may lack CPU, which `edgectl doctor` shows " +
	"and which passes by itself. Otherwise check the client's speed and its network."

// whyTooSlow returns the reason of a TLS handshake that has failed for lack of time, and "" for any other error.
func whyTooSlow(err error) string {
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "the TLS handshake was too slow, and did not end within the port's timeout"
	case errors.Is(err, transport.ErrGaveUp):
		return transport.ErrGaveUp.Error()
	}
	return ""
}

// hasLeftHandshake reports whether the client has given up a TLS handshake. OpenSSL refuses a certificate with an
// unencrypted alert, which TLS 1.3 reads as a damaged record.
func hasLeftHandshake(err error) bool {
	isGone := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	//nolint:gocritic // The text is that of crypto/tls.
	return isGone || strings.HasSuffix(err.Error(), "bad record MAC")
}

// askOthers sends the call of a listing to all other registered nodes at once.
func askOthers[V any](ctx context.Context, n *Node, call rpc.Call[rpc.Nothing, V]) []fanout.Answer[*metadata.Node, V] {
	return fanout.Ask(ctx, callTimeout, otherMembers(n), func(ctx context.Context, node *metadata.Node) (V, error) {
		return call.Send(ctx, n.peers, node.ID, rpc.Nothing{})
	})
}

func otherMembers(n *Node) []*metadata.Node {
	isSelf := func(node *metadata.Node) bool { return node.ID == n.view.Self() }
	return slices.DeleteFunc(slices.Clone(n.view.Members(n.view.Picture())), isSelf)
}

// revokedCertificateAdvice is the advice for a client whose certificate was revoked.
const revokedCertificateAdvice = "If this client is to get in again, run `edgectl cert allow FILE` with its " +
	"certificate, or make a new certificate. `edgectl cert list` shows what is revoked."
