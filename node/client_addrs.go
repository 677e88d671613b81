package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"edged/internal/base/nearest"
	"edged/internal/base/subject"
	"edged/internal/progress"
	"edged/internal/rpc"
	"edged/metadata"
	"edged/record"
	"edged/transport/kafka"
	"edged/transport/peer"
	"edged/transport/wire"
)

// callOffer tells another node where clients may be sent for this node. Releases before 0.5 do not know the call.
const callOffer = rpc.Call[nearest.Offer, rpc.Nothing](rpc.Offer)

// offerRetryPause is the time until an offer that did not arrive is sent again.
const offerRetryPause = time.Second

// clientAddrs holds the addresses that clients are sent to; see package nearest.
type clientAddrs struct {
	book   nearest.Book
	wakeup chan struct{} // It has a token when a node has connected or made an offer, or the certificate has changed.
}

func (c *clientAddrs) wake() {
	select {
	case c.wakeup <- struct{}{}:
	default:
	}
}

// connected notes that another node has connected, which may lack the offer of this node.
func (c *clientAddrs) connected(id peer.Identity) {
	c.book.Connected(id.Node, id.Boot)
	c.wake()
}

func (n *Node) handleOffer(_ context.Context, from peer.Identity, offer nearest.Offer) (rpc.Nothing, error) {
	err := n.clientAddrs.book.Learn(from.Node, from.Boot, offer)
	n.clientAddrs.wake() // The node may be out of reach for some clients now.
	return rpc.Nothing{}, err
}

// clientHosts returns the addresses of this node that its certificate has to name.
func (n *Node) clientHosts() (hosts []string) {
	for _, a := range n.clientAddrs.book.Own().Addresses {
		hosts = append(hosts, a.Prefix.Addr().String())
	}
	if shared := n.shared.get(); shared.IsValid() {
		hosts = append(hosts, shared.String())
	}
	return hosts
}

func (n *Node) listOffers(context.Context, struct{}) (map[record.NodeID]nearest.Offer, error) {
	return n.clientAddrs.book.All(n.view.Self()), nil
}

// offeredListeners returns the listeners that are named by their address on each client's network.
func (n *Node) offeredListeners() (listeners []nearest.Listener) {
	simulated := n.stateDir() == ""
	if n.cfg.Advertise != "" || simulated {
		return nil
	}
	if listensEverywhere(n.cfg.NativeAddr) {
		listeners = append(listeners, nearest.Native)
	}
	if listensEverywhere(n.cfg.KafkaAddr) && n.cfg.KafkaAdvertise == "" && !n.cfg.IsWitness() {
		listeners = append(listeners, nearest.Kafka)
	}
	if listensEverywhere(n.cfg.HTTPAddr) {
		listeners = append(listeners, nearest.HTTP)
	}
	return listeners
}

func listensEverywhere(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	return err == nil && (host == "" || net.ParseIP(host).IsUnspecified())
}

// updateOffer reads the addresses of this machine into the offer of this node.
func (n *Node) updateOffer() error {
	listeners := n.offeredListeners()
	if len(listeners) == 0 {
		return nil
	}
	all, err := machineAddresses()
	if err != nil {
		return fmt.Errorf("reading the addresses of this machine: %w", err)
	}
	offered := nearest.Offered(all)
	if keys := n.ports.trust.Keys(); keys != nil {
		for i, a := range offered {
			offered[i].Uncertified = keys.Covers(a.Prefix.Addr().String()) != nil
		}
	}
	if n.clientAddrs.book.SetOwn(listeners, offered) {
		n.pairer.Wake() // The certificate may lack a new address.
	}
	return nil
}

// machineAddresses returns the addresses of the interfaces that are up and have a link.
func machineAddresses() (all []nearest.Address, _ error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	const working = net.FlagUp | net.FlagRunning
	for _, in := range interfaces {
		if in.Flags&working != working {
			continue
		}
		addrs, err := in.Addrs()
		if err != nil {
			return nil, err
		}
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				all = append(all, nearest.Address{Interface: in.Name, Prefix: prefix})
			}
		}
	}
	return all, nil
}

// runOffers keeps the offer of this node current, here and on the connected nodes, until the node stops.
func (n *Node) runOffers(ctx context.Context) {
	loop := n.progress.Loop(progress.Metadata, "the announcement of this node's addresses for clients",
		"check the network between the nodes with edgectl doctor").About(subject.None())
	defer loop.Progress()
	var changes <-chan struct{}
	offers := len(n.offeredListeners()) > 0
	if offers {
		changes = networkChanges(ctx, &n.wg)
	}
	delivered := map[record.NodeID]delivery{}
	before := n.view.Picture()
	for {
		now := n.view.Picture()
		n.clientAddrs.book.Forget(func(id record.NodeID) bool { return before.Node(id) != nil && now.Node(id) == nil })
		before = now
		err := n.updateOffer()
		n.ports.kafkaServer.ReviewProxying(n.proxies)
		err = errors.Join(err, n.sendOffer(ctx, delivered))
		var again <-chan time.Time
		switch {
		case err != nil:
			again = time.After(offerRetryPause)
		case changes != nil:
			again = time.After(addrCheckInterval)
		case offers:
			again = time.After(addrPollInterval)
		}
		if err != nil {
			loop.Blocked(err)
		} else {
			loop.Progress()
		}
		select {
		case <-again:
		case <-n.clientAddrs.wakeup:
		case <-changes:
			progress.Sleep(ctx, settlePause)
		case <-ctx.Done():
			return
		}
	}
}

