package mqttsession

import (
	"strings"

	"edged/internal/mqtt/mqttmsg"
	"edged/internal/mqtt/mqttstate"
)

// directHit returns what the subscriptions below KafkaPrefix say to a message. Those have a right of their own.
func (s *Session) directHit(m *mqttmsg.Message) *mqttstate.Hit {
	h := &mqttstate.Hit{}
	if s.Reads[m.Topic] == 0 {
		return h
	}
	s.eachDirectCandidate(m, func(sub *mqttstate.Subscription) {
		if m.NameFor(sub.Filter.Filter) != "" && !sub.BeginsAfter(m) && (!sub.NoLocal || m.From != s.ID) {
			h.Add(m.DirectName(), sub)
		}
	})
	return h
}

// eachCandidate calls try once for each of Session.wildcard that matches a message, and for a few others.
func (s *Session) eachCandidate(m *mqttmsg.Message, try func(*mqttstate.Subscription)) {
	if len(s.wildcard) <= mqttstate.FewSubs {
		mqttstate.Candidates(s.wildcard, 0, "", try)
		return
	}
	mqttstate.Candidates(s.wildcard, 0, m.TopicName, func(sub *mqttstate.Subscription) {
		if !strings.HasPrefix(sub.Filter.Filter, mqttmsg.KafkaPrefix) {
			try(sub)
		}
	})
	s.eachDirectCandidate(m, try)
}

// eachDirectCandidate does the same for the subscriptions below KafkaPrefix.
func (s *Session) eachDirectCandidate(m *mqttmsg.Message, try func(*mqttstate.Subscription)) {
	if direct := mqttstate.Narrow(s.wildcard, 0, mqttmsg.KafkaPrefix); len(direct) > 0 {
		mqttstate.Candidates(direct, len(mqttmsg.KafkaPrefix), strings.TrimPrefix(m.DirectName(), mqttmsg.KafkaPrefix), try)
	}
}
