// Package timeline turns the leader changes that one node remembers into spans of time, for the page.
//
// A replica notes "no leader" whenever it hears none. Say pi1 notes that pi2 leads at 10:00, no leader at 10:05, and pi3
// at 10:20. If pi1 reached most nodes all the time, the 15 minutes are a gap. If its own cable was out, pi3 may have
// led since 10:05, so the 15 minutes are unknown. The time before the first span is unknown too.
//
// If pi1 last heard pi2 at 10:04:57, the gap begins then, and is silent. If pi2 had asked pi3 to take over, the time
// without a leader is a handover, and no gap.
package timeline

import (
	"fmt"
	"math"
	"slices"
	"time"

	"edged/internal/quorum"
	"edged/record"
	"edged/transport/wire"
)

// State says what a node knows of a span.
type State string

// These are the states of a span.
const (
	Led      State = "led"
	Gap      State = "gap"
	Handover State = "handover"
	Unknown  State = "unknown"
)

// Span is a time in the life of a partition. It lasts until the next span begins.
type Span struct {
	From   int64         `json:"from"` // From is in ms since 1970.
	State  State         `json:"state"`
	Leader record.NodeID `json:"leader"`
	Reason string        `json:"reason"`
	// Silent is true for a gap that begins at the last contact with the leader. An idle leader may have lived longer.
	Silent bool `json:"silent,omitempty"`
}

// Observer is the node whose view a timeline shows.
type Observer struct {
	Node      record.NodeID
	Started   time.Time
	Now       time.Time
	Redirects int64
	Absences  []Absence
	// Created has the time at which each topic was created, in ms since 1970, by the clock of any node.
	Created map[string]int64
}

// stillOpen is the end of a time that has not ended.
const stillOpen = math.MaxInt64

// Spans returns the spans of a partition in a cluster of so many nodes. The changes and the spans are oldest first.
func (o Observer) Spans(changes []wire.LeaderChange, replicas []record.NodeID, nodes int) []Span {
	var spans []Span
	for i, c := range changes {
		span := Span{From: c.At.UnixMilli(), State: Led, Leader: c.Leader, Reason: c.Reason}
		spans = o.withPause(spans, span.From)
		later := changes[i+1:]
		switch {
		case o.followsThaw(c) && len(later) > 0 && o.followsThaw(later[0]):
			continue // A node that thaws works through old messages, and only its last change tells the present.
		case len(later) == 0 && !slices.Contains(replicas, o.Node):
			span.State = Unknown
			span.Reason = fmt.Sprintf("node %d has given up its replica since", o.Node)
		case c.Leader != record.NoNode:
			// The successor was elected before this node gave the leader up.
			if c.SilentMs > 0 && len(spans) > 0 && !o.followsThaw(c) {
				reason := fmt.Sprintf("nothing heard from node %d", changes[i-1].Leader)
				silence := Span{From: lastContact(c, spans), State: Gap, Leader: record.NoNode, Reason: reason}
				silence.Silent = true
				spans = append(spans, silence)
			}
		case i == 0: // A replica that starts has heard no leader yet, although there may be a leader.
			continue
		case o.followsThaw(c):
			span.State = Unknown
			span.Reason = fmt.Sprintf("node %d knew no leader when it ran again", o.Node)
		case o.isHandover(changes[i-1], c, later):
			span.State = Handover
			if len(later) > 0 && !c.Handover { // The former leader stopped before the request for a vote arrived.
				span.Reason = later[0].Reason
			}
		case o.mayHaveMissedLeader(changes[i-1], span.From, later, nodes):
			span.From = lastContact(c, spans)
			span.State = Unknown
			span.Reason = fmt.Sprintf("node %d was out of contact: %s", o.Node, c.Reason)
		default:
			span.From = lastContact(c, spans)
			span.State = Gap
			span.Silent = c.SilentMs > 0
		}
		spans = append(spans, span)
	}
	return spans
}

