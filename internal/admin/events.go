package admin

import (
	"strings"

	"edged/rights"
)

// EventDevice is the kind of the events that name keys of a log topic. Their texts come from DeviceEvent.
const EventDevice = "device"

// DeviceEvent returns the text of an event about a device of a log topic.
func DeviceEvent(topic, text string) string { return topic + ": " + text }

// EventText returns an event's text for a client. It names a device only if the client may read all keys of its log topic.
func EventText(p *rights.Policy, who rights.Who, kind, text string) string {
	topic, _, _ := strings.Cut(text, ": ")
	if kind != EventDevice || p.KeyCheck(who) == nil && p.May(who, rights.Read, rights.Resource{Kind: rights.Topic, Name: topic}) {
		return text
	}
	return "a device has died or is back; see: edgectl devices"
}
