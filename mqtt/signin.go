package mqtt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"edged/internal/listener"
	"edged/internal/mqtt/mqttstate"
	"edged/login"
	"edged/record"
	"edged/rights"
	"edged/transport/mqtt"
)

// Listener says how the clients of one listener sign in. The zero value is the listener of mqtt-addr.
type Listener struct {
	// Caller replaces Config.Caller, unless it is nil.
	Caller func(net.Conn) login.Caller
	// Anonymous and ClientCert are the options of mqtt-listener with these names.
	Anonymous, ClientCert string
	// Rules is the option rules: the name of the rule set that holds on this listener, beside the rules for all
	// listeners. It is empty for none.
	Rules string
	// ClientID is the option client-id. With "user", each client's id is replaced by its user name.
	ClientID string
}

// defaultListener is the listener of Handle and Handler.
var defaultListener = &Listener{}

// IsOpen reports whether every client that reaches a listener has all rights, whatever name it gives.
func (s *Server) IsOpen(l *Listener) bool {
	policy := s.cfg.Desk.Policy()
	if policy.Closed() || s.cfg.Users() != nil {
		return false
	}
	return l.Anonymous == "" || l.Anonymous != listener.AnonymousNo && !policy.HasAnonymousRules()
}

// callerOf returns what the TLS of a new connection shows.
func (s *Server) callerOf(nc net.Conn, l *Listener) login.Caller {
	if l.Caller != nil {
		return l.Caller(nc)
	}
	return s.cfg.Caller(nc)
}

// identityOf returns who a new connection is before its CONNECT.
func (s *Server) identityOf(nc net.Conn, l *Listener) identity {
	who := s.callerOf(nc, l).Who
	who.Host = login.HostOf(nc.RemoteAddr())
	return identity{Who: who, via: l}
}

// fixedID returns the client id that the listener imposes, or "".
func (id identity) fixedID(in *mqtt.Connect) string {
	switch {
	case id.via.ClientID != listener.ClientIDUser:
		return ""
	case id.via.ClientCert == listener.CertUser:
		return id.Name
	}
	return cmp.Or(in.User, id.Name)
}

// signIn finds out who the client is. A WebSocket to an unknown host name needs a password; see checkOrigin.
func (c *conn) signIn(ctx context.Context, in *mqtt.Connect) error {
	if err := c.authenticate(ctx, in); err != nil {
		return err
	}
	alias := ""
	if c.identity.via.Anonymous == listener.AnonymousNamed {
		alias = in.User
	}
	c.identity.scope = mqttstate.NewScope(c.identity.via.Rules, alias)
	ws, ok := c.nc.(*webSocketConn)
	if !ok || ws.unknownHost == nil || c.identity.By == rights.Password || c.identity.By == rights.File {
		return nil
	}
	c.srv.cfg.Desk.Refused(c.identity.Who, "may not use a WebSocket without a password or TLS: %v", ws.unknownHost)
	return &mqtt.Error{Code: mqtt.NotAuthorized, Text: ws.unknownHost.Text}
}

// authenticate applies the options of the client's listener to its CONNECT.
func (c *conn) authenticate(ctx context.Context, in *mqtt.Connect) error {
	desk, l := c.srv.cfg.Desk, c.identity.via
	named := in.HasUser && (in.User != "" || l.Anonymous != listener.AnonymousYes) // some devices always send the field
	policy := desk.Policy()
	switch {
	case c.identity.By == rights.Witness:
		desk.Refused(c.identity.Who, "may not use MQTT")
		return &mqtt.Error{Code: mqtt.NotAuthorized, Text: "this is the certificate of a witness, which only votes"}
	case l.ClientCert == listener.CertUser && c.identity.By != rights.Certificate:
		desk.Refused(c.identity.Who, "connected by MQTT with a certificate whose common name is no valid user name")
		return &mqtt.Error{Code: mqtt.NotAuthorized, Text: "the common name of the certificate is no valid user name"}
	case l.ClientID != "" && c.identity.fixedID(in) == "",
		l.Anonymous == listener.AnonymousNamed && len(in.User) > maxClientID:
		desk.Refused(c.identity.Who, "connected by MQTT without a user name of 1 to %d bytes, which this listener needs", maxClientID)
		return &mqtt.Error{Code: mqtt.NotAuthorized, Text: "the user name is missing or too long"}
	case policy != nil && policy.Unknown:
		return record.ErrNotReady
	case l.ClientCert == listener.CertUser, c.srv.IsOpen(l):
		return nil
	case named && !listener.AllAnonymous(l.Anonymous):
		return c.checkPassword(ctx, in)
	case !listener.AllAnonymous(l.Anonymous) && policy.Closed() && policy.Knows(c.identity.Who): // by its certificate
		return nil
	case l.Anonymous == listener.AnonymousYes || listener.AllAnonymous(l.Anonymous):
		c.identity.Who = rights.Who{By: rights.Anonymous, Host: c.identity.Host}
		return nil
	}
	desk.Refused(c.identity.Who, "connected by MQTT without signing in")
	return &mqtt.Error{Code: mqtt.NotAuthorized, Text: "a user name and a password are needed here"}
}

// checkPassword signs in a user of the cluster, or of the file.
func (c *conn) checkPassword(ctx context.Context, in *mqtt.Connect) error {
	desk, file := c.srv.cfg.Desk, c.srv.cfg.Users()
	who, err := desk.Password(ctx, c.identity.Host, in.User, in.Password, func() bool { return file != nil && file.Check(in.User, in.Password) })
	if errors.Is(err, record.ErrNotSignedIn) {
		return fmt.Errorf("%w%w", &mqtt.Error{Code: mqtt.NotAuthorized}, err) // as mosquitto answers
	} else if err != nil {
		return err
	}
	if who.Host = c.identity.Host; who.By == rights.File {
		who.Key = file.Mark(who.Name)
	}
	c.identity.Who = who
	return nil
}

// signedIn reports whether a sign-in on the client's listener still holds: its user is there with the same password, or
// none is needed. An anonymous client reconnects when its listener opens, to get all rights.
func (c *conn) signedIn(who rights.Who) bool {
	policy, file, l := c.srv.cfg.Desk.Policy(), c.srv.cfg.Users(), c.identity.via
	switch {
	case who.By == rights.Anonymous:
		return !c.srv.IsOpen(l) && policy.Knows(who)
	case who.By == rights.File && file != nil:
		return file.Mark(who.Name) == who.Key && policy.Knows(who)
	case !policy.Closed():
		return c.srv.IsOpen(l) || l.ClientCert == listener.CertUser
	}
	return who.By != rights.File && policy.Knows(who)
}
