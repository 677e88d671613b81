package devices

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"edged/node/history/fields"
	"edged/node/mqtt/discovery"
)

// role is what a message means for its device. The numbers are stored in checkpoints.
type role uint8

const (
	reading role = iota
	online
	offline
	announcing // a discovery message
	ignored    // commands, announcements and tyres
)

func words(list string) func(string) bool {
	all := strings.Fields(list)
	return func(word string) bool { return slices.Contains(all, strings.ToLower(word)) }
}

// The words that common firmware uses as levels of topics, and as payloads.
var (
	isCommand      = words("set get cmnd cmd command commands request response discovery discover")
	isAnnouncement = words("announce config info1 info2 info3 debug log logging version birth")
	isBirth        = words("homeassistant/status hass/status") // whole topics
	isPresence     = words("availability available avail lwt will lastwill online $online connected alive")
	isWill         = words("lwt will lastwill $state") // never the topic of a reading
	isStatus       = words("status state $state connection")
	isTyre         = words("tpms tyre tyres tire tires schrader schrader-eg53ma4 toyota ford renault citroen hyundai-vdo pmv-107j")
	isComponent    = words("sensor binary_sensor text_sensor switch light cover fan climate number select")
	isTasmota      = words("tele stat")
	isSite         = words("home house site plant farm sensor sensors devices iot") // many devices, even with one status
	saysUp         = words("online connected alive ready up true on 1 2")
	saysDown       = words("offline disconnected dead lost down false off 0")
	saysAsleep     = words("sleep sleeping asleep deepsleep")
	saysPresence   = words("online offline")
	saysConnection = words("connected disconnected alive dead lost")
)

// tyreField is a field of tyre sensors. Weather stations report hPa.
const tyreField = "pressure_kPa"

// maxPresenceBytes bounds a payload that is read as availability.
const maxPresenceBytes = 200

// isPresenceLeaf reports whether the last level of a topic is usual for availability.
func isPresenceLeaf(leaf string) bool { return isPresence(leaf) || isStatus(leaf) }

// isTasmotaLeaf reports whether the last level of a topic is a word in capitals, such as SENSOR or POWER1.
func isTasmotaLeaf(leaf string) bool {
	return leaf == strings.ToUpper(leaf) && leaf != strings.ToLower(leaf)
}

// isNotification reports whether a key is the topic on which a Shelly sends what has changed.
func isNotification(key string) bool { return fields.SendsOnlyChanges(key) }

// isTasmotaAnswer reports whether a key has Tasmota's answers to commands, which repeat its values or show settings.
func isTasmotaAnswer(key string) bool {
	_, leaf := cutLeaf(key)
	return leaf == "RESULT" || withoutNumber(leaf) == "STATUS"
}

// tasmotaRelay returns the number of the relay whose state a value of a key is, or "". POWER is POWER1.
func tasmotaRelay(key, name string) string {
	_, leaf := cutLeaf(key)
	last := lastPart(name)
	if !isTasmotaLeaf(leaf) || withoutNumber(last) != "POWER" {
		return ""
	}
	return cmp.Or(strings.TrimPrefix(last, "POWER"), "1")
}

// shellyPath returns the name that a field has in all reports of a Shelly, such as switch:0.output, or "".
func shellyPath(key, name string) string {
	parent, component := cutLeaf(key)
	if strings.HasSuffix(parent, "/status") && strings.Contains(component, ":") {
		return component + "." + name
	}
	if path, isParameter := strings.CutPrefix(name, "params."); isParameter && isNotification(key) {
		return path
	}
	return ""
}

const digits = "0123456789"

func withoutNumber(name string) string { return strings.TrimRight(name, digits) }

// tasmotaUnits has the units of the fields below ENERGY, which Tasmota fixes and does not send.
var tasmotaUnits = map[string]string{
	"Power": "W", "ApparentPower": "VA", "ReactivePower": "var", "Voltage": "V", "Current": "A", "Frequency": "Hz",
	"Total": "kWh", "Today": "kWh", "Yesterday": "kWh", "Period": "Wh",
}

