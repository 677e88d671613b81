package wiring

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"edged/internal/network/bind"
	"edged/node/bridge"
	"edged/node/datadir"
	"edged/node/declared"
	"edged/node/security/trust"
	"edged/node/security/users"
	"edged/transport/wire"
	"edged/transport/wrongport"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// openUsers makes the part that changes users, rules and quotas. Trust must exist.
func (n *Node) openUsers() {
	n.users = users.New(users.Config{
		View: n.view, Trust: n.ports.trust, Events: n.eventLog(),
		Member: n.notMember, Propose: n.proposer.Propose,
		EnableFeature: n.features.EnableOnUse,
	})
	n.site = declared.New(declared.Config{
		View: n.view, Features: n.features, Users: n.users, Events: n.eventLog(), Settings: n.live.Load,
		Progress: n.progress, Ready: n.notReady, Propose: n.proposer.Propose,
		Planner: declared.Planner{
			CheckSize: n.checkMessageBytes, Revocations: n.ports.trust.UserRevocations,
			PlanCreate: n.serve.PlanCreate, PlanAlter: n.serve.PlanAlter,
		},
	})
}

// describePorts returns each port that reaches records, and what it demands of a client now. The demands are
// those by which the port admits connections.
func (n *Node) describePorts() (out []wire.Port) {
	password := n.ports.trust.Closed()
	add := func(protocol string, ln net.Listener, password bool, demand trust.Demand) {
		out = append(out, describePort(protocol, ln, password, demand))
	}
	add("native", n.ports.native, password, n.ports.trust.ClientDemand())
	for _, l := range n.ports.kafka {
		add("Kafka", l.ln, password, n.ports.trust.ClientDemand())
	}
	add("HTTP", n.ports.http, password, n.ports.trust.HTTPDemand())
	if n.reach.OpensSharedHTTP() {
		out[len(out)-1].Loopback = false
	}
	for i, p := range out {
		out[i].Password = password || isForNodesOnly(p, n.ports.trust)
	}
	return append(out, n.mqtt.describePorts()...)
}

// isForNodesOnly reports whether a port that asks for no credential refuses all machines but those of the nodes. The
// other machines need a password then, although no user has one yet.
func isForNodesOnly(p wire.Port, tr *trust.Trust) bool {
	return !p.Loopback && !p.Certificate && !tr.Closed() && !tr.IsOpenToOthers()
}

// logWhoIsServed tells the owner of a cluster without users what other machines find. Many clients cannot show that.
func (n *Node) logWhoIsServed() {
	isReached := slices.ContainsFunc(n.describePorts(), func(p wire.Port) bool { return !p.Loopback })
	switch {
	case n.ports.trust.Closed(), !isReached:
	case n.ports.trust.IsOpenToOthers():
		n.log.Warn("there are no users, so the machines of open-to may read, write and delete; "+
			"to end that, type: sudo edgectl user add NAME", "open-to", strings.Join(n.openTo(), ","))
	default:
		n.log.Info("there are no users, so only the machines of the nodes are served; to let others in, type: " +
			"sudo edgectl user add NAME; for devices that cannot send a password, see the setting open-to")
	}
}

// describePort returns the description of one listener.
func describePort(protocol string, ln net.Listener, password bool, demand trust.Demand) wire.Port {
	addr, err := netip.ParseAddrPort(ln.Addr().String())
	return wire.Port{
		Protocol: protocol, Number: int32(bind.PortOf(ln.Addr())),
		Loopback: err == nil && addr.Addr().Unmap().IsLoopback(),
		Password: password, Certificate: demand.Certificate, TLS: demand.TLS,
	}
}

// warnings returns what an operator should change, although the node works.
func (n *Node) warnings() []string {
	return slices.Concat(n.ports.trust.Warnings(), n.pairer.Warnings(), n.witnesses.Warnings(),
		n.readableSecrets(n.bridges.Specs()), n.bridges.Warnings(), n.site.Warnings())
}

// storeFS returns the file system for the store.
func (n *Node) storeFS() vfs.FS {
	if n.opts.FS != nil {
		return n.fs()
	}
	if err := datadir.MakePrivate(n.cfg.DataDir); err != nil {
		n.log.Warn("the data directory cannot be closed to other accounts of this machine", "err", err)
	}
	for _, text := range n.readableSecrets(nil) { // the bridges are not read yet
		n.log.Warn(text)
	}
	return datadir.PrivateFS{FS: n.fs()}
}

// readableSecrets returns a warning for each file with secrets that every account can read. The settings refuse the
// other files of that kind. The files are mqtt-users, upstream-key, the keys of bridges, and the store.
func (n *Node) readableSecrets(specs []bridge.Spec) (out []string) {
	type secretFile struct{ what, path string }
	cfg := n.live.Load()
	files := []secretFile{{"mqtt-users", cfg.MQTTUsers}, {"upstream-key", cfg.UpstreamKey}}
	for _, b := range specs {
		files = append(files, secretFile{"key of bridge " + b.Name, b.Key})
	}
	if st, err := os.Stat(n.stateDir()); err == nil && st.Mode()&datadir.OtherPerms != 0 {
		files = append(files, secretFile{"data-dir", filepath.Join(n.stateDir(), datadir.StoreName)})
	}
	for _, f := range files {
		if st, err := os.Stat(f.path); err == nil && st.Mode()&0o004 != 0 {
			const format = "every account of this machine can read the secrets in %s (%s); type: chmod o-rwx %[1]s"
			out = append(out, fmt.Sprintf(format, f.path, f.what))
		}
	}
	return out
}

// wrongPort returns what refuses a client at the port of another protocol.
func (n *Node) wrongPort() wrongport.Guard {
	return wrongport.Guard{
		Desk: n.ports.auth, IsWitness: n.cfg.IsWitness(),
		MQTTPorts: n.mqtt.describePorts, KafkaPorts: n.describeKafkaPorts,
	}
}

func (n *Node) describeKafkaPorts() (all []wire.Port) {
	for _, l := range n.ports.kafka {
		all = append(all, describePort("Kafka", l.ln, false, n.ports.trust.ClientDemand()))
	}
	return all
}
