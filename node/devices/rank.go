package devices

import (
	"slices"
	"strings"

	"edged/node/history/fields"
	"edged/node/mqtt/discovery"
)

// This file says what a value measures, and how sure it is that the value belongs on a tile.

var (
	// quantities make neighbouring topics one device. A change of that list, or of isMinor, changes ids.
	quantities = strings.Fields(`temperature temp humidity hum contact occupancy state power apower co2 level moisture
		pressure energy total`)
	// isMinor knows the names of values about the device itself.
	isMinor = words(`battery voltage linkquality rssi snr noise signal uptime uptimesec heap loadavg sleep id channel
		time ts timestamp last mic`)
	// kinds has the device classes and the names of main values, in the order in which they are shown.
	kinds = [...]func(string) bool{
		words("smoke water_leak leak carbon_monoxide"),
		words("contact door garage_door window opening lock cover valve"),
		words("occupancy motion presence"),
		words("switch light fan relay state output"),
		words("power apower activepower"),
		words("temperature temp tempc tempf tc local_temperature"),
		words("humidity hum rh relative_humidity"),
		words("co2 carbon_dioxide"),
		words("pm25 pm2_5"),
		words("moisture moi level"),
		words("energy total gas water volume"),
		words("pressure atmospheric_pressure barometric_pressure"),
		words("illuminance lux"),
		words("wind wind_speed rain precipitation flow weight distance position"),
	}
	// A meter's power keeps its kind beside these words, as in total_act_power and Power_curr.
	isAboutPower = words(`power total sum act active real actual cur curr current now instant ac grid net in out import
		export consumption delivered returned w kw`)
	isPhase = words("a b c l1 l2 l3 p1 p2 p3")
	// A state with one of these names and a number is a relay, as POWER2 is.
	isRelayWord = words("power relay output state")
	// isRouting knows the names of values about the way of a packet of Meshtastic.
	isRouting    = words("to sender hop_start hop_limit hops_away")
	isMinorClass = words("battery signal_strength timestamp date")
	isSetting    = words("number select text")
)

// tier says how sure it is that a value belongs on the tile.
type tier int

const (
	tierKnown     tier = iota // a known quantity, or an announced value with a class of kinds
	tierMeasured              // another announced value with a class, a state class or a unit
	tierAnnounced             // any other announced value
	tierLikely                // main only if the tiers above are empty
	tierUnknown               // main only if nothing is known about any value
	tierOutdated              // main only if the device has no current value above tierMinor
	tierMinor                 // main only if the device sends nothing else
	tierCopy                  // another copy of the value is shown
)

// The kinds that rules name, and those that follow all known kinds.
var (
	switchKind = kindOf("switch")
	powerKind  = kindOf("power")
	meterKind  = kindOf("energy")
)

const (
	textKind    = len(kinds) + 1 + iota // a value that no chart draws
	missingKind                         // a field that has only been null or nan
)

// stem returns the word that says what a name measures: "temperature" of "DS18B20.Temperature_C".
func stem(name string) string {
	word, _, _ := strings.Cut(lastPart(name), "_")
	return strings.ToLower(word)
}

func lastPart(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

func isQuantity(name string) bool {
	return slices.Contains(quantities, stem(name)) || isMinor(stem(name))
}

func kindOf(word string) int {
	if i := slices.IndexFunc(kinds[:], func(has func(string) bool) bool { return has(word) }); i >= 0 {
		return i
	}
	return len(kinds)
}

// withoutIndex returns the name of the list that has an element such as ENERGY.Power.0, and any other name as it is.
func withoutIndex(name string) string {
	list, isElement := strings.CutSuffix(withoutNumber(name), ".")
	if isElement {
		return list
	}
	return name
}

func wordsOf(name string) []string { return strings.Split(lastPart(name), "_") }

// isOfPhase reports whether a value is about one of the phases of a meter, as a_act_power is.
func isOfPhase(name string) bool { return slices.ContainsFunc(wordsOf(name), isPhase) }

// kindOfName returns the kind that a name surely has, or len(kinds).
func kindOfName(name string) int {
	const maxSuffix = len("_kWh") // A longer suffix may make another quantity, as in power_outage_count.
	name = withoutIndex(name)
	last, all := lastPart(name), wordsOf(name)
	saysPower := func(word string) bool { return kindOf(word) == powerKind }
	isForeign := func(word string) bool { return !isAboutPower(word) && !isPhase(word) }
	switch {
	case slices.ContainsFunc(all, saysPower) && !slices.ContainsFunc(all, isForeign):
		return powerKind
	case len(last) <= len(stem(name))+maxSuffix:
		return min(kindOf(last), kindOf(stem(name)))
	}
	return kindOf(last)
}

// isRelay reports whether a state is that of a relay, such as POWER, POWER2 or state_left.
func isRelay(name string) bool {
	last := lastPart(withoutIndex(name))
	return isRelayWord(withoutNumber(last)) || stem(name) == "state" || kindOfName(name) == powerKind
}

// isSideValue reports whether a value has the name of a quantity, but is not what its device is there for: an answer
// of Tasmota other than a relay, a Shelly's input, or the temperature inside a Shelly's switch.
func isSideValue(key, name string) bool {
	isAnswer := isTasmotaAnswer(key) && tasmotaRelay(key, name) == ""
	below := belowFirstShelly(key) // A sensor's temperature lies a level deeper.
	isInside := strings.Contains(name, "temperature.tC") || (len(below) == 1 && stem(below[0]) == "temperature")
	return isAnswer || isInside || strings.Contains(key+name, "input:")
}

// rankByName ranks a value that no discovery message describes.
func rankByName(name string, f fields.Field) (tier, int) {
	level, isDrawn := f.Level()
	kind := kindOfName(name)
	name = withoutIndex(name)
	isCount := kind == switchKind && kindOf(lastPart(name)) != switchKind && level != 0 && level != 1
	switch {
	case isMinor(stem(name)), isRouting(name):
		return tierMinor, len(kinds)
	case !isDrawn && kindOf(lastPart(name)) == switchKind:
		return tierLikely, switchKind
	case !isDrawn:
		return tierUnknown, textKind
	case f.IsState() && isRelay(name):
		return tierKnown, switchKind
	case isCount, strings.Contains(name, "counts."): // A Shelly counts how often it has switched on.
		return tierUnknown, len(kinds)
	case kind < len(kinds):
		return tierKnown, kind
	}
	all := wordsOf(name)
	kind = min(kindOf(all[0]), kindOf(all[len(all)-1]))
	isDecoded := strings.HasPrefix(name, "object.") // ChirpStack puts a sensor's readings there.
	if (kind < len(kinds) && f.IsNumber()) || len(f.Unit) > 0 || isDecoded {
		return tierLikely, kind
	}
	return tierUnknown, len(kinds)
}

// rankByEntity ranks an announced value. name and kind are those of its field.
func rankByEntity(e *discovery.Entity, name string, kind int) (tier, int) {
	if e.Class != "" {
		kind = kindOf(e.Class)
	}
	kind = min(kind, kindOf(e.Platform))
	switch {
	case isMinorClass(e.Class), e.Class == "" && isMinor(stem(name)):
		return tierLikely, len(kinds)
	case isSetting(e.Platform):
		return tierAnnounced, len(kinds)
	case kind < len(kinds):
		return tierKnown, kind
	case e.Class != "" || e.StateClass != "" || e.Unit != "":
		return tierMeasured, len(kinds)
	}
	return tierAnnounced, len(kinds)
}
