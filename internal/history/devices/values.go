package devices

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"edged/internal/history/choices"
	"edged/internal/history/discovery"
	"edged/internal/history/fields"
)

// This file lists the values of a device, and chooses the main values.

const (
	maxValues    = 12  // of a device in a list
	maxAllValues = 500 // of a device that a request names
	maxMain      = 3   // unless the owner has chosen more
	maxTextBytes = 80
)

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
		words("power apower"),
		words("temperature temp tempc tempf tc"),
		words("humidity hum rh"),
		words("co2 carbon_dioxide"),
		words("pm25 pm2_5"),
		words("moisture moi level"),
		words("energy total gas water volume"),
		words("pressure atmospheric_pressure"),
		words("illuminance lux"),
		words("wind wind_speed rain precipitation flow weight distance position"),
	}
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
	tierUnknown               // main only if it is the device's only value of its tier or above
	tierMinor
)

// candidate is a value with its claim to be a main value.
type candidate struct {
	Value
	tier   tier
	kind   int // an index of kinds, or len(kinds)
	chosen int // its place among the owner's main values, or -1
}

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

// values returns a device's main values, and then the others by importance.
func (t *table) values(g *group) []Value {
	all := t.candidates(g)
	slices.SortStableFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.tier, b.tier), cmp.Compare(a.kind, b.kind))
	})
	main := chosenByOwner(all)
	if len(main) == 0 {
		main = chosenByTier(all)
	}
	values := []Value{}
	for _, i := range main {
		all[i].Main = true
		values = append(values, all[i].Value)
	}
	for _, c := range all {
		if !c.Main {
			values = append(values, c.Value)
		}
	}
	return values
}

func (t *table) candidates(g *group) (all []candidate) {
	for _, m := range g.members {
		if m == g.health {
			all = append(all, g.siteCandidates()...)
			continue
		}
		first := len(all)
		all = t.appendCandidates(all, g, m, m.Value, t.hasStopped(g, m.stream, m.Seen))
		if m.Fuller == nil {
			continue
		}
		hasStopped := t.hasStopped(g, m.stream, m.Fuller.Seen)
		for _, former := range t.appendCandidates(nil, g, m, m.Fuller.Value, hasStopped) {
			i := slices.IndexFunc(all[first:], func(c candidate) bool { return c.Field == former.Field })
			switch {
			case i < 0 && t.isRegular(m.stream):
				all = append(all, former)
			case i >= 0 && all[first+i].Shown == missing: // The value keeps its rank.
				former.Text, former.Shown, former.Unit, former.Old = all[first+i].Text, missing, "", true
				all[first+i] = former
			}
		}
	}
	// A field that has never had a value is no value.
	return slices.DeleteFunc(all, func(c candidate) bool {
		return c.Text == "" && c.tier >= tierUnknown && c.chosen < 0
	})
}

// missing is shown in place of null and nan.
const missing = "missing"

func (t *table) appendCandidates(all []candidate, g *group, m *placement, payload []byte, isOld bool) []candidate {
	t.split.Split(payload, func(f fields.Field) {
		if len(f.Text) > maxTextBytes || !utf8.Valid(f.Text) {
			return
		}
		e, isForeign := g.entityOf(m, string(f.Short))
		if isForeign || (m.isPresence() && e == nil && len(g.members) > 1) {
			return
		}
		c := g.candidate(m, f, e)
		c.Old = isOld
		if isMissing(f) {
			c.Shown, c.Unit, c.Old, c.tier = missing, "", true, max(c.tier, tierUnknown)
		}
		all = append(all, c)
	})
	return all
}

// entityOf returns the entity that describes a field best, or nil. isForeign means that only other devices have one.
func (g *group) entityOf(m *placement, field string) (best *discovery.Entity, isForeign bool) {
	for _, e := range m.entities {
		switch {
		case e.Field != field:
		case e.device != g.announced && e.device.ownsTopics():
			isForeign = len(m.devices) > 1
		case best == nil, best.Converted && !e.Converted, best.Converted == e.Converted && best.Minor && !e.Minor:
			best = e.Entity
		}
	}
	return best, isForeign && best == nil
}

