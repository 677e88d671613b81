package wiring

import (
	"context"
	"strings"
	"time"

	"edged/node/cluster/census"
	"edged/node/mqtt/clientlist"
	"edged/node/mqtt/logsize"
	"edged/node/mqtt/outage"
	"edged/node/mqtt/queuekeeper"
	"edged/partition"
	"edged/record"
)

// openMQTT starts the MQTT server and its listeners. A node without a listener runs the server too: it may lead the log of
// the sessions, and then publishes wills and ends sessions for the others.
func (n *Node) openMQTT() error {
	cfg, err := n.mqtt.openListeners(mqttDeps{
		trust: n.ports.trust, auth: n.ports.auth, router: n.ports.router,
		hostNames: n.hostNames, authorities: n.deviceAuthorities, isLeaving: n.reach.IsLeaving,
		wrongPort: n.wrongPort(),
	})
	if err != nil {
		return err
	}
	n.outages = &outage.Detector{
		View: n.view, Retention: n.retention, Router: n.ports.router, Started: n.started,
		WhileInReach: n.reach.WhileInReach, Failure: n.failure,
	}
	cfg.Host = mqttHost{frontHost{n.mqtt}, n}
	cfg.HeardAt = n.contacts.HeardAt
	cfg.Absence = n.absence
	cfg.Trim = n.trimFirst
	cfg.HasSetAside = n.hasSetAside
	cfg.Clock = n.board.Clock.Time
	cfg.Broadcast = n.broadcastMQTT
	cfg.ReplicatesLarge = n.outages.ReplicatesLarge
	cfg.Watermark = n.ledWatermark
	cfg.SystemTopics = n.systemTopics
	cfg.Stamps = n.stamps
	cfg.RaiseLimit = n.raiseForMQTT
	n.mqtt.start(cfg)
	n.mqttClients = clientlist.Lister{Asker: n.asker(), Server: n.mqtt.server(), Listeners: n.mqtt.describeListeners}
	n.openQueues(n.mqtt.server())
	n.openDevices(cfg.Map.Topics(), cfg.Map.Topic)
	return nil
}

// openQueues starts the keeper of the queues of MQTT sessions and bridges.
func (n *Node) openQueues(broker queuekeeper.Broker) {
	n.ports.mqttQueues.Store(queuekeeper.New(queuekeeper.Config{
		Broker: broker, Bridges: n.bridges, Retention: n.retention, View: n.view, Peers: n.peers, Store: n.store,
		Disk: &n.board.Disk, Progress: n.progress, Events: n.eventLog(), IsWitness: n.cfg.IsWitness(),
		WakeRetention: n.janitor.wake, Go: n.wg.Go,
	}))
}

// mqttAddr returns the address of the first listener for MQTT clients as others dial it, "" without one.
func (n *Node) mqttAddr() string {
	addrs := n.mqtt.addrs()
	if len(addrs) == 0 {
		return ""
	}
	return n.reach.Reachable(addrs[0])
}

// mqttAddrs returns the addresses of all listeners for MQTT clients as others dial them, with commas between them.
func (n *Node) mqttAddrs() string {
	var all []string
	for _, addr := range n.mqtt.addrs() {
		all = append(all, n.reach.Reachable(addr))
	}
	return strings.Join(all, ",")
}

// MQTTLogSettings returns the settings that MQTT would give to a new log topic with so many partitions.
func (s brokerDeps) MQTTLogSettings(ctx context.Context, partitions int32) (map[string]string, error) {
	rules, _ := s.n.cfg.MQTTRules() // The node does not start with invalid rules.
	return logsize.Settings(ctx, s.n.ports.router.Admin(), rules.Topics(), partitions)
}

// mqttHost implements mqtt.Host for a whole node.
type mqttHost struct {
	frontHost
	n *Node
}

func (h mqttHost) Alive(id record.NodeID, boot record.BootID) bool { return h.n.runs(id, boot) }
func (h mqttHost) Leads(topic string) bool                         { return h.n.leadsFirst(topic) }
func (h mqttHost) Outage(tp record.TopicPartition) error           { return h.n.outages.Of(tp) }

// runs reports whether a node is connected, and has not started again since.
func (n *Node) runs(id record.NodeID, boot record.BootID) bool {
	if id == n.view.Self() {
		return boot == n.boot
	}
	known := n.view.Picture().Node(id)
	return known != nil && known.Boot == boot && n.view.Up()[id]
}

// leadsFirst reports whether this node leads the first partition of a topic.
func (n *Node) leadsFirst(topic string) bool {
	_, part, err := n.view.Locate(topic, 0)
	return err == nil && part != nil && part.View().Role == partition.RoleLeader && part.View().Serving
}

// ledWatermark is mqtt.Config.Watermark.
func (n *Node) ledWatermark(topic, topicID string, number int32) record.Offset {
	at, part, err := n.view.Locate(topic, number)
	if err != nil || part == nil || part.View().Role != partition.RoleLeader || at.Topic.ID.String() != topicID {
		return 0
	}
	if len(part.View().Voters) > 1 { // the others' disks may be quicker, and QoS 0 must not wait for this one
		return part.Readable()
	}
	return part.HighWatermark()
}

// trimFirst deletes the records of a topic's first partition before an offset.
func (n *Node) trimFirst(topic string, before record.Offset) {
	if at, _, err := n.view.Locate(topic, 0); err == nil {
		n.retention.Trim(at.Partition.Group, before)
	}
}

// absence is mqtt.Config.Absence.
func (n *Node) absence() (from, to time.Time) {
	last := n.contacts.Absence(n.view.Self(), n.view.Voters(record.MetadataGroup), n.started)
	return last.From, last.To
}

// asker returns this node as one that asks the others for their clients.
func (n *Node) asker() census.Asker {
	return census.Asker{View: n.view, Peers: n.peers, IsWitness: n.cfg.IsWitness()}
}