// delivery is the version of this node's offer that one boot of another node has got.
type delivery struct {
	boot    record.BootID
	version int64
}

// sendOffer sends the offer of this node to the connected nodes that lack it, and updates delivered.
func (n *Node) sendOffer(ctx context.Context, delivered map[record.NodeID]delivery) error {
	offer := n.clientAddrs.book.Own()
	if len(offer.Listeners) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	peers := slices.DeleteFunc(n.peers.Peers(), func(p peer.Status) bool { return !p.Up })
	failures := make([]error, len(peers))
	var wg sync.WaitGroup
	for i, p := range peers {
		if delivered[p.Node] == (delivery{p.Identity.Boot, offer.Version}) {
			continue
		}
		wg.Go(func() {
			_, err := callOffer.Send(ctx, n.peers, p.Node, offer)
			if err != nil && !errors.Is(err, record.ErrUnsupported) {
				failures[i] = fmt.Errorf("%s: %w", n.view.NodeText(p.Node), err)
			}
		})
	}
	wg.Wait()
	clear(delivered)
	for i, p := range peers {
		if failures[i] == nil {
			delivered[p.Node] = delivery{p.Identity.Boot, offer.Version}
		}
	}
	return errors.Join(failures...)
}

// addrFor returns the host:port at which a client finds a listener of a node.
func (n *Node) addrFor(client nearest.Client, node record.NodeID, l nearest.Listener, registered string) string {
	target := nearest.Target{Node: node, Self: node == n.view.Self(), Listener: l, Registered: registered}
	return n.clientAddrs.book.AddrFor(client, target)
}

// kafkaListenersFor returns the Kafka listeners of a node, with the default listener at its address for a client.
func (n *Node) kafkaListenersFor(client nearest.Client, node record.NodeID, listeners string) string {
	first, _, _ := strings.Cut(listeners, ",")
	return n.addrFor(client, node, nearest.Kafka, first) + listeners[len(first):]
}

// readdressKafka is serve.Config.Readdress.
func (n *Node) readdressKafka(at kafka.Listener, node record.NodeID, listeners string) string {
	switch {
	case at.Name != "" || listeners == "":
		return listeners
	case n.shared.is(at.Local): // Whichever node holds the address serves the client.
		return net.JoinHostPort(n.shared.get().String(), strconv.Itoa(int(portOf(n.ports.kafka[0].ln.Addr()))))
	case n.isOutOfReach(at, node, listeners):
		return ""
	}
	return n.kafkaListenersFor(n.kafkaClient(at), node, listeners)
}

func (n *Node) kafkaClient(at kafka.Listener) nearest.Client {
	client := nearest.ClientAt(at.Local, at.Remote)
	client.ChecksCertificate = at.Encrypted
	client.ForgetsEntry = true
	if at.Encrypted && client.Local.IsLoopback() {
		keys := n.ports.trust.Keys()
		client.ForgetsEntry = keys != nil && keys.Covers(client.Local.String()) == nil
	}
	return client
}

// readdressNative is wire.Config.Readdress. Native clients check the authority of a certificate, not its addresses.
func (n *Node) readdressNative(nc net.Conn, node wire.Node) wire.Node {
	client := nearest.ClientAt(nc.LocalAddr().String(), nc.RemoteAddr().String())
	if n.isOnOtherNode(client) {
		return node
	}
	node.Native = n.addrFor(client, node.ID, nearest.Native, node.Native)
	node.HTTP = n.addrFor(client, node.ID, nearest.HTTP, node.HTTP)
	node.Kafka = n.kafkaListenersFor(client, node.ID, node.Kafka)
	return node
}

// isOnOtherNode reports whether a client is on the machine of another node. Such a client reaches the registered
// addresses, and needs them if it comes by that node's Unix socket, which passes connections on to no others.
func (n *Node) isOnOtherNode(client nearest.Client) bool {
	registeredThere := func(node *metadata.Node) bool {
		return node.ID != n.view.Self() && node.Host == client.Remote.String()
	}
	return n.clientAddrs.book.IsOfOtherNode(client.Remote) ||
		slices.ContainsFunc(n.view.Picture().NodesSorted(), registeredThere)
}
