package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"edged/record"
)

// incarnation identifies the newest process of a node that has connected.
type incarnation struct {
	instance record.InstanceID
	boot     record.BootID
	counter  uint64
}

const maxSeen = 4096 // node ids of our cluster remembered until we stop

// dial connects and returns a connection that both sides have accepted. want is the expected node, or 0 for any. The
// context bounds the handshake, not the connection.
func (t *Transport) dial(ctx context.Context, addr string, p purpose, want record.NodeID) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, t.limits.Handshake)
	defer cancel()
	nc, err := t.cfg.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	c, err := t.open(nc)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { c.close(context.Cause(ctx)) })
	err = t.dialHandshake(c, p, want)
	if !stop() {
		err = fmt.Errorf("in the handshake: %w", context.Cause(ctx))
	}
	if err != nil {
		c.close(err)
		return nil, err
	}
	return c, nil
}

// dialHandshake is the dialer's side of the handshake.
func (t *Transport) dialHandshake(c *conn, p purpose, want record.NodeID) error {
	if err := c.writeHello(p, Magic); err != nil {
		return err
	}
	h, err := c.readHello()
	if err != nil {
		return err
	}
	h.purpose = p
	err = c.check(h)
	if err == nil && want != 0 && h.id.Node != want {
		err = fmt.Errorf("%w: node %d and not node %d", ErrWrongNode, h.id.Node, want)
	}
	if err == nil {
		err = t.remember(h.id)
	}
	if err != nil {
		c.refuse(err)
		return err
	}
	c.remote = h.id
	return c.write(newFrame(frameReady))
}

// acceptHandshake is the acceptor's side of the handshake. The connection must not be used before the dialer has sent
// ready: only then has the dialer accepted us. If why is set, every dialer is refused with it.
func (t *Transport) acceptHandshake(c *conn, why error) (purpose, error) {
	// One deadline covers the whole handshake, so that a client cannot hold the connection by trickling bytes.
	slow := time.AfterFunc(t.limits.Handshake, func() { c.close(errors.New("the handshake took too long")) })
	defer slow.Stop()
	magic := make([]byte, len(Magic))
	if _, err := io.ReadFull(c.r, magic); err != nil || string(magic) != Magic {
		return 0, errors.New("the connection does not begin with the magic of edged nodes")
	}
	h, err := c.readHello()
	if err != nil {
		if errors.Is(err, ErrVersion) {
			c.refuse(err)
		}
		return 0, err
	}
	c.remote = h.id // also of one that is refused
	if err = why; err == nil {
		err = c.check(h)
	}
	if err == nil {
		err = t.checkPurpose(h)
	}
	if err != nil {
		c.refuse(err)
		return 0, err
	}
	if err := c.writeHello(h.purpose, ""); err != nil {
		return 0, err
	}
	typ, payload, err := c.next(maxHello, 0, nil)
	if err != nil {
		return 0, err
	}
	if typ != frameReady {
		return 0, c.refusedBy(typ, payload)
	}
	return h.purpose, t.remember(h.id)
}

func (c *conn) writeHello(p purpose, magic string) error {
	f := newFrame(frameHello, hello{p, c.t.cfg.Identity(), c.t.history()}.encode())
	if err := c.nc.SetWriteDeadline(time.Now().Add(c.t.limits.Write)); err != nil {
		return err
	}
	_, err := c.nc.Write(append(f.appendHeader([]byte(magic)), f.body[0]...))
	return err
}

func (c *conn) readHello() (hello, error) {
	typ, payload, err := c.next(maxHello, 0, nil)
	if err != nil {
		return hello{}, err
	}
	if typ != frameHello {
		return hello{}, c.refusedBy(typ, payload)
	}
	return parseHello(payload)
}

// unexpected turns a frame that should not have come into an error: the other side's if it is one.
func unexpected(typ byte, payload []byte) error {
	if typ == frameRefuse {
		if err, ok := parseError(payload); ok {
			return &RemoteRefusal{err}
		}
	}
	return fmt.Errorf("a frame of type %d was not expected here", typ)
}