func (g *group) candidate(m *placement, f fields.Field, e *discovery.Entity) candidate {
	short := string(f.Short)
	c := candidate{Value: Value{Key: m.Key, Field: short, Name: short, Text: string(f.Text), Unit: string(f.Unit)}}
	if m.isSensor {
		c.Field = string(f.Name)
	}
	if short == "value" {
		_, c.Name = cutLeaf(strings.TrimSuffix(strings.TrimSuffix(m.Key, "/state"), "/0"))
	}
	c.chosen = slices.IndexFunc(g.Choices.Main, func(v choices.Value) bool {
		return v.Key == m.Key && (v.Field == short || v.Field == string(f.Name))
	})
	c.tier, c.kind = rankByName(c.Name, f)
	switch {
	case e == nil && len(g.entities) > 0, e != nil && e.Minor:
		c.tier = tierMinor
	case e != nil && !e.Converted:
		c.tier, c.kind = rankByEntity(e, c.Name, c.kind)
	}
	if e == nil || e.Converted {
		e = &discovery.Entity{}
	}
	c.Unit = cmp.Or(e.Unit, c.Unit, unitByConvention(m.Key, short))
	c.StateClass = e.StateClass
	c.show(f, e)
	c.Name = cmp.Or(e.Title(), c.Name)
	return c
}

// rankByName ranks a value that no discovery message describes.
func rankByName(name string, f fields.Field) (tier, int) {
	const maxSuffix = len("_kWh") // A longer suffix may make another quantity, as in power_outage_count.
	last := lastPart(name)
	_, isDrawn := f.Level()
	kind := min(kindOf(last), kindOf(stem(name)))
	if f.IsState() && stem(name) == "power" && len(last) <= len("power")+maxSuffix {
		kind = kindOf("switch")
	}
	switch {
	case isMinor(stem(name)):
		return tierMinor, len(kinds)
	case !isDrawn && kindOf(last) == kindOf("state"):
		return tierLikely, kind
	case !isDrawn:
		return tierUnknown, len(kinds) + 1
	case kindOf(last) < len(kinds), kind < len(kinds) && len(last) <= len(stem(name))+maxSuffix:
		return tierKnown, kind
	}
	kind = min(kind, kindOf(last[strings.LastIndexByte(last, '_')+1:]))
	if (kind < len(kinds) && f.IsNumber()) || len(f.Unit) > 0 {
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

// chosenByOwner returns the indexes of the owner's main values, in the owner's order.
func chosenByOwner(all []candidate) (main []int) {
	for place := range choices.MaxMain {
		if i := slices.IndexFunc(all, func(c candidate) bool { return c.chosen == place }); i >= 0 {
			main = append(main, i)
		}
	}
	return main
}

// chosenByTier returns the indexes of the main values among sorted candidates. Different kinds go before a second
// value of one kind.
func chosenByTier(all []candidate) (main []int) {
	if len(all) == 0 || all[0].tier == tierMinor {
		return nil
	}
	if first := all[0]; first.tier == tierUnknown {
		if len(all) > 1 && all[1].tier == first.tier && all[1].kind == first.kind {
			return nil
		}
		return []int{0}
	}
	worst := max(all[0].tier, tierAnnounced)
	var repeats []int
	for i, c := range all {
		switch {
		case c.tier > worst:
		case c.tier == tierKnown && i > 0 && all[i-1].kind == c.kind:
			repeats = append(repeats, i)
		default:
			main = append(main, i)
		}
	}
	known := slices.IndexFunc(main, func(i int) bool { return all[i].tier != tierKnown })
	if known < 0 {
		known = len(main)
	}
	main = slices.Insert(main, known, repeats...)
	return main[:min(len(main), maxMain)]
}