// shellyUnits has the units of the fields of a Shelly's components, from the second generation on.
var shellyUnits = map[string]string{
	"apower": "W", "aenergy.total": "Wh", "ret_aenergy.total": "Wh", "voltage": "V", "current": "A", "freq": "Hz",
	"act_power": "W", "total_act_power": "W", "total_act_energy": "Wh", "total_act": "Wh", "temperature.tC": "°C",
}

// firstShellyUnits has the units of the topics below a channel of a Shelly's first generation, such as relay/0/power.
var firstShellyUnits = map[string]string{
	"power": "W", "energy": "Wmin", "returned_energy": "Wmin", "total": "Wh", "total_returned": "Wh",
	"voltage": "V", "current": "A",
}

// belowFirstShelly returns the levels of a key below shellies/NAME, or nil.
func belowFirstShelly(key string) []string {
	levels := strings.Split(key, "/")
	at := slices.Index(levels, "shellies")
	if at < 0 || at+2 >= len(levels) {
		return nil
	}
	return levels[at+2:]
}

// unitByConvention returns the unit that the firmware of Tasmota or of a Shelly fixes for a field, or "".
func unitByConvention(key, field string) string {
	const channelLevels = 3 // as in relay/0/power
	_, leaf := cutLeaf(key)
	if _, quantity, isOfShelly := strings.Cut(shellyPath(key, field), "."); isOfShelly {
		return shellyUnits[quantity]
	}
	if field == plainField && len(belowFirstShelly(key)) == channelLevels {
		return firstShellyUnits[leaf]
	}
	below, isEnergy := strings.CutPrefix(field, "ENERGY.")
	if leaf != "SENSOR" || !isEnergy {
		return ""
	}
	quantity, _, _ := strings.Cut(below, ".")
	return tasmotaUnits[quantity]
}

func cutLeaf(key string) (parent, leaf string) {
	i := strings.LastIndexByte(key, '/')
	return key[:max(i, 0)], key[i+1:]
}

// roleOfKey returns reading, unless the key alone shows another role.
func roleOfKey(key string) role {
	levels := strings.Split(key, "/")
	leaf := levels[len(levels)-1]
	switch {
	case discovery.IsTopic(key):
		return announcing
	case slices.ContainsFunc(levels, isCommand), isAnnouncement(leaf), isBirth(key), strings.HasPrefix(key, "$"),
		strings.HasPrefix(leaf, "$") && !isStatus(leaf) && !isPresence(leaf),
		isOfZigbeeBridge(key) && leaf != "state",
		leaf == "rpc" && len(levels) == 2, leaf == "txack" && uplinkOf(key) != "",
		strings.Contains(strings.ToLower(key), "tpms"), isRadio(key) && slices.ContainsFunc(levels, isTyre):
		return ignored
	}
	return reading
}

// zigbeeLevel is the usual first level of zigbee2mqtt's topics, as it appears below the topic of a site.
const zigbeeLevel = "/zigbee2mqtt/"

// isOfZigbeeBridge reports whether zigbee2mqtt describes itself on a key.
func isOfZigbeeBridge(key string) bool {
	isAtTop := strings.HasPrefix(key, "zigbee") && strings.Contains(key, "/bridge/")
	return isAtTop || strings.Contains(key, zigbeeLevel+"bridge/")
}

// roleOfValue returns the role of a message whose key has none.
func roleOfValue(split *fields.Splitter, key string, value []byte) role {
	if isTyreMessage(key, value) {
		return ignored
	}
	if len(value) == 0 || len(value) > maxPresenceBytes {
		return reading
	}
	_, leaf := cutLeaf(key)
	word, isNamed := stateWord(split, leaf, value)
	isAboutPresence := isNamed || leaf == "$state" || saysPresence(word) || (leaf == "status" && saysConnection(word))
	switch {
	case isAboutPresence && saysUp(word):
		return online
	case isAboutPresence && saysDown(word):
		return offline
	}
	return reading
}

func isTyreMessage(key string, value []byte) bool {
	if bytes.Contains(value, []byte(`"TPMS"`)) {
		return true
	}
	return isRadio(key) && (strings.HasSuffix(key, tyreField) || bytes.Contains(value, []byte(tyreField)))
}

