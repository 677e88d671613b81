package devices

import (
	"fmt"
	"slices"
	"strings"

	"edged/internal/admin"
	"edged/internal/text/brief"
	"edged/node/metadata/choices"
)

// The requests of clients. Forget takes the id of a device.
var (
	List   = admin.DefineForHistory[Request, Listing]("devices")
	Choose = admin.Define[Change, Chosen]("devices.choose", admin.Alter).AuditedAs(Change.AuditLine)
	Forget = admin.Define[string, struct{}]("devices.forget", admin.Alter).Audited("forgot a device")
)

// Request selects devices.
type Request struct {
	// Reported selects those that are reported as dead, without values. The node answers from memory.
	Reported bool `json:"reported"`
	// ID, if set, selects the devices with that id, and with more of their values.
	ID string `json:"id,omitempty"`
	// Search, if set, selects the devices that have each of its words in their name, id, room or keys, in any letter
	// case.
	Search string `json:"search,omitempty"`
}

// Listing holds devices: the dead first, then the pinned, then the late.
type Listing struct {
	Complete  bool     `json:"complete"` // the node has read its logs to the end
	Truncated bool     `json:"truncated"`
	Devices   []Device `json:"devices"`
	// Omitted counts the reader's devices that the request selects, and that Devices has no room for.
	Omitted int32 `json:"omitted,omitempty"`
}

// Device is the sender of some keys of a log topic.
type Device struct {
	ID       string   `json:"id"`
	Name     string   `json:"name"`
	Topic    string   `json:"topic"`
	Dead     bool     `json:"dead"`
	Why      string   `json:"why"`
	LastSeen int64    `json:"last_seen_ms"`
	Keys     []string `json:"keys"`
	Values   []Value  `json:"values"` // the main ones first

	// Site means that the device is another edged, which reports its health. Dead then means that the site is unwell.
	Site bool `json:"site,omitempty"`
	// AtSite is the name of the site below whose topic the device sends. It is empty on a node that is no hub.
	AtSite string `json:"at_site,omitempty"`
	// KeyTopics has the log topic of each key whose newest message is not in Topic.
	KeyTopics map[string]string `json:"key_topics,omitempty"`
	// MoreValues counts the values that Values has no room for.
	MoreValues int `json:"more_values,omitempty"`
	// Messages is about how many messages the node has read of the device. Only a list with values has the count.
	Messages int64 `json:"messages,omitempty"`
	// Watched means that the device's death would raise an alarm. Watch says how, or why not.
	Watched bool   `json:"watched"`
	Watch   string `json:"watch"`
	// Late is a guess that something is wrong. The guess raises no alarm, and Why explains it.
	Late bool `json:"late"`
	// Old means that the values may no longer be true.
	Old bool `json:"old"`
	// Offline means that the device has said that it is offline, or that it would be dead if its alarm were not turned
	// off. Its values are then old. Offline raises no alarm.
	Offline bool `json:"offline,omitempty"`
	// NotHeard means that the node has the owner's choices for the device, but none of its messages. LastSeen is then
	// 0, and Keys holds the id.
	NotHeard bool `json:"not_heard"`
	// SuggestedMs is an interval that would suit Choices.ExpectMs.
	SuggestedMs int64 `json:"suggested_ms"`
	// SuggestedValue is the main value that makes the device late, if the device itself goes on sending.
	SuggestedValue choices.Value  `json:"suggested_value,omitzero"`
	Room           string         `json:"room"` // the owner's choice, or else the area of a discovery message
	Choices        choices.Device `json:"choices"`
	// FormerIDs are the other ids that the device's topics have without discovery. Their choices count too.
	FormerIDs []string `json:"former_ids,omitempty"`
	// PartIDs are the ids of the device's parts that still have choices.
	PartIDs PartIDs `json:"part_ids,omitzero"`
}

// Kind returns the noun for the device.
func (d Device) Kind() string {
	if d.Site {
		return "site"
	}
	return "device"
}

