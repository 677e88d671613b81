//go:build linux

package site

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"
)

// This file judges what has become of the writes of the running clients. It is pure.

// write is a record or a message that was acknowledged.
type write struct {
	value       string
	sent, acked time.Time
}

// journal has the writes of one client, in their order.
type journal struct {
	role   role
	writes []write
}

// role is a kind of client that writes.
type role struct{ name, topic string }

var (
	idempotentProducer = role{"idempotent", countsTopic}
	plainProducer      = role{"plain", eventsTopic}
	mqttPublisher      = role{"publisher", mqttTopic}

	roles = []role{idempotentProducer, plainProducer, mqttPublisher}
)

type period struct{ from, to time.Time }

func (w write) overlaps(p period) bool { return w.acked.After(p.from) && w.sent.Before(p.to) }

// excuses has what the rows of losses have allowed so far.
type excuses struct {
	// lost has the periods whose writes may be gone.
	lost []period
	// queueDropped is the last time at which the subscriber's queue was dropped.
	queueDropped time.Time
}

// copies has the positions of a value in its topic.
type copies struct{ fromClient, putBack []int }

func findCopies(stored []consumed) map[string]copies {
	found := map[string]copies{}
	for position, r := range stored {
		c := found[r.Value]
		if r.wasPutBack() {
			c.putBack = append(c.putBack, position)
		} else {
			c.fromClient = append(c.fromClient, position)
		}
		found[r.Value] = c
	}
	return found
}

func (c copies) count() int { return len(c.fromClient) + len(c.putBack) }

// isDoubled is false for a client's retry that follows a put-back. The directory then had the record without an
// acknowledgement, and put-back could not know that the client still tries.
func (c copies) isDoubled() bool {
	isLateRetry := len(c.putBack) == 1 && len(c.fromClient) == 1 && c.putBack[0] < c.fromClient[0]
	return c.count() > 1 && !isLateRetry
}

// faults returns a sentence for each kind of fault. stored has the records of the client's topic, and received has the
// values that the group and the subscriber have got.
func (j journal) faults(stored []consumed, received map[string]bool, allowed excuses) []string {
	found := findCopies(stored)
	faulty := map[string][]string{}
	var newest int
	for _, w := range j.writes {
		c := found[w.value]
		isOvertaken := len(c.fromClient) > 0 && c.fromClient[0] < newest
		if len(c.fromClient) > 0 {
			newest = max(newest, c.fromClient[0])
		}
		// backup.md, "Put records back", says that no subscriber gets a message that was put back.
		isInNoQueue := len(c.fromClient) == 0 || w.sent.Before(allowed.queueDropped)
		isDue := j.role != mqttPublisher || !isInNoQueue
		var fault string
		switch {
		case c.count() == 0 && slices.ContainsFunc(allowed.lost, w.overlaps):
			continue
		case c.count() == 0:
			fault = "are not stored"
		case j.role == idempotentProducer && c.isDoubled():
			fault = "are doubled"
		case j.role == idempotentProducer && isOvertaken:
			fault = "are out of order"
		case isDue && !received[w.value]:
			fault = "have not reached their reader"
		default:
			continue
		}
		faulty[fault] = append(faulty[fault], w.value)
	}
	var lines []string
	for _, fault := range slices.Sorted(maps.Keys(faulty)) {
		list := faulty[fault]
		lines = append(lines, fmt.Sprintf("%d of %d acknowledged writes %s, from %s to %s",
			len(list), len(j.writes), fault, list[0], list[len(list)-1]))
	}
	return lines
}

func TestJournal_seesEachFaultThatNoLossExcuses(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	writes := []write{{"a", at(1), at(2)}, {"b", at(4), at(5)}}
	a := consumed{Value: "a"}
	b := consumed{Value: "b"}
	oldB := consumed{Value: "b", Headers: []header{putBackHeader}}
	afterA := excuses{lost: []period{{at(3), at(6)}}}
	for name, c := range map[string]struct {
		role    role
		stored  []consumed
		missesB bool
		allowed excuses
		faults  int
	}{
		"whole":                  {role: idempotentProducer, stored: []consumed{a, b}},
		"lost":                   {role: plainProducer, stored: []consumed{a}, faults: 1},
		"lost after the backup":  {role: plainProducer, stored: []consumed{a}, allowed: afterA},
		"lost before the backup": {role: plainProducer, stored: []consumed{b}, allowed: afterA, faults: 1},
		"retried":                {role: plainProducer, stored: []consumed{a, b, b}},
		"doubled":                {role: idempotentProducer, stored: []consumed{a, b, b}, faults: 1},
		"doubled by put-back":    {role: idempotentProducer, stored: []consumed{a, b, oldB}, faults: 1},
		"reordered":              {role: idempotentProducer, stored: []consumed{b, a}, faults: 1},
		"not consumed":           {role: plainProducer, stored: []consumed{a, oldB}, missesB: true, faults: 1},
		"not delivered":          {role: mqttPublisher, stored: []consumed{a, b}, missesB: true, faults: 1},
		"put back for MQTT":      {role: mqttPublisher, stored: []consumed{a, oldB}, missesB: true},
	} {
		received := map[string]bool{"a": true, "b": !c.missesB}
		if got := (journal{c.role, writes}).faults(c.stored, received, c.allowed); len(got) != c.faults {
			t.Errorf("%s: got %q, want %d faults", name, got, c.faults)
		}
	}
}
