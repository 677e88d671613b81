package mqtt

import (
	"context"
	"fmt"
	"time"

	"edged/login"
	"edged/record"
	"edged/rights"
	"edged/transport/mqtt"
)

const (
	// connectTimeout is how long a connection may take to send CONNECT.
	connectTimeout = 10 * time.Second
	// maxClientID bounds a client id, in bytes.
	maxClientID = 256
	// window is how many messages with QoS 1 and 2 may be under way to a client, and how many of its own are written at a
	// time.
	window = 100
	// receiveMaximum is the Receive Maximum for clients of MQTT 5. It is far above window, because some do not count: their bursts
	// are slowed down. Only QoS 2 can exceed it, since the PUBRELs of a burst come behind all of it.
	receiveMaximum = 5000
	// maxAliases bounds the topic aliases of MQTT 5 in each direction.
	maxAliases = 16
	// reclaimWithin is how long after CONNECT a claim is repeated that lost against another one. Later the client has
	// probably given up, and the other claim is its next connection.
	reclaimWithin = 2 * time.Second
	// maxRefusing bounds the clients that get an answer at one time although there are too many. Others only lose their
	// connection. refuseTimeout is how long such a client has for its CONNECT.
	maxRefusing   = 32
	refuseTimeout = time.Second
)

// refuseBusy answers a client for which there is no room.
func (c *conn) refuseBusy() {
	defer c.srv.refusing.Add(-1)
	if c.srv.refusing.Add(1) > maxRefusing {
		return
	}
	_ = c.nc.SetDeadline(time.Now().Add(refuseTimeout))
	if p, err := c.read(); err == nil && p.Kind == mqtt.CONNECT {
		answer := mqtt.Packet{Kind: mqtt.CONNACK, Code: mqtt.Busy}
		_, _ = c.nc.Write(answer.Append(nil, p.Connect.Version))
	}
}

// begin takes the first packet. It returns nil if the client is accepted.
func (c *conn) begin() error {
	_ = c.nc.SetReadDeadline(time.Now().Add(connectTimeout))
	p, held, err := c.readHeld()
	defer c.share.Release(held) // CONNECT stays in memory while its password waits for a check
	if err == nil && p.Kind != mqtt.CONNECT {
		err = &mqtt.Error{Code: mqtt.ProtocolError, Text: "the first packet is not CONNECT"}
	} else if err == nil {
		err = c.noteLimit(c.connect(p))
	}
	if err == nil {
		c.startKeepAlive()
		return nil
	}
	c.mu.Lock()
	if c.s.reason != nil {
		err = c.s.reason
	}
	c.mu.Unlock()
	if login.News(err) {
		c.srv.cfg.Logger.Info("an MQTT client is refused", "from", c.nc.RemoteAddr(), "client", c.s.id, "err", err)
	}
	if p == nil && codeOf(err) != mqtt.BadVersion {
		return errLeft
	}
	return err
}

// negotiate settles the terms of a CONNECT, and returns the CONNACK that states them.
func negotiate(p *mqtt.Packet, me owner, largestPacket int, maxExpiry uint32) (terms, *mqtt.Packet, error) {
	in, connack := p.Connect, &mqtt.Packet{Kind: mqtt.CONNACK}
	t := terms{
		id: in.ClientID, owner: me, version: in.Version, keepAlive: time.Duration(in.KeepAlive) * time.Second * 3 / 2,
		hasWill: in.Will != nil, bridge: in.Bridge, window: window, maxExpiry: maxExpiry,
	}
	_, wantsAuth := p.Properties.Find(mqtt.AuthMethod)
	switch {
	case len(t.id) > maxClientID:
		return terms{version: t.version}, nil, &mqtt.Error{Code: mqtt.BadClientID, Text: fmt.Sprintf(
			"the client id has %d bytes; at most %d are allowed", len(t.id), maxClientID)}
	case t.id == "" && !in.Clean && t.version != mqtt.V5:
		return t, nil, &mqtt.Error{Code: mqtt.BadClientID, Text: "a client without an id has no session to come back to"}
	case wantsAuth:
		return t, nil, &mqtt.Error{Code: mqtt.BadAuthMethod, Text: "clients authenticate by user name and password only"}
	case t.id == "":
		t.id = fmt.Sprintf("auto-%d-%x-%d", me.Node, uint64(me.Boot), me.Conn)
		connack.Properties = append(connack.Properties, mqtt.Value{ID: mqtt.AssignedClientID, Text: t.id})
	}
	if t.version == mqtt.V5 {
		asked := p.Properties.Number(mqtt.SessionExpiry, 0)
		if t.expiry = min(asked, maxExpiry); t.expiry != asked {
			connack.Properties = append(connack.Properties, mqtt.Value{ID: mqtt.SessionExpiry, Number: t.expiry})
		}
		t.window = int(min(window, p.Properties.Number(mqtt.ReceiveMax, window)))
		t.maxPacket = int(min(2*record.MaxDecompressed, p.Properties.Number(mqtt.MaximumPacketSize, 0)))
		t.aliases = int(min(maxAliases, p.Properties.Number(mqtt.TopicAliasMax, 0)))
		t.noReasons = p.Properties.Number(mqtt.RequestProblemInfo, 1) == 0
		connack.Properties = append(connack.Properties, mqtt.Value{ID: mqtt.ReceiveMax, Number: receiveMaximum},
			mqtt.Value{ID: mqtt.MaximumPacketSize, Number: uint32(largestPacket)},
			mqtt.Value{ID: mqtt.TopicAliasMax, Number: maxAliases})
	} else if !in.Clean {
		t.expiry = maxExpiry
	}
	t.listed = in.ClientID != "" || t.expiry > 0 || t.hasWill // else no other node needs to know of it
	return t, connack, nil
}