// stateWord returns the part of a payload that may say whether a device is online. isNamed means that the name of the
// topic or of the field says so.
func stateWord(split *fields.Splitter, leaf string, value []byte) (word string, isNamed bool) {
	isNamed = isPresence(leaf)
	if value[0] != '{' {
		return string(bytes.Trim(value, "\" \r\n\x00")), isNamed
	}
	if !isPresenceLeaf(leaf) {
		return "", false
	}
	split.Split(value, func(f fields.Field) {
		name := lastPart(string(f.Name))
		if word == "" && (isStatus(name) || name == "online") {
			word = string(f.Text)
			isNamed = isNamed || name == "online"
		}
	})
	return word, isNamed
}

// isRadio reports whether a key comes from a receiver, which also hears neighbours and passers-by.
func isRadio(key string) bool {
	return strings.Contains(key, "rtl_433") || strings.Contains(key, "rtl433") || strings.Contains(key, "toMQTT/")
}

// owner returns the id of the device that sends on a stream's key. guessed means that the streams of this id may have
// several senders. hasPresence holds the ids that have an availability topic.
//
// site is the site-topic above the key, or "". The conventions apply to the key as its site knows it, so that a hub
// forms the same devices as the site.
func owner(s *stream, site string, hasPresence map[string]bool) (id string, guessed bool) {
	prefix := ""
	if site != "" {
		prefix = site + "/"
	}
	key := strings.TrimPrefix(s.Key, prefix)
	if levels := strings.Split(key, "/"); site != "" && len(levels) >= 3 && isTasmota(levels[0]) {
		prefix += "tele/" // The id is that of the level with the will, as it is below a topic that is no site.
	}
	id, guessed = ownerOfKey(key, s.Role, func(id string) bool { return hasPresence[prefix+id] })
	return prefix + id, guessed
}

func ownerOfKey(key string, is role, hasPresence func(id string) bool) (id string, guessed bool) {
	levels := strings.Split(key, "/")
	parent, leaf := cutLeaf(key)
	n := len(levels)
	isShellyStatus := n >= 3 && levels[n-2] == "status" && strings.Contains(leaf, ":")
	switch {
	case parent == "":
		return key, false
	case n >= 3 && isTasmota(levels[0]):
		return strings.Join(levels[1:n-1], "/"), false
	case n >= 3 && isTasmota(levels[n-2]):
		return strings.Join(levels[:n-2], "/"), false
	case n >= 4 && isTasmota(levels[n-3]) && isTasmotaLeaf(leaf): // The id is that of the level with the will.
		return strings.Join(levels[:n-3], "/") + "/tele/" + levels[n-2], false
	case levels[0] == "shellies", levels[0] == "homie":
		return levels[0] + "/" + levels[1], false
	case strings.HasPrefix(levels[0], "shelly") && strings.Contains(levels[0], "-"):
		return levels[0], false
	case n >= 4 && leaf == "state" && isComponent(levels[n-3]) && levels[0] != "homeassistant": // ESPHome
		return strings.Join(levels[:n-3], "/"), !hasPresence(strings.Join(levels[:n-3], "/"))
	case n >= 3 && (isShellyStatus || leaf == "rpc"): // Shelly's second generation
		return strings.Join(levels[:n-2], "/"), false
	case is != reading && (isPresence(leaf) || isStatus(leaf)), isRadio(key) && strings.Contains(parent, "/devices/"):
		return parent, false
	case is != reading, hasPresence(key), strings.HasPrefix(key, "zigbee") && !hasPresence(parent):
		return key, false
	}
	for above := parent; above != "" && !isSite(above) && !isRadio(above); above, _ = cutLeaf(above) {
		if hasPresence(above) {
			return above, true
		}
	}
	if n >= 3 && (isQuantity(leaf) || isStatus(leaf)) {
		return parent, true
	}
	return key, false
}

// gatewayOf returns the id that the gateway of a device has, if there is one.
func gatewayOf(id string) string {
	if site, _, isBelowSite := strings.Cut(id, zigbeeLevel); isBelowSite {
		return site + zigbeeLevel + "bridge"
	}
	first, _, _ := strings.Cut(id, "/")
	return first + bridgeLevel
}
