package judge

import (
	"fmt"
	"slices"
	"strings"

	"edged/internal/text/brief"
	"edged/internal/text/nodename"
	"edged/transport/wire"
)

// maxPortsNamed bounds the open ports that a warning lists.
const maxPortsNamed = 6

// OpenPorts returns a warning and advice if one port of the cluster requires a password or a certificate, and another
// reaches the same records with neither. Otherwise both are empty. An open loopback port does not count against a
// closed network port.
func OpenPorts(nodes []wire.NodeDescription) (text, do string) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(d wire.NodeDescription) bool { return len(d.Ports) == 0 })
	names := nodename.Book{}
	for _, d := range nodes {
		names[d.ID] = d.Name
	}
	name := func(d wire.NodeDescription, p wire.Port) string {
		if len(nodes) == 1 {
			return fmt.Sprintf("%s (port %d)", p.Protocol, p.Number)
		}
		return fmt.Sprintf("%s (port %d of %s)", p.Protocol, p.Number, names.Of(d.ID))
	}
	var closed wire.Port
	var closedName string
	for _, d := range nodes {
		for _, p := range d.Ports {
			reachesFurther := closed.Loopback && !p.Loopback
			if isClosed(p) && (closedName == "" || reachesFurther) {
				closed = p
				closedName = name(d, p)
			}
		}
	}
	var open []string
	onlyMQTT := true
	for _, d := range nodes {
		for _, p := range d.Ports {
			if !isClosed(p) && (!p.Loopback || closed.Loopback) {
				open = append(open, name(d, p))
				onlyMQTT = onlyMQTT && p.Protocol == "MQTT"
			}
		}
	}
	// Without users, the other ports serve only the nodes' machines. The owner has opened such a listener on purpose.
	isAnonymousListener := onlyMQTT && closed.Protocol != "MQTT" && !closed.Certificate
	if closedName == "" || len(open) == 0 || isAnonymousListener {
		return "", ""
	}
	open = brief.Counted(open, maxPortsNamed)
	const format = "%s needs a %s, but anyone can read and write the same records without one by %s"
	if closed.Certificate {
		do = "to require certificates on every node, type: sudo edgectl cert require cert"
		if onlyMQTT || closed.Protocol == "MQTT" {
			do = "each mqtt-listener has its own options; to close every port, type: edgectl user add NAME"
		}
		return fmt.Sprintf(format, closedName, "certificate", strings.Join(open, ", ")), do
	}
	if closed.Anonymous {
		const format = "%s limits its anonymous clients by rules, but anyone can read and write the same records by %s"
		return fmt.Sprintf(format, closedName, strings.Join(open, ", ")),
			"to close the other ports, type: edgectl user add NAME"
	}
	do = "to close every port, type: edgectl user add NAME"
	if closed.Protocol == "MQTT" {
		return fmt.Sprintf(format, closedName, "password", strings.Join(open, ", ")),
			"mqtt-users guards only MQTT; " + do
	}
	// Users would close all ports, and mqtt-users only those of MQTT. So this port is closed by its node's open-to.
	const partlyOpen = "%s refuses other machines, but they can read and write the same records by %s"
	return fmt.Sprintf(partlyOpen, closedName, strings.Join(open, ", ")), "set the same open-to on all nodes; or, " + do
}

func isClosed(p wire.Port) bool { return p.Password || p.Certificate }
