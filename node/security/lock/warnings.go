package lock

import (
	"fmt"
	"slices"
	"strings"

	"edged/internal/finding"
	"edged/node/config"
	"edged/record"
)

// The codes of the warnings. Scripts read them.
const (
	OpenCluster    finding.Code = "open_cluster"    // The cluster has no users, and it serves other machines.
	OpenGateway    finding.Code = "open_gateway"    // All clients behind a container's gateway get in as the LAN.
	PlainPasswords finding.Code = "plain_passwords" // A port takes passwords from other machines without TLS.
	PublicListener finding.Code = "public_listener" // The internet may reach an MQTT listener for anonymous clients.
	Weaker         finding.Code = "lock_differs"    // One node requires less security of clients than another node.
	Unknown        finding.Code = "lock_unknown"    // A node has not reported what its ports require.
)

// Warning is a gap in the lock, and the step that closes it.
type Warning struct {
	Code finding.Code `json:"code"`
	What string       `json:"what"`
	Do   string       `json:"do"`
}

// requireTLS is the advice for a port that takes connections without TLS.
const requireTLS = "to require TLS on all nodes, type: sudo edgectl cert require tls"

// warnings returns the gaps, the widest first. The result is never nil.
func (c Cluster) warnings() []Warning {
	all := slices.Concat(c.Open(), c.openGateways(), c.publicListeners(), c.plainPasswords(), c.openToDiffers(),
		c.weakerNodes(), c.unknownNodes())
	return append([]Warning{}, all...)
}

// Open returns a warning that says what other machines can do, if the cluster has no users and they reach a port.
func (c Cluster) Open() []Warning {
	open := distinct(c.ports(Port.isOpen), protocolOf)
	isOpen := func(protocol string) bool { return slices.Contains(open, protocol) }
	var can []string
	if slices.ContainsFunc([]string{Native, Kafka, HTTP, MQTT}, isOpen) {
		can = append(can, "read and write")
	} else if isOpen(Metrics) {
		can = append(can, "read the metrics")
	}
	if isOpen(Native) || isOpen(Kafka) {
		can = append(can, "delete topics")
	}
	if isOpen(Native) {
		can = append(can, "take a backup", "remove nodes")
	}
	anyNodeMayJoin := isOpen(Nodes) && isOpen(Gossip)
	if anyNodeMayJoin {
		can = append(can, "add nodes")
	}
	if isOpen(Native) && slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Paired }) {
		can = append(can, "replace the certificate authority")
	}
	if (isOpen(Native) || isOpen(Kafka)) && slices.ContainsFunc(c.Nodes, Node.isOfOlderRelease) {
		can = append(can, "become the first admin")
	}
	if c.HasUsers || len(can) == 0 {
		return nil
	}
	what := "there are no users, so any machine on the network can " + sentence(can)
	if c.refusesSomewhere() {
		what += ", at " + c.waysIn()
	}
	if i := slices.IndexFunc(c.Nodes, Node.isOpenToInternet); i >= 0 {
		what += fmt.Sprintf("; %s has the public address %s, so the whole internet can too unless your router blocks "+
			"it",
			c.nameOf(c.Nodes[i]), c.Nodes[i].PublicAddress)
	}
	do := "to close the cluster, type: sudo edgectl user add NAME"
	if anyNodeMayJoin && len(c.Nodes) > 1 { // Nodes that cannot prove to each other who they are refuse a first user.
		do = "first give all nodes the same cluster-secret-file, and reload them; then, " + do
	}
	return []Warning{{OpenCluster, what, do}}
}

// isOfOlderRelease reports whether a node that has answered is of a release without the setting open-to.
func (n Node) isOfOlderRelease() bool { return len(n.Ports) > 0 && len(n.OpenTo) == 0 }

// isOpenToInternet reports whether a node has a public address, and lets in senders at any address.
func (n Node) isOpenToInternet() bool {
	isEverywhere := func(entry string) bool { return entry == "all" || config.OpenNetwork(entry).Bits() == 0 }
	return n.PublicAddress != "" && (n.isOfOlderRelease() || slices.ContainsFunc(n.OpenTo, isEverywhere))
}

// refusesSomewhere reports whether a port refuses other machines for lack of users.
func (c Cluster) refusesSomewhere() bool {
	return len(c.ports(func(p Port) bool { return p.NodesOnly })) > 0
}