// Alarm returns the word for the device once it has raised the alarm. A site with a full disk is not dead.
func (d Device) Alarm() string {
	if d.Site {
		return "unwell"
	}
	return "dead"
}

// siteAfterName returns the words that add the site to a device's name, or "" if the name has the site as a level.
func (d Device) siteAfterName() string {
	if d.AtSite == "" || strings.Contains("/"+d.Name, "/"+d.AtSite+"/") {
		return ""
	}
	return " at " + d.AtSite
}

// SitesAndOthers splits a list of devices. Each part has its own room wherever only some devices are named.
func SitesAndOthers(all []Device) (sites, others []Device) {
	for _, d := range all {
		if d.Site {
			sites = append(sites, d)
		} else {
			others = append(others, d)
		}
	}
	return sites, others
}

// Value is the newest value of a field.
type Value struct {
	Key   string `json:"key"`
	Field string `json:"field"`
	Name  string `json:"name"`
	Text  string `json:"text"`
	Unit  string `json:"unit"`
	// LastSeen is when the value last came.
	LastSeen int64 `json:"last_seen_ms,omitempty"`
	// Main marks the values on the device's tile.
	Main bool `json:"main"`
	// Old means that the value no longer comes, or that the node is behind with reading. If the device sends null or
	// nan in place of the value, Shown is "missing".
	Old bool `json:"old,omitempty"`
	// Shown is Text as people read it: a rounded number, or the word for a state.
	Shown string `json:"shown"`
	// On and Off are the words of a state that charts draw as 1 and 0. Both are empty for other values.
	On  string `json:"on"`
	Off string `json:"off"`
	// StateClass is what a discovery message says: measurement, total or total_increasing. It is empty otherwise.
	StateClass string `json:"state_class"`
}

// allKeys is the MQTT filter for all topics.
const allKeys = "#"

// Restrict removes each device with a key that the client may not read. The alarm for a silence stays, with the
// readable keys, if it concerns one of the client's devices.
func (l *Listing) Restrict(mayRead func(topic, key string) bool) {
	shown := l.Devices[:0]
	for _, d := range l.Devices {
		if d.NotHeard && !mayRead(d.Topic, allKeys) { // The device's keys are not known.
			continue
		}
		readable := reader(mayRead).readable(d)
		concernsClient := isSilence(d.ID) && len(readable) > 0
		if concernsClient || len(readable) == len(d.Keys) {
			d.keepKeys(readable)
			shown = append(shown, d)
		}
	}
	l.Devices = shown
	named := make([]*Device, len(shown)) // Equal names among the client's devices need their ids.
	for i := range shown {
		named[i] = &shown[i]
	}
	addIDsToEqualNames(named)
}

// maxNamed bounds the names in a headline.
const maxNamed = 5

// Headline adds the unwell sites and the dead devices to the summary of a cluster. The cluster's own problems come
// first.
func Headline(dead []Device, well bool, sentence string, more []string) (string, []string) {
	sites, others := SitesAndOthers(dead)
	if well && len(sites) > 0 && len(others) > 0 {
		return sentenceFor(sites) + " " + sentenceFor(others), more
	}
	for _, part := range [][]Device{sites, others} {
		switch {
		case len(part) == 0:
		case well:
			sentence = sentenceFor(part)
		default:
			more = append(slices.Clip(more), sentenceFor(part))
		}
	}
	return sentence, more
}

// sentenceFor names some devices of one kind that have raised the alarm.
func sentenceFor(dead []Device) string {
	first := dead[0]
	if len(dead) == 1 {
		return fmt.Sprintf("1 %s is %s: %s.", first.Kind(), first.Alarm(), first.Name+first.siteAfterName())
	}
	var names []string
	for _, d := range dead {
		names = append(names, d.Name+d.siteAfterName())
	}
	names = brief.Capped(names, maxNamed)
	return fmt.Sprintf("%d %ss are %s: %s.", len(dead), first.Kind(), first.Alarm(), strings.Join(names, ", "))
}
