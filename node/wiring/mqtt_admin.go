package wiring

import (
	"context"
	"time"

	"edged/node/mqtt"
	"edged/transport/wire"
)

// mqttAdmin passes the native requests about MQTT to the MQTT server; see wire.MQTT.
type mqttAdmin struct{ n *Node }

func (a mqttAdmin) DeleteMQTTSessions(ctx context.Context, req wire.DeleteMQTTSessionsRequest) (wire.MQTTDeleted, error) {
	if err := a.n.notReady(); err != nil {
		return wire.MQTTDeleted{}, err
	}
	names, err := a.n.mqtt.server().DeleteSessions(ctx, req.Clients, req.Connected)
	if len(names) > 0 {
		a.n.log.Info("an admin deleted MQTT sessions", "count", len(names))
	}
	return wire.MQTTDeleted{Names: names}, err
}

func (a mqttAdmin) DeleteMQTTRetained(ctx context.Context, req wire.DeleteMQTTRetainedRequest) (wire.MQTTDeleted, error) {
	if err := a.n.notReady(); err != nil {
		return wire.MQTTDeleted{}, err
	}
	messages := make([]mqtt.Retained, len(req.Messages))
	for i, m := range req.Messages {
		messages[i] = mqtt.Retained{Topic: m.Topic, Time: time.UnixMilli(m.Time)}
	}
	names, err := a.n.mqtt.server().DeleteRetained(ctx, messages)
	if len(names) > 0 {
		a.n.log.Info("an admin deleted retained MQTT messages", "count", len(names))
	}
	return wire.MQTTDeleted{Names: names}, err
}

func (a mqttAdmin) ImportMQTT(ctx context.Context, req wire.ImportMQTTRequest) (wire.MQTTImported, error) {
	if err := a.n.notReady(); err != nil {
		return wire.MQTTImported{}, err
	}
	return a.n.mqtt.server().Import(ctx, req)
}
