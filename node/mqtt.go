package node

import (
	"context"
	"fmt"

	"edged/internal/mqtt/logsize"
	"edged/mqtt"
	"edged/partition"
	"edged/record"
	"edged/transport"
	wiremqtt "edged/transport/mqtt"
)

// openMQTT starts the MQTT server and its listeners. A node without a listener runs the server too: it may lead the log of
// the sessions, and then publishes wills and ends sessions for the others.
func (n *Node) openMQTT() error {
	cfg, err := n.listenForMQTT()
	if err != nil {
		return err
	}
	cfg.Alive = n.runs
	cfg.Leads = n.leadsFirst
	cfg.Trim = n.trimFirst
	cfg.Enabled = n.mqttFeatures()
	cfg.Clock = n.board.Clock.Time
	cfg.Broadcast = n.broadcastMQTT
	cfg.Outage = n.outage
	cfg.ReplicatesLarge = n.replicatesLarge
	cfg.Watermark = n.ledWatermark
	cfg.SystemTopics = n.systemTopics
	cfg.Stamps = n.stamps
	cfg.RaiseLimit = n.raiseForMQTT
	n.ports.mqttServer = mqtt.New(cfg)
	n.ports.mqttQueues.Store(newMQTTQueues(n))
	n.openDevices(cfg.Map.Topics(), cfg.Map.Topic)
	return nil
}

// listenForMQTT opens the listeners, and returns what their server takes from the settings, the users and the router.
func (n *Node) listenForMQTT() (mqtt.Config, error) {
	rules, err := n.cfg.MQTTRules()
	if err != nil {
		return mqtt.Config{}, fmt.Errorf("mqtt-map: %w", err)
	}
	users, err := n.cfg.MQTTLogins()
	if err != nil {
		return mqtt.Config{}, fmt.Errorf("mqtt-users: %w", err)
	}
	n.ports.mqttUsers.Store(&users)
	n.ports.mqttLogs.Store(new(rules.Topics()))
	if err := n.listenMQTT(); err != nil {
		return mqtt.Config{}, err
	}
	if len(n.ports.mqtt) > 0 {
		n.ports.mqttAccept = transport.New(transport.Config{
			MaxConns: n.memory.mqttConns + n.memory.conns, AwaitClaim: true, Limited: n.limitedAt, Logger: n.log,
		})
	}
	return mqtt.Config{
		Cluster: n.ports.router, Node: n.ident.Get().Node, Boot: n.boot, Version: n.opts.Version, Map: rules,
		Users: n.mqttLogins, Desk: n.ports.auth, Caller: n.ports.trust.Caller, Origins: n.cfg.HTTPOrigins,
		Hosts: n.hostNames, Logger: n.log, Flush: n.cfg.MQTTFlushInterval(), OnDemand: n.cfg.IsWitness(),
		Packet: n.mqttPacket(), LargestBatch: n.largestBatch,
		SessionExpiry: n.cfg.MQTTSessionSeconds(), MaxSessions: n.cfg.MQTTMaxSessions, MaxFilters: n.cfg.MQTTMaxFilters,
		Sessions: n.memory.mqttSessions, Conns: n.memory.mqttConns, Bytes: n.memory.mqtt, State: n.memory.mqttState,
		Filters: n.memory.mqttFilters(),
		Retained: mqtt.RetainedLimits{
			Count: int64(n.cfg.MQTTMaxRetained), Bytes: n.cfg.MQTTRetainedBytes(), Index: n.memory.mqttTopics,
		},
	}, nil
}

// closeMQTT ends the connections of MQTT clients, and waits until the cluster has their sessions.
func (n *Node) closeMQTT() {
	for _, l := range n.ports.mqtt {
		_ = l.ln.Close() // if it was never served
	}
	if n.ports.mqttServer != nil {
		n.ports.mqttServer.Close()
	}
	if n.ports.mqttAccept != nil {
		_ = n.ports.mqttAccept.Close()
	}
}

// mqttLogSettings returns the settings that MQTT would give to a new log topic with so many partitions.
func (n *Node) mqttLogSettings(ctx context.Context, partitions int32) (map[string]string, error) {
	rules, _ := n.cfg.MQTTRules() // The node does not start with invalid rules.
	return logsize.Settings(ctx, n.ports.router.Admin(), rules.Topics(), partitions)
}

func (n *Node) mqttLogins() wiremqtt.Users { return *n.ports.mqttUsers.Load() }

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