func willOf(p *mqtt.Packet) *will {
	if p == nil {
		return nil
	}
	return &will{
		Topic: p.Topic, Payload: p.Payload, QoS: p.QoS, Retain: p.Retain,
		Properties: p.Properties.Without(mqtt.WillDelay), Delay: p.Properties.Number(mqtt.WillDelay, 0),
	}
}

// connect answers CONNECT: the client gets its session, wherever it was before.
func (c *conn) connect(p *mqtt.Packet) (err error) {
	var connack *mqtt.Packet
	c.will = willOf(p.Connect.Will)
	if c.s.terms, connack, err = negotiate(p, owner{c.srv.self, c.srv.connCount.Add(1)}, c.srv.LargestPacket(), c.srv.cfg.SessionExpiry); err != nil {
		c.srv.cfg.Desk.Refused(c.identity.Who, "may not connect by MQTT: %v", err)
		return err
	}
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	if err := c.signIn(ctx, p.Connect); err != nil {
		return err
	}
	if c.publisher.by = c.identity.principal(); c.will != nil && c.may(rights.Write, c.will.Topic) != nil {
		if !c.signedIn(c.identity.Who) {
			return errRights
		}
		c.will, c.s.hasWill = nil, false // like a forbidden publish, it is dropped and recorded
	}
	if err := c.noteArrival(); err != nil {
		return err
	}
	if err := c.account(); err != nil {
		return err
	}
	c.checkWillSize()
	state, err := c.acquireOrProvisional(ctx, p.Connect.Clean)
	if err != nil {
		return err
	}
	if c.s.listed {
		c.handoffEnd = time.Now().Add(syncTimeout)
	}
	connack.SessionPresent = !state.Clean && c.s.version != mqtt.V31
	return c.resume(ctx, connack, &state.sessionState)
}

// register adds the connection to the hub, if its user may have the client id. It returns the connection that it replaces.
func (c *conn) register(ctx context.Context) (earlier *conn, err error) {
	if err = c.mayReplace(ctx); err == nil {
		earlier, err = c.srv.hub.register(c)
	}
	c.registered = err == nil
	return earlier, err
}

// acquire makes the connection the owner of its session, and returns the session once the connection before it has ended.
func (c *conn) acquire(ctx context.Context, clean bool) (storedSession, error) {
	began, none := time.Now(), storedSession{claim: claim{Clean: true}}
	earlier, err := c.register(ctx)
	if err != nil || !c.s.listed {
		return none, err
	}
	if earlier != nil {
		select {
		case <-earlier.done:
		case <-ctx.Done():
			return none, fmt.Errorf("%w: the client's earlier connection is not stored yet", record.ErrBusy)
		}
	}
	if !clean && !c.srv.cfg.Enabled(record.SessionUpdates) {
		// This claim cannot fail, so a table that lags could have it discard a session that another node has just made.
		c.srv.hub.sync(ctx, func(*topic) bool { return false })
	}
	for {
		claimed, err := c.claim(ctx, clean)
		switch {
		case err != nil:
			return none, err
		case claimed:
			return c.awaitHandoff(ctx)
		case time.Since(began) > reclaimWithin:
			return none, errTakenOver
		}
	}
}

// claim writes a claim, and reports whether it took effect. It does not if another came first that this node had not seen.
func (c *conn) claim(ctx context.Context, clean bool) (claimed bool, err error) {
	srv, h := c.srv, c.srv.hub
	c.mu.Lock()
	cl := claim{Owner: c.s.owner, principal: c.identity.principal(), Clean: clean, Expiry: c.s.expiry, Will: c.will, Handoff: true}
	c.mu.Unlock()
	refusal := make(chan error, 1)
	_, err = srv.state.write(ctx, func() (stateRecord, bool) {
		e := h.table.session(c.s.id)
		discard, refused := c.mayTake(e)
		if refused == nil && c.arrival.outdatedBy(e, &cl) {
			refused = errTakenOver
		}
		if refused == nil {
			refused = h.table.roomForClaim(c.s.id, &cl, e, &srv.cfg)
		}
		cl.Clean = cl.Clean || discard ||
			e != nil && (e.expired(time.Now(), srv.cfg.Clock()) || e.Expiry == 0 && !srv.cfg.Enabled(record.SessionUpdates))
		if srv.cfg.Enabled(record.SessionUpdates) {
			cl.Seen = new(h.table.next)
		}
		refusal <- refused
		return stateRecord{key: keyClaim + c.s.id, value: encodeJSON(cl)}, refused == nil
	})
	if err != nil {
		return false, fmt.Errorf("the session is not available now: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return c.claimed > 0, <-refusal
}

// awaitHandoff waits until the connection before has written all that it will, and its will is published.
func (c *conn) awaitHandoff(ctx context.Context) (storedSession, error) {
	h := c.srv.hub
	for {
		h.mu.Lock()
		if e := h.table.session(c.s.id); e != nil && e.Owner == c.s.owner && e.Former == nil {
			defer h.mu.Unlock()
			c.publisher.rank = rankOf(e.Claimed, false)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.s.in.tickets.settled = e.awayFor > ticketSettles
			return e.clone(), nil
		}
		h.mu.Unlock()
		select {
		case <-c.wakeup:
		case <-ctx.Done():
			return storedSession{}, fmt.Errorf("%w: the will of the client's earlier connection is not published yet", record.ErrBusy)
		}
	}
}