// check decides whether we talk to a node at all.
func (t *Transport) check(h hello) error {
	id, p, self := h.id, h.purpose, t.cfg.Identity()
	switch {
	case id.ClusterName != self.ClusterName:
		return fmt.Errorf("%w: node %d is of %q, node %d of %q", ErrClusterName, id.Node, id.ClusterName, self.Node, self.ClusterName)
	case !id.Cluster.IsZero() && !self.Cluster.IsZero() && id.Cluster != self.Cluster:
		return fmt.Errorf("%w: node %d is of cluster %v, node %d of cluster %v", ErrOtherCluster, id.Node, id.Cluster, self.Node, self.Cluster)
	case id.Node == self.Node && id.Boot == self.Boot:
		return ErrSelf
	case id.Node == self.Node:
		return fmt.Errorf("%w (node %d, boot counters %d and %d)", ErrClone, id.Node, id.BootCounter, self.BootCounter)
	case p.isLink() && (id.Cluster.IsZero() || self.Cluster.IsZero()):
		return fmt.Errorf("%w (nodes %d and %d)", record.ErrNotReady, id.Node, self.Node)
	}
	if err := t.checkOnlyProcess(id); err != nil {
		return err
	}
	t.mu.Lock()
	err := t.checkIncarnationLocked(id)
	t.mu.Unlock()
	if t.cfg.Admit != nil {
		err = cmp.Or(t.cfg.Admit(id), err) // a removed node must learn that, however old its disk is
	}
	if err != nil {
		return err
	}
	if err := t.checkHistory(h.history); p.isLink() { // an old disk needs calls to catch up
		return err
	}
	return nil
}

// checkOnlyProcess refuses a node while another process of it is connected. It pings that one for up to Limits.Probe.
func (t *Transport) checkOnlyProcess(id Identity) error {
	s := t.session(id.Node)
	if s == nil || s.remote.Boot == id.Boot {
		return nil
	}
	if s.alive(t.limits.Probe) {
		return fmt.Errorf("%w (node %d lives with boot counter %d, another comes with %d)", ErrClone, id.Node, s.remote.BootCounter, id.BootCounter)
	}
	s.control.close(fmt.Errorf("node %d has restarted", id.Node))
	return nil
}

// checkIncarnationLocked refuses a process that is older than the newest run we know of its node.
func (t *Transport) checkIncarnationLocked(id Identity) error {
	old, known := t.mu.seen[id.Node]
	switch {
	case known && old.instance != id.Instance:
		return fmt.Errorf("%w (node %d is held by instance %v and claimed by %v)", ErrClone, id.Node, old.instance, id.Instance)
	case known && (id.BootCounter < old.counter || id.BootCounter == old.counter && id.Boot != old.boot):
		return fmt.Errorf("%w (node %d was seen in its start %d, which is not connected now, and comes in start %d)", ErrOldLife, id.Node, old.counter, id.BootCounter)
	case !known && len(t.mu.seen) >= maxSeen:
		return fmt.Errorf("%w: %d node ids have been seen since the start of this node", record.ErrLimit, maxSeen)
	}
	return nil
}

// remember makes id the newest incarnation of its node. Call it only after both sides have accepted each other: a
// refused clone must not lock out the true node. Nodes without a cluster are not remembered, because any client can
// claim that.
func (t *Transport) remember(id Identity) error {
	if id.Cluster.IsZero() || id.Cluster != t.cfg.Identity().Cluster {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.checkIncarnationLocked(id); err != nil {
		return err
	}
	t.mu.seen[id.Node] = incarnation{id.Instance, id.Boot, id.BootCounter}
	return nil
}

// checkPurpose decides whether a connection of this purpose is acceptable now.
func (t *Transport) checkPurpose(h hello) error {
	if !h.purpose.isLink() {
		return nil
	}
	if h.purpose == forControl {
		if h.id.Node > t.self {
			return fmt.Errorf("%w: node %d, which node %d does not dial", ErrWrongNode, t.self, h.id.Node) // an address changed hands
		}
		if err := t.roomFor(h.id.Node); err != nil {
			return err
		}
	}
	s := t.session(h.id.Node)
	if h.purpose == forData && (s == nil || s.remote.Boot != h.id.Boot) {
		return fmt.Errorf("%w: the control connection comes first", ErrNotConnected)
	}
	return nil
}
