// Package loss reports acknowledged records that were dropped before a waiting reader got them (law 16).
//
// Code that drops them calls [Ledger.Report], once. The ledger makes the event, the metric and the line in the status.
package loss

import (
	"fmt"
	"strings"

	"edged/internal/finding/subject"
	"edged/internal/text/brief"
	"edged/internal/text/units"
)

// Kind is a kind of reader. Its values are stored, and are labels of a metric.
type Kind string

// The kinds of readers.
const (
	Session  Kind = "session"
	Bridge   Kind = "bridge"
	Upstream Kind = "upstream"
	Download Kind = "download" // a topic that comes from upstream
	Group    Kind = "group"
)

// Kinds lists all kinds.
var Kinds = []Kind{Session, Bridge, Upstream, Download, Group}

// TopicDeleted is the cause of a loss that the owner has asked for. The ledger stores this text.
const TopicDeleted = "the topic was deleted"

// Loss says who lost how many records of which topic, and why.
type Loss struct {
	Kind Kind `json:"kind"`
	// Reader is the client id, or the name of the bridge or group. Upstream has none.
	Reader string `json:"reader,omitempty"`
	// Topic is the log topic, empty if unknown.
	Topic string `json:"topic,omitempty"`
	Count int64  `json:"count"`
	// AtMost means that Count is an upper bound, because the records were gone before they could be counted.
	AtMost bool `json:"at_most,omitempty"`
	// Cause is a clause, with advice if there is any: "its queue was full; raise ...".
	Cause string `json:"cause"`
	// Idle means that the reader has read nothing since its last loss, and may be abandoned. Such a loss is counted, but
	// does not prolong the line in the status.
	Idle bool `json:"-"`
}

// OfIdleGroups returns the loss of idle groups that have given way at the limit of groups, with so many unread records.
// Most such groups are abandoned, so all of them share one entry, which is no finding and counts in no metric.
func OfIdleGroups(unread int64) Loss {
	const cause = "their offsets gave way at the limit of groups; the log of the node names the groups"
	return Loss{Kind: Group, Count: unread, Cause: cause}
}

func (l Loss) isOfIdleGroups() bool { return l.Kind == Group && l.Reader == "" }

// String returns the loss as a sentence.
func (l Loss) String() string {
	who, what := "upstream", "record"
	switch l.Kind {
	case oldImage:
		return l.Cause
	case Session:
		who, what = fmt.Sprintf("MQTT client %q", l.Reader), "message"
	case Bridge:
		who, what = fmt.Sprintf("bridge %q", l.Reader), "message"
	case Download:
		who = "the download from upstream"
	case Group:
		who = fmt.Sprintf("consumer group %q", l.Reader)
	}
	if l.isOfIdleGroups() {
		who, what = "idle consumer groups", "unread record"
	}
	if what = units.Count(l.Count, what); l.AtMost {
		what = "up to " + what
	}
	if l.Topic != "" {
		what += " of topic " + l.Topic
	}
	return fmt.Sprintf("%s lost %s: %s", who, what, l.Cause)
}

// Subjects returns what the loss names. A client id is often the name of a device, and the cause of a loss of a bridge
// or of upstream may name any MQTT topic or key.
func (l Loss) Subjects() *subject.Set {
	if l.Kind == Group && l.Topic != "" {
		return subject.Topic(l.Topic)
	}
	return nil
}

// maxText bounds the name of a reader and a cause, in bytes.
const maxText = 256

func clip(s string) string {
	if len(s) > maxText {
		s = brief.Start(s, maxText) + "…"
	}
	return strings.ToValidUTF8(s, "")
}

// DiskNeededSpace begins the Cause of a loss by a low disk. node is the name of its node, or empty if that is unknown.
func DiskNeededSpace(node string) string {
	if node == "" {
		return "a disk needed their space"
	}
	return "the disk of " + node + " needed their space"
}
