package bridge

import (
	"fmt"
	"slices"
	"strings"

	"edged/transport/mqtt"
)

// LogTopics returns the log topics that hold the messages of out rules, sorted. stored is the setting mqtt-map. Each of
// gaps names messages that a rule matches and that are in no log, so that the bridge cannot send them.
func (rs Rules) LogTopics(stored mqtt.Rules) (topics, gaps []string) {
	for _, r := range rs {
		found, gap := logTopics(r.LocalFilter(), stored)
		if topics = append(topics, found...); gap != "" {
			gaps = append(gaps, fmt.Sprintf("out %.80q: %s", r.LocalFilter(), gap))
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics), gaps
}

func logTopics(filter string, stored mqtt.Rules) (topics []string, gap string) {
	if rest, direct := strings.CutPrefix(filter, "$kafka/"); direct {
		topic, _, _ := strings.Cut(rest, "/")
		if topic == "" || strings.ContainsAny(topic, "+#") || strings.HasPrefix(topic, "__") {
			return nil, "sends nothing; after $kafka/ name one log topic that does not begin with __"
		}
		return []string{topic}, ""
	}
	if strings.HasPrefix(filter, "$SYS/") {
		gap = "the node's own $SYS topics are not stored, so they are not sent"
	}
	levels := strings.Split(filter, "/")
	for _, rule := range stored {
		switch some, all := compare(strings.Split(rule.Filter, "/"), levels); {
		case !some || strings.HasPrefix(filter, "$"): // no rule matches such a topic
		case rule.Topic == mqtt.NoTopic:
			gap = fmt.Sprintf("QoS 0 messages of %.80q are not sent, because mqtt-map does not store them; give them a log topic",
				rule.Filter)
		case all:
			return append(topics, rule.Topic), gap
		default:
			topics = append(topics, rule.Topic)
		}
	}
	return append(topics, mqtt.DefaultTopic), gap
}

// compare reports whether the filter outer matches some of the topics that inner matches, and whether it matches all.
func compare(outer, inner []string) (some, all bool) {
	all = true
	for i, level := range outer {
		switch {
		case level == "#":
			return true, all
		case i == len(inner):
			return false, false
		case inner[i] == "#":
			return true, false
		case level == "+" || level == inner[i]:
		case inner[i] == "+":
			all = false
		default:
			return false, false
		}
	}
	if len(inner) > len(outer) {
		return inner[len(outer)] == "#", false
	}
	return true, all
}