// waysIn names the ports at which other machines need no credential, or returns "". A node that refuses them nowhere
// stands for its ports.
func (c Cluster) waysIn() string {
	var ways []string
	for _, n := range c.Nodes {
		refuses := slices.ContainsFunc(n.Ports, func(p Port) bool { return p.NodesOnly })
		for _, p := range n.Ports {
			way := c.nameOf(n)
			if refuses {
				way = fmt.Sprintf("%s port %d of %s", p.Protocol, p.Number, way)
			}
			if p.needsNoCredential() && !slices.Contains(ways, way) {
				ways = append(ways, way)
			}
		}
	}
	return list(ways)
}

// needsNoCredential reports whether a client on another machine gets in as it is, although rules may bind it.
func (p Port) needsNoCredential() bool {
	isForClients := p.Protocol != Nodes && p.Protocol != Gossip
	takesAnonymous := p.Anonymous && !p.Loopback && !p.Certificate
	return isForClients && (p.isOpen() || takesAnonymous)
}

// closed says how other machines get in, if the cluster has no users and a port refuses them. It calls the cluster
// closed only if every node has said so of all its ports.
func (c Cluster) closed() *Warning {
	if !c.refusesSomewhere() {
		return nil
	}
	w := &Warning{Do: "to let others in, type: sudo edgectl user add NAME"}
	ways := c.waysIn()
	silent := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.State != Running })
	switch {
	case ways != "":
		w.What = "there are no users, and other machines get in without a password at " + ways
		w.Do = "to let them in elsewhere by password, type: sudo edgectl user add NAME"
	case silent >= 0:
		w.What = "there are no users, so the nodes that answer refuse other machines; it is not known whom " +
			c.nameOf(c.Nodes[silent]) + " serves"
	default:
		w.What = "there are no users, so only the machines of the nodes are served"
	}
	byFile := c.ports(func(p Port) bool { return p.Protocol == MQTT && p.Password && !p.NodesOnly && !p.Loopback })
	if len(byFile) > 0 {
		w.What += "; the users of mqtt-users get in by MQTT on " + list(distinct(byFile, nodeOf))
	}
	return w
}

// RefusesMQTT reports whether an MQTT port of a node refuses other machines for lack of users.
func (c Cluster) RefusesMQTT(id record.NodeID) bool {
	refuses := func(p Port) bool { return p.Protocol == MQTT && p.NodesOnly }
	return slices.ContainsFunc(c.Nodes, func(n Node) bool {
		return n.ID == id && slices.ContainsFunc(n.Ports, refuses)
	})
}

// openGateways names the containers whose gateway may pass on any sender. The host's own clients come from the gateway
// too, so the node cannot refuse that address.
func (c Cluster) openGateways() (all []Warning) {
	for _, n := range c.Nodes {
		if n.OpenGateway == "" {
			continue
		}
		what := fmt.Sprintf("%s runs in a container, and open-to = lan admits its gateway %s; Docker passes IPv6 "+
			"clients on from that address, also those of the internet", c.nameOf(n), n.OpenGateway)
		do := fmt.Sprintf("type: edgectl user add NAME; or publish the ports on IPv4 only, as in "+
			"-p 0.0.0.0:1883:1883, and add %s/32 to open-to", n.OpenGateway)
		all = append(all, Warning{OpenGateway, what, do})
	}
	return all
}

// publicListeners names the MQTT listeners at which the internet needs no password, with or without users.
func (c Cluster) publicListeners() (all []Warning) {
	for _, n := range c.Nodes {
		for _, p := range n.Ports {
			if !p.PublicAnonymous {
				continue
			}
			what := fmt.Sprintf("MQTT port %d of %s takes anonymous clients at the public address %s, "+
				"so the whole internet gets in unless your router blocks it", p.Number, c.nameOf(n), n.PublicAddress)
			const do = "give that mqtt-listener a private address, or remove its option anonymous, and restart"
			all = append(all, Warning{PublicListener, what, do})
		}
	}
	return all
}

