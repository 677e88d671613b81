package mqtt

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"edged/login"
	"edged/record"
	"edged/rights"
	"edged/transport/mqtt"
)

// identity is who a client is, and the address that it comes from.
type identity struct {
	rights.Who
	host string
}

// identityOf returns what a new connection shows.
func (s *Server) identityOf(nc net.Conn) identity {
	return identity{s.cfg.Caller(nc).Who, login.HostOf(nc.RemoteAddr())}
}

// signIn finds out who the client is. The users of the file come beside those of the cluster.
func (c *session) signIn(in *mqtt.Connect) error {
	desk, file := c.s.cfg.Desk, c.s.cfg.Users()
	switch {
	case !desk.Policy().Closed() && file == nil, !in.HasUser && desk.Policy().Closed() && desk.Policy().Knows(c.who.Who):
		return nil
	case !in.HasUser:
		return &mqtt.Error{Code: mqtt.NotAuthorized, Text: "a user name and a password are needed here"}
	}
	ctx, cancel := context.WithTimeout(c.ctx, patience)
	defer cancel()
	who, err := desk.Password(ctx, c.who.host, in.User, in.Password, func() bool { return file != nil && file.Check(in.User, in.Password) })
	if errors.Is(err, record.ErrNotSignedIn) {
		return fmt.Errorf("%w%w", &mqtt.Error{Code: mqtt.BadCredentials}, err)
	}
	c.who.Who = who
	return err
}

// may reports whether the client may read or write what a topic or filter names: topics of MQTT, or a log topic.
func (c *session) may(op rights.Operation, name string) error {
	filter, _, err := splitShare(name)
	if err != nil {
		return nil // it is refused for what it is
	}
	on := rights.Resource{Kind: rights.Message, Name: filter}
	if rest, ok := strings.CutPrefix(filter, kafkaPrefix); ok {
		on.Kind = rights.Topic
		on.Name, _, _ = strings.Cut(rest, "/")
	}
	who := c.who.Who
	who.Client = c.id
	if c.s.cfg.Desk.May(who, op, on) {
		return nil
	}
	return &mqtt.Error{Code: mqtt.NotAuthorized, Text: fmt.Sprintf("this user may not use %.80q", name)}
}

// mayHave reports whether the client may have a session with these subscriptions: one that another user has left may bring
// messages that are not for this one.
func (c *session) mayHave(subs []*subscription) bool {
	for _, sub := range subs {
		if c.may(rights.Read, sub.Filter.Filter) != nil {
			return false
		}
	}
	return true
}

// mayReplace refuses an id under which another user is connected, and not just leaving: taking it ends that connection. An
// admin may.
func (c *session) mayReplace() error {
	s := c.s
	soon, cancel := context.WithTimeout(c.ctx, farewellPatience)
	defer cancel()
	for {
		s.hub.mu.Lock()
		e, moved := s.hub.table.sessions[c.id], s.hub.moved
		free := e == nil || e.Ended || e.User == "" || e.User == c.who.Name || !s.cfg.Alive(e.Owner.Node, e.Owner.Boot)
		s.hub.mu.Unlock()
		if free || s.cfg.Desk.May(c.who.Who, rights.Alter, rights.TheCluster) {
			return nil
		}
		select {
		case <-moved:
		case <-soon.Done():
			return &mqtt.Error{Code: mqtt.NotAuthorized, Text: "another user is connected under this client id"}
		}
	}
}

var errRights = &mqtt.Error{Code: mqtt.NotAuthorized, Text: "the rights of this user were changed"}

// Recheck ends the connections of those who may no longer do what they do, after a change of the users or rules.
func (s *Server) Recheck() {
	for _, c := range s.connected() {
		if !c.mayStay() {
			c.close(mqtt.NotAuthorized, errRights)
		}
	}
}

// mayStay reports whether the client may do what it does. If it may no longer publish its will, it leaves none.
func (c *session) mayStay() bool {
	c.mu.Lock()
	subs := make([]*subscription, 0, len(c.subs))
	for _, sub := range c.subs {
		subs = append(subs, sub)
	}
	silenced := c.will != nil && c.may(rights.Write, c.will.Topic) != nil
	if silenced {
		c.will = nil
	}
	c.mu.Unlock()
	return !silenced && c.s.cfg.Desk.Policy().Knows(c.who.Who) && c.mayHave(subs)
}
