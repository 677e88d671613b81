package wiring

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strconv"
	"syscall"

	"edged/internal/finding"
	"edged/internal/network/bind"
	"edged/node/address"
	"edged/node/config"
	"edged/node/config/mqttlistener"
	"edged/transport/peer"
)

// listen opens the listener of a setting. An address that is not there yet is no error: see package bind.
func (b *base) listen(setting, addr string) (net.Listener, error) {
	w, err := b.listenWatched(setting, addr)
	if err != nil {
		return nil, err
	}
	return w, nil
}

// listenWatched is listen for a caller that shuts the port.
func (b *base) listenWatched(setting, addr string) (*address.Listener, error) {
	if i := len(b.watched); i < len(b.opts.keptPorts) {
		addr = atPort(addr, b.opts.keptPorts[i])
	}
	cfg := bind.Config{Addr: addr, Listen: b.bindSocket}
	cfg.Bound = func(ln net.Listener) {
		b.log.Info("an address is bound", "setting", setting, "addr", ln.Addr().String())
	}
	if setting == address.InterfaceSetting {
		cfg.Expand = mqttlistener.Resolve
		cfg.Changes = address.NetworkChanges
	}
	port, err := bind.OpenPort(cfg)
	if err != nil {
		return nil, listenError(setting, addr, err)
	}
	w := &address.Listener{
		Listener: port, Port: port, Setting: setting, Configured: addr, Epoch: b.started, Adopt: b.adopt,
	}
	b.watched = append(b.watched, w)
	return w, nil
}

// atPort returns HOST:PORT with another port.
func atPort(addr string, port uint16) string {
	host, _, _ := net.SplitHostPort(addr) // The settings are checked.
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// bindSocket binds one address, on the machine or in a simulator.
func (b *base) bindSocket(ctx context.Context, addr string) (net.Listener, error) {
	if b.opts.Listen != nil {
		return b.opts.Listen(addr)
	}
	var cfg net.ListenConfig
	cfg.SetMultipathTCP(false) // A multipath socket takes no filter, which bind.IgnoreConnects needs.
	return cfg.Listen(ctx, "tcp", addr)
}

// listenError returns an error that names the setting to change, and the address once.
func listenError(setting, addr string, err error) error {
	cause := err
	var op *net.OpError
	if errors.As(err, &op) {
		cause = op.Err
	}
	var call *os.SyscallError
	if errors.As(cause, &call) {
		cause = call.Err
	}
	if port := portForRootOnly(addr, cause); port != 0 {
		const format = "cannot listen at %s (%s): %v; choose a port from %d on, " +
			"or open the ports from %d on to all accounts with `%s`, and start edged again"
		text := fmt.Sprintf(format, addr, setting, cause, firstUnprivilegedPort, port, allowPortCommand(port))
		return &lineError{text, err}
	}
	const format = "cannot listen at %s (%s): %v; choose another with --%s or %s=HOST:PORT, port 0 takes a free one"
	return &lineError{fmt.Sprintf(format, addr, setting, cause, setting, config.Variable(setting)), err}
}

// firstUnprivilegedPort is the lowest port that Linux lets every account bind by default.
const firstUnprivilegedPort = 1024

// portForRootOnly returns the port of an address if Linux has refused to bind it because the port is low, or else 0.
func portForRootOnly(addr string, cause error) uint64 {
	_, text, _ := net.SplitHostPort(addr) // The settings are checked.
	port, _ := strconv.ParseUint(text, 10, 16)
	if runtime.GOOS != "linux" || !errors.Is(cause, syscall.EACCES) || port >= firstUnprivilegedPort {
		return 0
	}
	return port
}

// allowPortCommand returns the command that lets the service bind a low port, now and after each boot. A capability
// would not help: the unit has a user namespace of its own, whose capabilities do not count for the machine's network.
func allowPortCommand(port uint64) string {
	const format = "echo net.ipv4.ip_unprivileged_port_start=%d | sudo tee %s && sudo sysctl -p %[2]s"
	return fmt.Sprintf(format, port, "/etc/sysctl.d/edged.conf")
}

// addListenerFindings adds the listeners that wait for their address.
func (n *Node) addListenerFindings(l *findingList) {
	add := func(setting, addr, cause string) {
		if cause == "" {
			return
		}
		advice := adviceForUnbound(setting, addr)
		if cause == bind.Taken {
			advice = "stop that program, or correct " + setting + " and restart the node"
		}
		l.fail(finding.Address, fmt.Sprintf("nothing listens at %s (%s) yet: %s", addr, setting, cause), advice)
	}
	for _, w := range n.watched {
		add(w.Setting, w.Configured, bind.Missing(w.Port.Listener()))
	}
	add("gossip-addr", n.cfg.GossipAddr, n.gossip.Stats().Unbound)
}

// adviceForUnbound says what to do about a listener that waits for its address.
func adviceForUnbound(setting, addr string) string {
	host, _, _ := net.SplitHostPort(addr) // The settings are checked.
	if _, err := net.InterfaceByName(host); err == nil && setting != address.InterfaceSetting {
		const format = "%s is an interface, which only %s takes; write an address into %s and restart the node"
		return fmt.Sprintf(format, host, address.InterfaceSetting, setting)
	}
	return "bring that network up, or correct " + setting + " and restart the node"
}

// warnOfUnboundListeners logs the listeners that wait for their address.
func (n *Node) warnOfUnboundListeners() {
	var l findingList
	n.addListenerFindings(&l)
	for _, f := range l.all {
		n.log.Warn(f.What)
	}
}

// dialOther connects to the native port of another node. It returns peer.ErrSelf if the address leads to this node, as
// a former node's address may after a restore or a change by DHCP. The handshake would find that out too late: the
// node would first refuse its own credentials, and report a stranger.
func (n *Node) dialOther(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := n.opts.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	if leadsTo(n.ports.native.Addr(), nc.LocalAddr(), nc.RemoteAddr()) {
		_ = nc.Close() // Nothing was sent.
		return nil, peer.ErrSelf
	}
	return nc, nil
}

// leadsTo reports whether an outgoing connection with the given ends has reached a listener of the same machine.
func leadsTo(listener, local, remote net.Addr) bool {
	bound := addrPortOf(listener)
	to := addrPortOf(remote)
	if !to.IsValid() || to.Port() != bound.Port() {
		return false
	}
	staysOnMachine := to.Addr().IsLoopback() || to.Addr() == addrPortOf(local).Addr()
	return staysOnMachine && (to == bound || bound.Addr().IsUnspecified())
}

// addrPortOf returns the zero value for an address that is not IP:PORT.
func addrPortOf(a net.Addr) netip.AddrPort {
	parsed, _ := netip.ParseAddrPort(a.String())
	return parsed
}
