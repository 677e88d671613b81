package bridge

import (
	"fmt"
	"slices"
	"time"

	"edged/transport/mqtt"
)

const (
	// replayQuiet is how long a retained message may still belong to a replay. Some brokers answer a PINGREQ first.
	replayQuiet = 3 * time.Second
	// shortestQueue is how many messages with QoS 1 mosquitto queues by default. It drops the rest of a longer replay.
	shortestQueue = 1000
)

// A replay is what the remote broker sends because the bridge has subscribed. No packet marks a replayed message: it is
// the first retained message of its topic after the SUBSCRIBE. If a connection ends during a replay, the session brings
// the rest, so a replay lasts until the next SUBSCRIBE.
type replay struct {
	filters []mqtt.Filter     // of the SUBSCRIBE; nil once the replay is over
	values  map[uint64]uint64 // what the remote broker has shown: the digest of each message, by that of its topic
	until   time.Time         // replayQuiet after the SUBACK or the last replayed message; zero before the SUBACK
	queued  int               // replayed messages with a QoS above 0
}

// takes reports whether a retained message belongs to the replay, and notes its value.
func (r *replay) takes(p *mqtt.Packet, now time.Time) bool {
	matches := func(f mqtt.Filter) bool { return mqtt.Match(f.Filter, p.Topic) }
	_, wasReplayed := r.values[digestOf(p.Topic, nil)]
	switch {
	case wasReplayed, !slices.ContainsFunc(r.filters, matches):
		return false
	case r.until.IsZero(), len(r.values) == maxTopics: // Before the SUBACK, the replay of this topic may still follow.
		return true
	}
	r.values[digestOf(p.Topic, nil)] = digestOf(p.Topic, p.Payload)
	r.until = now.Add(replayQuiet)
	if p.QoS > 0 {
		r.queued++
	}
	return true
}

// hasShown reports whether the remote broker has replayed a value.
func (r *replay) hasShown(topic string, payload []byte) bool {
	return r.values[digestOf(topic, nil)] == digestOf(topic, payload)
}

// advice returns what the owner should know of a replay that may have been cut, or "".
func (r *replay) advice() string {
	if r.queued < shortestQueue {
		return ""
	}
	return fmt.Sprintf("the remote broker has replayed %d retained values, and more may be missing if its queue is "+
		"no longer; raise max_queued_messages there above their number, or end the in rule with qos 0", r.queued)
}
