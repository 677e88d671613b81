package wiring

import (
	"testing"
	"time"

	server "edged/node/mqtt"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

func TestDevices_importedDiscoveryAndAvailabilityCount(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		s := &sensor{id: "boiler", qos: 1}
		await(t, "a stored message", func() bool {
			return s.connect(n.mqtt.listeners[0].ln.Addr().String()) == nil &&
				s.publish("heat", "61.234", 1, false) == nil
		})
		const config = "homeassistant/sensor/boiler/config"
		var messages []wire.ImportedMessage
		for topic, payload := range map[string]string{
			"link": "gone",
			config: `{"stat_t":"heat","unit_of_meas":"K","avty_t":"link","pl_not_avail":"gone",
				"dev":{"ids":"b","name":"Boiler"}}`,
		} {
			p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: topic, Payload: []byte(payload)}
			messages = append(messages, wire.ImportedMessage{Publish: p.Append(nil, mqtt.V5)})
		}
		admin := n.ports.router.Admin()
		noErrors(t, errorOf(admin.ImportMQTT(within(t), messages, nil)))
		awaitBody(t, n, "/devices", `"unit":"K"`)
		awaitBody(t, n, "/devices", `"main":true,"shown":"61.2"`)
		awaitBody(t, n, "/devices", "link says that it is offline")

		n.stop()
		n = restartAlone(t, n.cfg.DataDir)[0]
		awaitBody(t, n, "/devices", `"unit":"K"`)
		await(t, "a removed discovery message", func() bool {
			state, err := server.List(within(t), n.ports.router.Client, server.WithPayloads, time.Minute)
			if err != nil {
				return false
			}
			deleted, err := n.mqtt.server().DeleteRetained(within(t), state.Retained)
			return err == nil && len(deleted) == len(messages)
		})
		awaitBody(t, n, "/devices", `"unit":""`)
	})
}
