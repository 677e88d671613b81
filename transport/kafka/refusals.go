package kafka

import (
	"cmp"
	"errors"

	"edged/internal/login"
	"edged/internal/refusals"
	"edged/internal/rights"
	"edged/record"
)

// turnedAway is countCause for a cause with the usual advice.
func (q *call) turnedAway(kind refusals.Kind, reason string) {
	q.countCause(refusals.Cause{Kind: kind, Reason: reason})
}

// countCause counts a client that has failed to sign in, under those of its names that may be shown.
func (q *call) countCause(cause refusals.Cause) {
	c := q.conn
	given := c.signing.given()
	r := cause.Of(q.host(), cmp.Or(given.Shown(given.Name), c.Who.Name), given.Shown(q.clientID))
	r.Protocol = refusals.Kafka
	c.s.cfg.Desk.TurnedAway(r)
}

// given describes what the client has sent so far.
func (s saslState) given() refusals.SignIn {
	if s.scram != nil {
		return s.scram.Describe()
	}
	return s.plain
}

// countFailedStep counts the error of a SASL message.
func (q *call) countFailedStep(err error) {
	switch {
	case errors.Is(err, record.ErrNotReady), errors.Is(err, record.ErrBusy):
		// The password may be right, as after a sign-in that was broken off. So the client's line keeps its reason.
	case errors.Is(err, login.ErrWrong):
		q.countCause(q.conn.signing.given().Cause(refusals.Kafka))
	default:
		q.turnedAway(refusals.Password, "a SASL message is out of place, or names a second user")
	}
}

// countMechanism counts a client whose SASL mechanism is not offered.
func (q *call) countMechanism(mechanism string) {
	cause := refusals.Cause{
		Kind: refusals.Password, Reason: "the SASL mechanism is not offered; use SCRAM-SHA-512",
		Advice: "Set sasl.mechanism=SCRAM-SHA-512 in the client. Java also needs ScramLoginModule in sasl.jaas.config.",
	}
	if mechanism == plainText {
		cause.Kind = refusals.TLS
		cause.Reason = "the mechanism PLAIN needs TLS; SCRAM-SHA-512 does not"
	}
	q.countCause(cause)
}

// countNoSignIn counts a client that sends a request to a cluster with users, and has not signed in.
func (q *call) countNoSignIn() {
	protocol := "SASL_PLAINTEXT"
	if q.conn.Private {
		protocol = "SASL_SSL"
	}
	q.countCause(refusals.Cause{
		Kind: refusals.Password, Reason: "the client has not signed in, and this cluster has users",
		Advice: "Set security.protocol=" + protocol + " and sasl.mechanism=SCRAM-SHA-512 in the client, with a user " +
			"and its password. `edgectl user list` shows the users.",
	})
}

// countNeedlessSignIn counts a client that signs in to a cluster without users.
func (q *call) countNeedlessSignIn() {
	protocol := "PLAINTEXT"
	if q.conn.Private {
		protocol = "SSL"
	}
	q.countCause(refusals.Cause{
		Kind: refusals.Password, Reason: "the client asks for SASL, and this cluster has no users",
		Advice: "Set security.protocol=" + protocol + " in the client, or add the first user with `edgectl user add`.",
	})
}

// countRefusal counts a refusal of a client that has passed the sign-in. It ignores the zero Cause. Any goroutine may
// call countRefusal.
func (c *conn) countRefusal(client string, cause refusals.Cause) {
	if cause.Kind == "" {
		return
	}
	who := c.signedAs.Load()
	r := cause.Of(who.Host, who.Name, client)
	r.Protocol = refusals.Kafka
	c.s.cfg.Desk.TurnedAway(r)
}

// countOverQuota counts a client that its quota holds back, and names that quota.
func (q *call) countOverQuota(op rights.Operation) {
	c := q.conn
	if quota := c.s.cfg.Desk.Policy().QuotaFor(c.signedAs.Load().Name, q.clientID); quota != nil {
		c.countRefusal(q.clientID, refusals.OverQuota(op.String(), quota.User, quota.Client))
	}
}

// countNoRoom counts a connection that ends at the limit of connections or of their memory. Such a connection may have
// sent no client id yet.
func (c *conn) countNoRoom(err error) {
	if errors.Is(err, record.ErrLimit) {
		c.countRefusal("", refusals.Cause{Kind: refusals.Limit, Reason: err.Error()})
	}
}
