package kafka

import (
	"cmp"
	"errors"

	"edged/internal/access/refusals"
	"edged/login"
	"edged/record"
)

// turnedAway counts a client that has failed to sign in, under the user name that the client has given.
func (q *call) turnedAway(kind refusals.Kind, reason string) {
	c := q.conn
	user := cmp.Or(c.signing.user(), c.Who.Name)
	c.s.cfg.Desk.TurnedAway(refusals.Refusal{
		Protocol: refusals.Kafka, Kind: kind, Address: q.host(), User: user, Reason: reason,
	})
}

// user returns the name that the client has given so far, or "".
func (s saslState) user() string {
	if s.scram != nil {
		return s.scram.User()
	}
	return s.plainUser
}

// countFailedStep counts the error of a SASL message. The error's own text is not used, because the SCRAM library
// quotes a message that it cannot parse, and that message may hold a password.
func (q *call) countFailedStep(err error) {
	switch {
	case errors.Is(err, record.ErrNotReady), errors.Is(err, record.ErrBusy): // The client is not at fault.
	case !login.News(err):
		q.turnedAway(refusals.Password, "too many wrong passwords came from this address")
	case errors.Is(err, login.ErrWrong):
		q.turnedAway(refusals.Password, login.ErrWrong.Message)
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
