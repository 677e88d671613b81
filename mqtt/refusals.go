package mqtt

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"regexp"

	"edged/internal/access/refusals"
	"edged/internal/mqtt/mqttsession"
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
	kind   refusals.Kind
	reason string
}

func (e *explainedError) Unwrap() error { return e.error }

// takenOverBy returns mqttsession.ErrTakenOver for a connection whose id goes to a connection from host.
func takenOverBy(host string) error {
	reason := "a connection from " + cmp.Or(host, "an unknown address") + " has taken over the client id"
	return &explainedError{mqttsession.ErrTakenOver, refusals.TakenOver, reason}
}

// quotedText matches what the verb %q writes.
var quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// classify returns the kind and the reason of a refusal. The kind is empty for an error that is no refusal, such as
// that of a client that has left or of a node that stops.
func classify(err error) (kind refusals.Kind, reason string) {
	if explained, ok := errors.AsType[*explainedError](err); ok {
		return explained.kind, explained.reason
	}
	switch mqttsession.CodeOf(err) {
	case mqtt.Malformed, mqtt.ProtocolError, mqtt.BadAlias, mqtt.BadVersion, mqtt.BadClientID, mqtt.BadTopic,
		mqtt.BadFilter, mqtt.BadPayload:
		// After a wrong length, the text that the parser quotes is a part of the password or the payload.
		return refusals.Malformed, quotedText.ReplaceAllLiteralString(err.Error(), `"…"`)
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
	if mqttsession.CodeOf(err) != mqtt.NotAuthorized {
		return err
	}
	return &explainedError{err, refusals.Password, err.Error()}
}

// turnedAway counts a refusal of a client that has sent its CONNECT.
func (c *conn) turnedAway(kind refusals.Kind, reason string) {
	_, alias := c.identity.scope.Split()
	r := refusals.Refusal{Kind: kind, Address: c.identity.Host, User: cmp.Or(c.identity.Name, alias), Reason: reason}
	// An id that the node has made differs for each connection, and tells the owner nothing.
	if c.s.ID != assignedID(c.s.Owner) {
		r.Client = c.s.ID
	}
	c.srv.turnedAway(r)
}

// countRefusal is turnedAway for an error, if the error is a refusal. The reason begins with prefix.
func (c *conn) countRefusal(prefix string, err error) {
	if kind, reason := classify(err); kind != "" {
		c.turnedAway(kind, prefix+reason)
	}
}

// countRefusedConnect counts a connection that is not accepted, under the names in its first packet, which may be nil.
func (c *conn) countRefusedConnect(first *mqtt.Packet, err error) {
	kind, reason := classify(err)
	if kind == "" {
		return
	}
	r := refusals.Refusal{Kind: kind, Address: c.identity.Host, User: c.identity.Name, Reason: reason}
	if first != nil && first.Connect != nil {
		r.User = cmp.Or(first.Connect.User, r.User)
		r.Client = first.Connect.ClientID
	}
	c.srv.turnedAway(r)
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
		err = &explainedError{err, refusals.Malformed, "the first packet is incomplete, or is not MQTT"}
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
	return &explainedError{err, refusals.Malformed, "a WebSocket frame is not valid"}
}

// refusedUpgrade counts an HTTP request that has opened no WebSocket.
func (s *Server) refusedUpgrade(host, reason string) {
	s.turnedAway(refusals.Refusal{
		Kind: refusals.Malformed, Address: host, Reason: reason,
		Advice: "Connect by MQTT, or by a WebSocket with the subprotocol mqtt. The page has a port of its own.",
	})
}
