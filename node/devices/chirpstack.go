package devices

import (
	"cmp"
	"slices"
	"strings"

	"edged/node/history/fields"
)

// ChirpStack sends the messages of a LoRaWAN sensor on application/APP/device/EUI/event/KIND, each with the name that
// the sensor has there.

var isChirpStackEvent = words("up status join ack txack log location")

// uplinkOf returns the topic with the readings of the sensor that an event of ChirpStack is about, or "".
func uplinkOf(key string) string {
	events, kind := cutLeaf(key)
	sensor, isEvent := strings.CutSuffix(events, "/event")
	sensors, _ := cutLeaf(sensor)
	if !isEvent || !strings.HasSuffix(sensors, "/device") || !isChirpStackEvent(kind) {
		return ""
	}
	return events + "/up"
}

// isSideEvent reports whether a stream is an event of ChirpStack beside the device's readings. Such an event is no sign
// of life: a sensor that joins in a loop, or whose messages cannot be decoded, delivers nothing.
func (g *group) isSideEvent(s *stream) bool {
	uplink := uplinkOf(s.Key)
	return uplink != "" && uplink != s.Key && slices.Contains(g.Keys, uplink)
}

// lastSignOfLife returns when a stream other than a side event last showed that the device works.
func (g *group) lastSignOfLife() (seen int64) {
	for _, s := range g.streams {
		if !g.isSideEvent(s) {
			seen = max(seen, s.alive())
		}
	}
	return seen
}

// noteSentName takes the name of a sensor from the newest message of a stream.
func (t *table) noteSentName(s *stream) {
	var nameFields []string
	switch {
	case uplinkOf(s.Key) != "":
		nameFields = []string{"deviceName", "deviceInfo.deviceName"}
	case s.isOfZigbeeSensor():
		nameFields = []string{zigbeeMember + "." + s.Sensor + ".Name"}
	default:
		return
	}
	t.split.Split(s.Value, func(f fields.Field) {
		isName := slices.Contains(nameFields, string(f.Short))
		if name := string(f.Text); isName && name != s.sentName && checkText("name", name) == nil {
			s.sentName = name
			t.reshape()
		}
	})
}

// sentName returns the name that a device's readings give it, or else its other messages.
func (g *group) sentName() (name string) {
	for _, s := range g.streams { // The key that ends in "up" is the last.
		name = cmp.Or(s.sentName, name)
	}
	return name
}
