package mqtt

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"

	"edged/internal/finding/detail"
	"edged/internal/refusals"
	"edged/internal/rights"
	"edged/node/mqtt/mqttmsg"
	"edged/node/mqtt/mqttsession"
	"edged/record"
	"edged/transport"
	"edged/transport/mqtt"
)

// This file feeds the node's table of refusals. A refusal that ends a connection is counted once, by begin or finish.
// A refusal that leaves the connection open is counted where the request is refused.

// explainedError is an error with what only the table of refusals learns of it. The client and the log get the text of
// the inner error.
type explainedError struct {
	error
	cause refusals.Cause
}

// explain returns an explainedError with the usual advice for its kind.
func explain(err error, kind refusals.Kind, reason string) error {
	return &explainedError{error: err, cause: refusals.Cause{Kind: kind, Reason: reason}}
}

func (e *explainedError) Unwrap() error { return e.error }

// takenOverBy returns mqttsession.ErrTakenOver for a connection whose id goes to a connection from host.
func takenOverBy(host string) error {
	reason := "a connection from " + cmp.Or(host, "an unknown address") + " has taken over the client id"
	return explain(mqttsession.ErrTakenOver, refusals.TakenOver, reason)
}

// quotedText matches what the verb %q writes.
var quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// blanked returns the text of an error without its quotations. After a wrong length, the text that the parser quotes is
// a part of the password or the payload.
func blanked(err error) string { return quotedText.ReplaceAllLiteralString(err.Error(), `"…"`) }

// parseFromClient is mqtt.ParseFromClient, and keeps the texts of a malformed CONNECT out of the refusals. A text that
// is not UTF-8 may be a password, so the log and the events do not get that text either.
func parseFromClient(first byte, body []byte, version byte) (*mqtt.Packet, error) {
	p, err := mqtt.ParseFromClient(first, body, version)
	if err == nil || mqtt.Kind(first>>4) != mqtt.CONNECT {
		return p, err
	}
	if mqttsession.CodeOf(err) == mqtt.Malformed {
		about, _ := detail.Of(err)
		return nil, detail.Add(&mqtt.Error{Code: mqtt.Malformed, Text: blanked(err)}, about)
	}
	return nil, &explainedError{error: err, cause: causeOf(err, false)}
}

// causeOf returns the cause of a refusal. A wrong topic is quoted only if the client's CONNECT was accepted.
func causeOf(err error, isAccepted bool) refusals.Cause {
	if explained, ok := errors.AsType[*explainedError](err); ok {
		return explained.cause
	}
	for _, outage := range []error{record.ErrDiskFull, record.ErrNoLeader} {
		if errors.Is(err, outage) {
			return outageCause
		}
	}
	kind, reason := classify(err)
	code := mqttsession.CodeOf(err)
	// The standard gives most errors about a topic the reason code of any broken packet.
	about, _ := detail.Of(err)
	hasCodeOfTopic := code == mqtt.BadTopic || code == mqtt.BadFilter
	isWrongTopic := hasCodeOfTopic || about == detail.BadTopic || about == detail.Wildcard
	cause := refusals.Cause{Kind: kind, Reason: reason}
	switch {
	case about == detail.Wildcard:
		cause.Advice = "Correct the topic or the filter in the client. Only a subscription may have + or #. " +
			"Each stands for a whole level, and # comes last, as in home/+/door or home/#."
	case isWrongTopic:
		cause.Advice = "Correct the topic or the filter in the client."
	case code == mqtt.BadClientID:
		cause.Advice = "Give the client a short id of its own."
	case about == detail.PasswordWithoutUser:
		cause.Advice = "Enter the user name in the client, or remove the password."
	case about == detail.PacketSize:
		cause.Advice = "Make the client send smaller messages, or raise the setting mqtt-max-packet."
	}
	if isWrongTopic && isAccepted {
		cause.Reason = err.Error()
	}
	return cause
}

// missingRight returns the cause for a client that may not read or write a topic or filter.
func missingRight(policy *rights.Policy, who rights.Who, op rights.Operation, name string) refusals.Cause {
	cause := refusals.Cause{Kind: refusals.Right, Reason: fmt.Sprintf("this user may not %v %.80q", op, name)}
	if op == rights.Write && mqttmsg.IsReserved(name) {
		cause.Reason = fmt.Sprintf("clients do not publish to %.80q, which only the broker uses", name)
		cause.Advice = "Give the client a topic that does not begin with $."
		return cause
	}
	on, _ := resourceOf(name)
	if on.Kind != rights.Message || mqttmsg.HasWildcard(name) || !policy.Knows(who) {
		return cause
	}
	// Only a deny rule forbids a key.
	isDenied := policy != nil && !policy.May(who, op, rights.Resource{Kind: rights.RecordKey, Name: on.Name})
	if isDenied {
		cause.Reason += ", because of a deny rule"
	} else if who.By == rights.Password || who.By == rights.Certificate {
		cause.Advice = refusals.AdviseRule(who.Name, op.String(), name)
	}
	return cause
}