// lastContact returns when the leader before a change was last heard, but no time before the last of the spans.
func lastContact(c wire.LeaderChange, spans []Span) int64 {
	heard := c.At.UnixMilli() - c.SilentMs
	if len(spans) == 0 {
		return heard
	}
	return max(heard, spans[len(spans)-1].From)
}

// handoverWithin is how long a handover may be under way, even on slow disks. After that time it has failed.
const handoverWithin = 5 * time.Second

// isHandover reports whether the time without a leader, from the change c on, is a handover that has not failed.
func (o Observer) isHandover(led, c wire.LeaderChange, later []wire.LeaderChange) bool {
	if len(later) == 0 {
		return c.Handover && o.Now.Sub(c.At) < handoverWithin
	}
	return later[0].Handover && later[0].Epoch == led.Epoch+1
}

// Since returns when the timeline of a partition begins, in ms since 1970. That is the creation of its topic, but never
// later than its first span, because another node's clock has timed the creation.
func (o Observer) Since(topic string, spans []Span) int64 {
	created := o.Created[topic]
	if len(spans) == 0 {
		return min(created, o.Now.UnixMilli())
	}
	if o.sawFirstElection(created, spans[0].From) {
		return spans[0].From
	}
	return min(created, spans[0].From)
}

// sawFirstElection reports whether the first leader that the observer has seen is the first leader of a topic.
func (o Observer) sawFirstElection(created, seenAt int64) bool {
	return created >= o.Started.UnixMilli() && seenAt-created < learnsWithinMs
}

const (
	// learnsWithinMs is how long a node may take to learn of a new topic, or of the changes that it missed while frozen.
	learnsWithinMs = 5000
	// noticesWithinMs is how long a node may run again before it notices that it was frozen. A change that lies further
	// back in the pause came before the freeze, whose start the node knows only roughly.
	noticesWithinMs = 2000
)

// pauseBefore returns the time in which the observer was frozen, if that has ended just before a time.
func (o Observer) pauseBefore(at int64) (_ Absence, ok bool) {
	for _, a := range slices.Backward(o.Absences) {
		if a.Node == o.Node && a.To-noticesWithinMs < at && at < a.To+learnsWithinMs {
			return a, true
		}
	}
	return Absence{}, false
}

func (o Observer) followsThaw(c wire.LeaderChange) bool {
	_, ok := o.pauseBefore(c.At.UnixMilli())
	return ok
}

// withPause ends the last span where the observer was frozen, if a change follows the thaw.
func (o Observer) withPause(spans []Span, changedAt int64) []Span {
	pause, ok := o.pauseBefore(changedAt)
	if !ok || len(spans) == 0 {
		return spans
	}
	last := spans[len(spans)-1]
	if hasEnded := last.State == Unknown && last.From >= pause.From; hasEnded {
		return spans
	}
	reason := fmt.Sprintf("the process of node %d did not run", o.Node)
	return append(spans, Span{From: max(pause.From, last.From), State: Unknown, Leader: record.NoNode, Reason: reason})
}

// mayHaveMissedLeader judges the time from the loss of a leader up to the first of the later changes.
func (o Observer) mayHaveMissedLeader(lost wire.LeaderChange, from int64, later []wire.LeaderChange, nodes int) bool {
	to := int64(stillOpen)
	successor := record.NoNode
	if len(later) > 0 {
		if later[0].Epoch == lost.Epoch { // The leader has led all the time.
			return true
		}
		to = later[0].At.UnixMilli()
		successor = later[0].Leader
	}
	absent := map[record.NodeID]bool{}
	for _, a := range o.Absences {
		if a.From < to && a.To > from {
			absent[a.Node] = true
		}
	}
	tookOver := successor == o.Node && later[0].Epoch == lost.Epoch+1
	wasCutOff := nodes-len(absent) < quorum.Majority(nodes)
	return absent[o.Node] || absent[successor] || (wasCutOff && !tookOver)
}
