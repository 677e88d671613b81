package kafka

import (
	"cmp"
	"errors"

	"edged/internal/access/refusals"
	"edged/login"
	"edged/record"
)

// turnedAway is countCause for a cause with the usual advice.
func (q *call) turnedAway(kind refusals.Kind, reason string) {
	q.countCause(refusals.Cause{Kind: kind, Reason: reason})
}

// countCause counts a client that has failed to sign in, under the name that it has given if that name may be shown.
func (q *call) countCause(cause refusals.Cause) {
	c := q.conn
	given := c.signing.given()
	r := cause.Of(q.host(), cmp.Or(given.Shown(given.Name), c.Who.Name), "")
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
	case errors.Is(err, record.ErrNotReady), errors.Is(err, record.ErrBusy): // The client is not at fault.
	case !login.News(err):
		q.turnedAway(refusals.Password, "too many wrong passwords came from this address")
	case errors.Is(err, login.ErrWrong):
		q.countCause(q.conn.signing.given().Cause(refusals.Kafka, err))
	default:
		q.turnedAway(refusals.Password, "a SASL message is out of place, or names a second user")
	}
}

// countMechanism counts a client whose SASL mechanism is not offered.
func (q *call) countMechanism(mechanism string) {
	if mechanism == plainText {
		q.turnedAway(refusals.TLS, "the mechanism PLAIN needs TLS; SCRAM-SHA-512 does not")
		return
	}
	q.turnedAway(refusals.Password, "the SASL mechanism is not offered; use SCRAM-SHA-512")
}