// openToDiffers names two nodes that serve different machines without a password.
func (c Cluster) openToDiffers() []Warning {
	nodes := slices.DeleteFunc(slices.Clone(c.Nodes), func(n Node) bool { return len(n.OpenTo) == 0 })
	i := slices.IndexFunc(nodes, func(n Node) bool { return !slices.Equal(n.OpenTo, nodes[0].OpenTo) })
	if c.HasUsers || i < 0 {
		return nil
	}
	what := fmt.Sprintf("open-to is %s on %s, and %s on %s",
		list(nodes[0].OpenTo), c.nameOf(nodes[0]), list(nodes[i].OpenTo), c.nameOf(nodes[i]))
	const do = `set the same on all nodes, and type there: sudo edged reload; ` +
		`a paired node keeps the setting that it was given, until its own settings say open-to = "none"`
	return []Warning{{Weaker, what, do}}
}

// sentence joins phrases with commas, and with "and" before the last.
func sentence(phrases []string) string {
	last := len(phrases) - 1
	if last == 0 {
		return phrases[0]
	}
	return strings.Join(phrases[:last], ", ") + ", and " + phrases[last]
}

// plainPasswords names the ports to which clients send the password itself. Kafka and native clients use SCRAM.
func (c Cluster) plainPasswords() []Warning {
	plain := c.ports(func(p Port) bool {
		sendsPassword := p.Password && slices.Contains([]string{HTTP, Metrics, MQTT}, p.Protocol)
		return sendsPassword && !p.TLS && !p.Loopback && !p.NodesOnly
	})
	if len(plain) == 0 {
		return nil
	}
	names := distinct(plain, func(p nodePort) string { return p.Protocol + " " + numberOf(p) })
	what := fmt.Sprintf("passwords can cross the network without TLS, to %s on %s",
		list(names), list(distinct(plain, nodeOf)))
	do := requireTLS + "; an mqtt-listener with tls=off or tls=optional is exempt"
	isUnpaired := func(n Node) bool { return n.State == Running && !n.Paired }
	if len(c.Nodes) > 1 && slices.ContainsFunc(c.Nodes, isUnpaired) { // The command makes no certificate for them.
		do = "first give each node a certificate, if it has none: `edgectl cert --help` says how; then, " + do
	}
	return []Warning{{PlainPasswords, what, do}}
}

// least returns what every port of a protocol requires on a node. It returns false if other machines reach none.
func (n Node) least(protocol string) (needs []string, isReachable bool) {
	for _, p := range n.Ports {
		if p.Protocol != protocol || p.Loopback {
			continue
		}
		words := p.words()
		if p.Anonymous && p.Password {
			words = words[1:]
		}
		if !isReachable {
			needs = words
		}
		needs = slices.DeleteFunc(needs, func(need string) bool { return !slices.Contains(words, need) })
		isReachable = true
	}
	return needs, isReachable
}

// lacks returns what another node requires for a protocol, and a node does not.
func (c Cluster) lacks(n Node, protocol string) (missing []string) {
	own, isReachable := n.least(protocol)
	if !isReachable {
		return nil
	}
	for _, other := range c.Nodes {
		theirs, _ := other.least(protocol)
		for _, need := range theirs {
			if !slices.Contains(own, need) && !slices.Contains(missing, need) {
				missing = append(missing, need)
			}
		}
	}
	return missing
}

// weakerNodes names each node through which clients get around the requirement of another node.
func (c Cluster) weakerNodes() (all []Warning) {
	for _, n := range c.Nodes {
		var gaps []string
		for _, protocol := range []string{Native, Kafka, HTTP, MQTT} {
			if missing := c.lacks(n, protocol); len(missing) > 0 {
				gaps = append(gaps, fmt.Sprintf("no %s for %s", strings.Join(missing, " or "), protocol))
			}
		}
		if len(gaps) > 0 {
			what := fmt.Sprintf("%s differs from another node: it requires %s", c.nameOf(n), strings.Join(gaps, ", "))
			all = append(all, Warning{Weaker, what, "on both nodes, compare the output of: sudo edged config show"})
		}
	}
	return all
}

// unknownNodes names the nodes for which the rows do not speak.
func (c Cluster) unknownNodes() (all []Warning) {
	names := map[State][]string{}
	for _, n := range c.Nodes {
		names[n.State] = append(names[n.State], c.nameOf(n))
	}
	if away := names[Away]; len(away) > 0 {
		what := "the lock of " + list(away) + " is not known: away, or no answer in time"
		all = append(all, Warning{Unknown, what, "look again when every node answers"})
	}
	return all
}
