package fields

import (
	"bytes"
	"slices"
	"strings"
)

const (
	// maxSensor bounds the bytes of a sensor's id.
	maxSensor = 128
	// maxBareID bounds a field "id" that names a sensor by itself. A MAC address fits; the UUID of a message does not.
	maxBareID = 18
)

// Sensor returns the id of the sensor that sent the last value, or nil if the value names none or several.
// It is valid from the first visit until the next Split.
func (s *Splitter) Sensor() []byte { return s.sensor }

// Cut splits the name of a field into its sensor, which may be empty, and the rest.
func Cut(name string) (sensor, short string) {
	if sensor, short, ok := strings.Cut(name, "]."); ok && strings.HasPrefix(sensor, "[") {
		return sensor[1:], short
	}
	return "", name
}

// SendsOnlyChanges reports whether each value of a key holds until it changes, however long that takes. That is so on
// the topic of a Shelly's notifications.
func SendsOnlyChanges(key string) bool { return strings.HasSuffix(key, "/events/rpc") }

// role is a set of what fields can say about their sender.
type role uint16

const (
	roleSender role = 1 << iota // names it without the help of another field
	roleModel
	roleID
	roleChannel
	roleIndex    // Domoticz's idx
	roleDomoticz // a field that only Domoticz has
	roleTag      // Telegraf's name and tags
	roleTelegraf // a field that only Telegraf has
	roleFrom     // the number of the node that has sent a packet of Meshtastic
	roleMesh     // another field of such a packet
)

func (s *Splitter) roleOf(it *item) role {
	if len(it.text) == 0 {
		return 0
	}
	switch string(it.name) {
	case "sensor_id", "sensorId", "sensorID", "sensorid", "device_id", "deviceId", "deviceID", "deviceid", "dev_id",
		"node_id", "nodeId", "nodeid", "devEUI", "devEui", "dev_eui", "mac":
		return roleSender
	case "sensor", "device", "node":
		if !s.isReading(it.text) {
			return roleSender
		}
	case "id", "ID", "Id":
		// A number alone may count the messages. As a sensor, each of them would get a chart of its own.
		if len(it.text) <= maxBareID && digits(it.text) < len(it.text) {
			return roleID | roleSender
		}
		return roleID
	case "model":
		return roleModel
	case "channel":
		return roleChannel
	case "from":
		if digits(it.text) == len(it.text) {
			return roleFrom
		}
	case "sender", "hops_away", "hop_start":
		return roleMesh
	case "idx":
		return roleIndex
	case "nvalue", "svalue":
		return roleDomoticz
	case "name":
		return roleTag
	}
	if hasPrefix(it.name, "tags.") {
		return roleTag
	} else if hasPrefix(it.name, "fields.") {
		return roleTelegraf
	} else if hasPrefix(it.name, "payload.") {
		return roleMesh
	}
	return 0
}

// identities are tried in this order. If a message has all roles of needs, its fields with a role of id name its sensor.
var identities = [...]struct{ needs, id role }{
	{roleIndex | roleDomoticz, roleIndex},
	{roleTag | roleTelegraf, roleTag},
	{roleModel | roleID, roleModel | roleID | roleChannel}, // rtl_433 and OpenMQTTGateway
	{roleFrom | roleID | roleChannel | roleMesh, roleFrom}, // In Meshtastic, id is the number of the packet.
	{roleID | roleChannel, roleID | roleChannel},
	{roleSender, roleSender},
	{roleModel | roleChannel, roleModel | roleChannel},
	{roleFrom | roleID | roleMesh, roleFrom},
}

// identify finds the sensor of the items of one message.
func (s *Splitter) identify(items []item) {
	var found role
	for i := range items {
		found |= s.roleOf(&items[i])
	}
	for _, identity := range identities {
		if found&identity.needs == identity.needs {
			for i := range items {
				items[i].label = s.roleOf(&items[i])&identity.id != 0
			}
			s.setSensor(items, items)
			return
		}
	}
}

// setSensor gives items the sensor that the labels in from name.
func (s *Splitter) setSensor(items, from []item) {
	start := len(s.names)
	for i := range from {
		if it := &from[i]; it.label && len(s.names)-start+len(it.text) <= maxSensor {
			s.names = append(append(s.names, it.text...), ' ')
		}
	}
	sensor := slices.Clip(bytes.TrimSpace(s.names[start:]))
	for i := range items {
		items[i].sensor = sensor
	}
}

func onlySensor(items []item) (sensor []byte) {
	for i := range items {
		if other := items[i].sensor; len(other) > 0 {
			if sensor != nil && !bytes.Equal(sensor, other) {
				return nil
			}
			sensor = other
		}
	}
	return sensor
}