// classify returns the kind and the reason of a refusal. The kind is empty for an error that is no refusal, such as
// that of a client that has left or of a node that stops.
func classify(err error) (kind refusals.Kind, reason string) {
	switch mqttsession.CodeOf(err) {
	case mqtt.Malformed, mqtt.ProtocolError, mqtt.BadAlias, mqtt.BadVersion, mqtt.BadClientID, mqtt.BadTopic,
		mqtt.BadFilter, mqtt.BadPayload:
		return refusals.Malformed, blanked(err)
	case mqtt.Quota, mqtt.TooLarge, mqtt.ReceiveMaximum:
		return refusals.Limit, err.Error()
	case mqtt.KeepAliveTimeout:
		return refusals.KeepAlive, err.Error()
	case mqtt.TakenOver:
		return refusals.TakenOver, err.Error()
	case mqtt.BadAuthMethod:
		return refusals.Password, err.Error()
	case mqtt.NotAuthorized:
		if errors.Is(err, errRights) {
			return refusals.Password, "the client's sign-in no longer holds, because the users have changed"
		}
		return refusals.Right, err.Error()
	default:
	}
	limits := []error{record.ErrLimit, record.ErrTooLarge, transport.ErrTooMany, transport.ErrStranger, errHoldsMemory}
	for _, limit := range limits {
		if errors.Is(err, limit) {
			return refusals.Limit, err.Error()
		}
	}
	return "", ""
}

// asFailedSignIn marks a refusal of signIn, whose reason code is also that of a missing right.
func asFailedSignIn(err error) error {
	_, isExplained := errors.AsType[*explainedError](err)
	if isExplained || mqttsession.CodeOf(err) != mqtt.NotAuthorized {
		return err
	}
	return explain(err, refusals.Password, err.Error())
}

// turnedAway counts a refusal of a client that has signed in. The reason begins with prefix.
func (c *conn) turnedAway(prefix string, cause refusals.Cause) {
	_, alias := c.identity.scope.Split()
	r := cause.Of(c.identity.Host, cmp.Or(c.identity.Name, alias), "")
	r.Reason = prefix + r.Reason
	// An id that the node has made differs for each connection, and tells the owner nothing.
	if c.s.ID != assignedID(c.s.Owner) {
		r.Client = c.s.ID
	}
	c.srv.turnedAway(r)
}

// countRefusal is turnedAway for an error, if the error is a refusal.
func (c *conn) countRefusal(prefix string, err error) {
	if cause := causeOf(err, true); cause.Kind != "" {
		c.turnedAway(prefix, cause)
	}
}

// countRefusedConnect counts a connection that is not accepted, under the names in its first packet, which may be nil.
func (c *conn) countRefusedConnect(first *mqtt.Packet, err error) {
	cause := causeOf(err, false)
	if cause.Kind == "" {
		return
	}
	given := c.signInOf(first)
	r := cause.Of(c.identity.Host, cmp.Or(given.Shown(given.Name), c.identity.Name), "")
	if first != nil && first.Connect != nil {
		r.Client = given.Shown(first.Connect.ClientID)
	}
	c.srv.turnedAway(r)
}

// signInOf describes the name and the password in a first packet, which may be nil.
func (c *conn) signInOf(first *mqtt.Packet) refusals.SignIn {
	if first == nil || first.Connect == nil {
		return refusals.SignIn{}
	}
	return c.srv.cfg.Desk.Describe(first.Connect.User, first.Connect.Password)
}

func (s *Server) turnedAway(r refusals.Refusal) {
	r.Protocol = refusals.MQTT
	s.cfg.Desk.TurnedAway(r)
}

// readFirst is readHeld for the first packet. It tells a client that sends nothing from a client that stops halfway,
// which is how most other protocols look to the parser.
func (c *conn) readFirst() (p *mqtt.Packet, held int64, err error) {
	if _, err := c.buffer.Peek(1); err != nil {
		return nil, 0, err
	}
	p, held, err = c.readHeld()
	if isEndOfInput(err) || errors.Is(err, os.ErrDeadlineExceeded) {
		err = explain(err, refusals.Malformed, "the first packet is incomplete, or is not MQTT")
	}
	return p, held, err
}

func isEndOfInput(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// explainFrameError marks an error of the WebSocket library as a refusal, unless the error comes from the socket.
func explainFrameError(err error) error {
	_, isOfNetwork := errors.AsType[net.Error](err)
	if err == nil || isOfNetwork || isEndOfInput(err) || errors.Is(err, io.ErrClosedPipe) {
		return err
	}
	return explain(err, refusals.Malformed, "a WebSocket frame is not valid")
}

// refusedUpgrade counts an HTTP request that has opened no WebSocket.
func (s *Server) refusedUpgrade(host, reason string) {
	s.turnedAway(refusals.Refusal{
		Kind: refusals.Malformed, Address: host, Reason: reason,
		Advice: "Connect by MQTT, or by a WebSocket with the subprotocol mqtt. The page has a port of its own.",
	})
}
