package devices

import (
	"bytes"
	"slices"
	"strings"

	"edged/node/history/fields"
)

// Tasmota's Zigbee bridge sends the readings of all its sensors on its own topic SENSOR:
//
//	{"ZbReceived":{"0x662E":{"Device":"0x662E","Name":"Back door","Contact":0}}}
//
// Each sensor has a stream, and so is a device. The fields keep their names, because the summaries have those names.

const zigbeeMember = "ZbReceived"

// zigbeeSensorOf returns the sensor in the name of a field such as ZbReceived.0x662E.Contact, or "".
func zigbeeSensorOf(field string) string {
	below, isReceived := strings.CutPrefix(field, zigbeeMember+".")
	sensor, _, hasField := strings.Cut(below, ".")
	if !isReceived || !hasField {
		return ""
	}
	return sensor
}

func isZigbeeReport(payload []byte) bool {
	return bytes.HasPrefix(payload, []byte(`{"`+zigbeeMember+`"`))
}

func (s *stream) isOfZigbeeSensor() bool { return s.Sensor != "" && isZigbeeReport(s.Value) }

// zigbeeSensorIn returns the one sensor that a report is about, or "".
func (t *table) zigbeeSensorIn(payload []byte) string {
	var sensors []string
	t.split.Split(payload, func(f fields.Field) { sensors = appendNew(sensors, zigbeeSensorOf(string(f.Short))) })
	if len(sensors) != 1 {
		return ""
	}
	return sensors[0]
}

// staysWhole reports whether the sensors of a bridge's key share one stream. That is so if discovery messages tell the
// sensors apart, or if the owner expects a sensor's value from the bridge's own device.
func (t *table) staysWhole(key string) bool {
	isAnnounced := func(e entity) bool { return zigbeeSensorOf(e.Field) != "" }
	bridge, _ := owner(&stream{Key: key}, t.catalog.siteOf(key), nil)
	isExpected := zigbeeSensorOf(t.choicesOf(bridge).ExpectValue.Field) != ""
	return isExpected || slices.ContainsFunc(t.catalog.index().entitiesOf(key), isAnnounced)
}

// splitWholeKey ends the stream that has had the reports of all sensors of a key, as in a checkpoint of release 0.13.
// That stream would fall silent, and make the bridge late or dead. A key's only sensor keeps the stream and its rhythm.
func (t *table) splitWholeKey(key, sensor string) {
	whole := t.Streams[key]
	if whole == nil || !isZigbeeReport(whole.Value) {
		return
	}
	t.drop(key)
	hasOthers := slices.ContainsFunc(t.fieldsOf(whole), func(f field) bool { return zigbeeSensorOf(f.Short) != sensor })
	if id := streamID(key, sensor); !hasOthers && t.Streams[id] == nil {
		whole.Sensor = sensor
		t.Streams[id] = whole
		t.bytes += whole.cost()
	}
}
