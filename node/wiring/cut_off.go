package wiring

import (
	"fmt"
	"net/netip"
	"strings"

	"edged/node/address"
	"edged/node/config"
	"edged/node/metadata"
	"edged/node/repair/split"
	"edged/node/security/trust"
	"edged/storage"
)

// This file keeps a member from starting that would refuse the other nodes of its cluster. Such a member would look
// as if it ran, and an upgrade that went on to the next node would stop the cluster.

// checkNotCutOff returns an error if the settings admit none of the cluster's other machines. It only reads the data,
// so the previous release can still start on it.
func (b *base) checkNotCutOff() error {
	if !trust.AdmitsOnlyOwnMachine(b.cfg) {
		return nil
	}
	self, others := b.storedNodesWithoutUsers()
	var refused []string
	for _, other := range others {
		if !trust.IsOwnMachine(b.addressOf(other, self)) {
			refused = append(refused, other.Name+" at "+other.Host)
		}
	}
	if len(refused) == 0 {
		return nil
	}
	const format = "this node would refuse the other nodes of its cluster (%s), because it has no cluster secret; " +
		`put the line open-to = ["lan"] at the top of its settings file, or set EDGED_OPEN_TO=lan, ` +
		"and start it again. Its data is unchanged. " +
		"To close the site afterwards, give all nodes the same cluster-secret-file"
	return config.BeyondRestart(fmt.Errorf(format, strings.Join(refused, ", ")))
}

// addressOf returns the address of another node, or the invalid address if its name does not resolve.
func (b *base) addressOf(other, self *metadata.Node) netip.Addr {
	// Nodes that have shared an address share a machine, also if that machine has another address by now.
	if other.Host == self.Host {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	if addr, err := netip.ParseAddr(other.Host); err == nil {
		return addr
	}
	addr, _ := address.ResolveHastily(b.opts.network, other.Host)
	return addr
}

// storedNodesWithoutUsers returns this node and the other nodes, as the disk has them. It returns no node for a cluster
// with users, where open-to has no effect, and for data that cannot be read: the start that follows reports why.
func (b *base) storedNodesWithoutUsers() (self *metadata.Node, others []*metadata.Node) {
	identity, err := storage.ReadIdentity(b.cfg.DataDir, b.fs())
	if err != nil {
		return nil, nil
	}
	store, err := storage.Open(b.cfg.DataDir, b.fs(), storage.Options{ReadOnly: true})
	if err != nil {
		return nil, nil
	}
	defer func() { _ = store.Close() }() // It was only read.
	picture, err := split.StoredMetadata(store)
	if err != nil || picture.Policy().Closed() || picture.Node(identity.Node) == nil {
		return nil, nil
	}
	for _, n := range picture.NodesSorted() {
		if n.ID != identity.Node {
			others = append(others, n)
		}
	}
	return picture.Node(identity.Node), others
}
