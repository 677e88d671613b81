package bridge

import (
	"fmt"
	"slices"
	"strings"

	"edged/internal/base/filter"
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

func logTopics(out string, stored mqtt.Rules) (topics []string, gap string) {
	if rest, direct := strings.CutPrefix(out, "$kafka/"); direct {
		topic, _, _ := strings.Cut(rest, "/")
		if topic == "" || strings.ContainsAny(topic, "+#") || strings.HasPrefix(topic, "__") {
			return nil, "sends nothing; after $kafka/ name one log topic that does not begin with __"
		}
		return []string{topic}, ""
	}
	if strings.HasPrefix(out, "$SYS/") {
		gap = "the node's own $SYS topics are not stored, so they are not sent"
	}
	for _, rule := range stored {
		switch {
		case !filter.Overlaps(rule.Filter, out) || strings.HasPrefix(out, "$"): // no rule matches such a topic
		case rule.Topic == mqtt.NoTopic:
			gap = fmt.Sprintf("QoS 0 messages of %.80q are not sent, because mqtt-map does not store them; give them a log topic",
				rule.Filter)
		case filter.Covers(rule.Filter, out):
			return append(topics, rule.Topic), gap
		default:
			topics = append(topics, rule.Topic)
		}
	}
	return append(topics, mqtt.DefaultTopic), gap
}
