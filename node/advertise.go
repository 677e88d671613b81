package node

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"edged/internal/access/pairer"
	"edged/internal/base/bind"
	"edged/internal/cluster/routes"
	"edged/node/board"
	"edged/node/config"
)

// How often a node checks its own address, besides when the kernel reports a change. A board boots before its network is
// up, DHCP may change the address at any time, and a name may resolve to another one without the kernel noticing.
const (
	maxAddrFailures = 5 // checks in a row that fail before a warning
)

// advertisedAddr is the address at which others find this node.
type advertisedAddr struct {
	atomic.Pointer[config.Place]
	checking sync.Mutex // one search at a time
	// wakeup has the capacity 1, so that a wake during a search causes one more search.
	wakeup chan struct{}
}

// wake makes followAddr search again. It does not block.
func (a *advertisedAddr) wake() {
	select {
	case a.wakeup <- struct{}{}:
	default:
	}
}

// findAddr sets the address with which the node starts. A name that is slow to resolve is left to followAddr.
func (n *Node) findAddr() error {
	nw := n.opts.network
	nw.Resolve = func(name string) (netip.Addr, bool) { return resolveHastily(n.opts.network, name) }
	p, err := pairer.Advertised(n.cfg, n.dataDir(), nw, nil)
	if err != nil {
		return err
	}
	n.advertised.wakeup = make(chan struct{}, 1)
	n.advertised.Store(&p)
	return nil
}

// resolveHastily gives up after bind.StartTimeout. The lookup then ends by its own timeout.
func resolveHastily(nw config.Network, name string) (netip.Addr, bool) {
	found := make(chan netip.Addr, 1)
	go func() {
		defer close(found)
		if addr, ok := nw.Resolve(name); ok {
			found <- addr
		}
	}()
	select {
	case addr, ok := <-found:
		return addr, ok
	case <-time.After(bind.StartTimeout):
		return netip.Addr{}, false
	}
}

// isOwnAddr reports whether a native address is the one that this node advertises, or the one that the metadata still
// has for this node alone.
func (n *Node) isOwnAddr(addr string) bool {
	if addr == n.reachable(n.ports.native.Addr()) {
		return true
	}
	registered := false
	for _, member := range n.view.Picture().NodesSorted() {
		if member.NativeAddr != addr {
			continue
		}
		if member.ID != n.view.Self() {
			return false
		}
		registered = true
	}
	return registered
}

// addrForAdvice returns the native address for texts that other machines store. Such a machine can be in contact while
// this node still advertises loopback: the network has just appeared, or the interface of advertise is another one.
func (n *Node) addrForAdvice() string {
	native := n.ports.native.Addr()
	if p := n.advertised.Load(); !p.Provisional || p.Host != p.IP {
		return n.reachable(native)
	}
	withoutSettings, err := config.Default().Place(n.opts.network)
	if err != nil {
		return n.reachable(native)
	}
	return config.WithPort(withoutSettings.Host, portOf(native))
}

// followAddr keeps the address of this node up to date for others, until the node stops.
func (n *Node) followAddr(ctx context.Context) {
	if p := n.advertised.Load(); p.Provisional {
		n.log.Warn("nobody finds this node yet", "advertise", p.Host, "why", p.Why)
	}
	if !n.advertised.Load().MayChange {
		return
	}
	changes, every := networkChanges(ctx, &n.wg), routes.CheckInterval
	if changes == nil {
		every = routes.PollInterval
	}
	pause := routes.SettlePause // something may have changed before the kernel was asked
	for failures := 0; n.advertised.Load().MayChange; {
		select {
		case <-time.After(pause):
		case <-n.advertised.wakeup:
		case <-changes:
			time.Sleep(routes.SettlePause)
		case <-ctx.Done():
			return
		}
		err := n.checkAddr()
		if err == nil {
			failures, pause = 0, every
			continue
		}
		pause = routes.PollInterval
		if failures++; failures == maxAddrFailures {
			n.log.Warn("cannot tell whether others still find this node", "advertise", n.advertised.Load().Host, "err", err)
		}
	}
}

// checkAddr checks the address once, and announces a new one.
func (n *Node) checkAddr() error {
	n.advertised.checking.Lock()
	defer n.advertised.checking.Unlock()
	now := *n.advertised.Load()
	next, err := pairer.Advertised(n.cfg, n.dataDir(), n.opts.network, &now)
	if err != nil || next == now {
		return err
	}
	return n.announceAddr(next)
}

// announceAddr announces a new address: to nodes by gossip, to clients by the metadata, to scripts and people on this
// machine by addresses.json and an event.
func (n *Node) announceAddr(p config.Place) error {
	if err := n.gossip.Move(p.IP); err != nil {
		return err // the next check tries again
	}
	before := n.advertised.Swap(&p)
	n.infoEvent(board.EventNetwork, fmt.Sprintf("others find this node at %s now (%s), before at %s", p.Host, p.Why, before.Host))
	n.wake()
	n.pairer.Wake()
	if n.opts.FS != nil {
		return nil
	}
	return n.writeAddresses()
}
