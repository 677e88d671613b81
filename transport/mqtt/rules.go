package mqtt

import (
	"fmt"
	"strings"
)

// Rules say which log topic takes the messages of which topics. The first that matches decides.
type Rules []Rule

// Rule sends the topics that a filter matches to a log topic.
type Rule struct{ Filter, Topic string }

// maxRules bounds the rules: each may be a log topic that every node follows.
const maxRules = 32

// ParseRules reads rules of the form FILTER=TOPIC.
func ParseRules(texts []string) (out Rules, err error) {
	if len(texts) > maxRules {
		return nil, fmt.Errorf("there are %d rules; at most %d are allowed", len(texts), maxRules)
	}
	for _, text := range texts {
		i := strings.LastIndexByte(text, '=')
		switch {
		case i <= 0 || text[i+1:] == "":
			return nil, fmt.Errorf("%q is no rule; write FILTER=TOPIC, such as plant/+/alarm=alarms or camera/#=%s", text, NoTopic)
		case strings.HasPrefix(text, "$"):
			return nil, fmt.Errorf("%q: the filter must not begin with $", text)
		case text[i+1:] == StateTopic, text[i+1:] == StateTopic+"_queue":
			return nil, fmt.Errorf("%q: %s holds the sessions; choose another log topic", text, text[i+1:])
		}
		if err := CheckFilter(text[:i]); err != nil {
			return nil, fmt.Errorf("%q: %w", text, err)
		}
		rule := Rule{text[:i], text[i+1:]}
		if strings.EqualFold(rule.Topic, NoTopic) {
			rule.Topic = NoTopic
		}
		out = append(out, rule)
	}
	return out, nil
}

// DefaultTopic takes the messages of all topics that no rule sends elsewhere.
const DefaultTopic = "mqtt"

// StateTopic holds the sessions and retained messages. It takes no messages of clients.
const StateTopic = "__mqtt"

// NoTopic in a rule says that the QoS 0 messages of its filter are delivered and not stored.
const NoTopic = "(none)"

// Discards reports whether the first rule that matches a topic has NoTopic.
func (r Rules) Discards(topic string) bool {
	for _, rule := range r {
		if Match(rule.Filter, topic) {
			return rule.Topic == NoTopic
		}
	}
	return false
}

// Topic returns the log topic for a message that is stored. Rules with NoTopic do not count.
func (r Rules) Topic(topic string) string {
	for _, rule := range r {
		if rule.Topic != NoTopic && Match(rule.Filter, topic) {
			return rule.Topic
		}
	}
	return DefaultTopic
}

// Topics returns all log topics whose keys are topics of MQTT.
func (r Rules) Topics() []string {
	out := []string{DefaultTopic}
	for _, rule := range r {
		if rule.Topic != NoTopic {
			out = append(out, rule.Topic)
		}
	}
	return out
}
