package wiring

import (
	"context"

	"edged/gossip"
	"edged/node/bridge/bridges"
	"edged/node/health/drift"
	"edged/node/mqtt/queue"
	"edged/node/security/pairer"
	"edged/node/upstream/uplink"
	"edged/record"
)

// This file wires the parts that reach beyond the cluster.

// openPairer makes the part that pairs with new devices. Trust must exist.
func (n *Node) openPairer() {
	n.pairer = pairer.New(pairer.Config{
		View: n.view, Store: n.store, Trust: n.ports.trust, Progress: n.progress, Events: n.eventLog(), Log: n.log,
		Features: record.SetOf(n.features.Known), Initial: n.cfg, Simulated: n.stateDir() == "", Data: n.dataDir(),
		Network:  n.opts.Dial,
		Settings: n.live.Load, Reload: n.Reload, Stop: n.cancel, Peers: n.peers, Propose: n.proposer.Propose,
		Restarts: n.opts.Reopen && !n.opts.embedded,
		Gossip:   func() *gossip.Gossip { return n.gossip }, SavedMembers: n.savedMembers,
		ClientHosts: n.reach.Guide().Hosts,
		NativeAddr:  func() string { return n.reach.Reachable(n.ports.native.Addr()) }, KafkaAddr: n.kafkaAddr,
		Place: n.reach.AdvertisedPlace, CheckAddr: n.reach.CheckAddr,
		Membership: n.member.Text, LeftBehind: n.split.LeftBehind,
		Cluster: func() record.ClusterID { return n.ident.Get().Cluster },
	})
}

// openUplink makes the part that forwards topics to another cluster. The router must exist.
func (n *Node) openUplink() (err error) {
	n.uplink, err = uplink.New(uplink.Config{
		LocalLog: uplink.LocalLog{
			View: n.view, Serve: n.serve, Router: n.ports.router, Stamps: n.stamps, Times: &n.times,
		},
		Settings: n.cfg, Batches: int(n.memory.Shared / (4 * mib)), Dial: n.opts.Dial,
		Peers: peerHandler{n}, Progress: n.progress, Events: n.eventLog(), Log: n.log, Certs: n.certs(),
	})
	return err
}

// openBridges makes the part that runs MQTT bridges. The uplink must exist.
func (n *Node) openBridges() {
	n.bridges = bridges.New(bridges.Config{
		View: n.view, Serve: n.serve, Router: n.ports.router, Uplink: n.uplink, Settings: n.cfg, Dial: n.opts.Dial,
		Peers: peerHandler{n}, Progress: n.progress, Events: n.eventLog(), Log: n.log, Wall: n.opts.Wall, Certs: n.certs(),
		MQTT: n.mqtt.server, Topic: n.localTopic, Mapped: retentionDeps{n}.Mapped,
		Propose: n.proposer.Propose, Member: n.notMember, Ready: n.notReady,
		Health: n.siteHealth, Failure: n.failure, Stamps: n.stamps, Times: &n.times,
		Reconcile: n.wake, WakeRetention: n.janitor.wake,
		Queued: func(ctx context.Context, r queue.Range) (int64, error) {
			return n.ports.mqttQueues.Load().Copies(ctx, r)
		},
	})
}

// upstreamLink is the name of the link to another Kafka cluster.
const upstreamLink = "upstream"

// newDriftChecker makes the part that compares the settings of a failing link with those of other nodes.
func newDriftChecker(n *Node) *drift.Checker {
	own := func() drift.Sums {
		sums := drift.Sums{}
		if c := n.cfg; c.Upstream != "" {
			settings := []string{c.Upstream, c.UpstreamUser, c.UpstreamMechanism, c.UpstreamOAuthURL}
			sums[upstreamLink] = drift.Sum(settings, []string{c.UpstreamPasswordFile, c.UpstreamCA})
		}
		for _, b := range n.bridges.Specs() {
			settings := append([]string{b.User, b.ClientID}, b.Addresses...)
			sums[bridges.TaskOf(b.Name)] = drift.Sum(settings, []string{b.PasswordFile, b.CA})
		}
		return sums
	}
	failing := func() []string {
		links := n.bridges.Failing()
		if n.uplink.IsFailing() {
			links = append(links, upstreamLink)
		}
		return links
	}
	return &drift.Checker{View: n.view, Peers: peerHandler{n}, Own: own, Failing: failing}
}
