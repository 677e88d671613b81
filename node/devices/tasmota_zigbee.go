package devices

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"edged/node/history/fields"
	"edged/node/metadata/choices"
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
// sensors apart, or if a choice for the bridge's own device is about its sensors too.
//
// A bridge without a will has no other stream, so a split would end its device. Such a bridge stays whole where a
// choice or an alarm may name that device: if it is whole already, and at a hub, which does not know a site's choices.
func (t *table) staysWhole(key string) bool {
	site := t.catalog.siteOf(key)
	bridge, _ := owner(&stream{Key: key}, site, nil)
	chosen := t.choicesOf(bridge)
	parent, _ := cutLeaf(key)
	hasWill := t.find(parent+"/LWT") != nil
	isDescribed := chosen.Name != "" || chosen.Room != "" || chosen.Pinned
	mayBeNamed := isDescribed || site != "" || t.wholeZigbeeKey(key) != nil

	isAnnounced := func(e entity) bool { return zigbeeSensorOf(e.Field) != "" }
	isOfSensor := func(v choices.Value) bool { return zigbeeSensorOf(v.Field) != "" }
	decidesAlarm := chosen.ExpectMs > 0 || chosen.NeverAlarm || chosen.Hidden
	return (mayBeNamed && !hasWill) || decidesAlarm || slices.ContainsFunc(chosen.Main, isOfSensor) ||
		slices.ContainsFunc(t.catalog.index().entitiesOf(key), isAnnounced)
}

// splitWholeKey ends the stream that has had the reports of all sensors of a key, as in a checkpoint of release 0.13.
// That stream would fall silent, and make the bridge late or dead. Each sensor keeps its values, so a silent sensor
// stays listed. A key's only sensor keeps the rhythm too.
func (t *table) splitWholeKey(key string) {
	whole := t.Streams[key]
	if whole == nil || !isZigbeeReport(whole.Value) {
		return
	}
	t.drop(key)
	bySensor := map[string][]field{}
	for _, f := range t.fieldsOf(whole) {
		if sensor := zigbeeSensorOf(f.Short); sensor != "" {
			bySensor[sensor] = append(bySensor[sensor], f)
		}
	}
	for sensor, own := range bySensor {
		id := streamID(key, sensor)
		if t.Streams[id] != nil {
			continue
		}
		s := whole
		if len(bySensor) > 1 {
			s = whole.ofSensor(sensor, own)
		}
		s.Sensor = sensor
		t.Streams[id] = s
		t.noteSentName(s)
		t.bytes += s.cost()
	}
}

// ofSensor returns the stream of one sensor of a whole key. Its newest report has all fields of that sensor.
func (s *stream) ofSensor(sensor string, own []field) *stream {
	type members = map[string]json.RawMessage
	values := members{}
	for _, f := range own {
		value := []byte(f.Text)
		if f.Label || !json.Valid(value) {
			value, _ = json.Marshal(f.Text) // Each string can be encoded.
		}
		values[strings.TrimPrefix(f.Short, zigbeeMember+"."+sensor+".")] = value
	}
	report, _ := json.Marshal(map[string]map[string]members{zigbeeMember: {sensor: values}}) // The values are valid.
	newest := slices.MaxFunc(own, func(a, b field) int { return a.compare(b.origin) })
	return &stream{
		Key: s.Key, Role: s.Role, Value: report, First: s.First, Born: s.Born, Partition: s.Partition,
		Offset: newest.Offset, Stamp: newest.Stamp, Seen: newest.Seen,
	}
}

// wholeZigbeeKey returns the stream that the sensors of a bridge's key still share, or nil.
func (t *table) wholeZigbeeKey(key string) *stream {
	if s := t.find(key); s != nil && isZigbeeReport(s.Value) {
		return s
	}
	return nil
}
