package devices

import (
	"bytes"
	"slices"

	"edged/internal/history/choices"
	"edged/internal/history/fields"
)

// A device may go on sending after one of its values has ended, as a plug does that has lost its probe. This file finds
// out when each value last came.

// fuller is the last payload of a stream that had more values than the newest payload has.
type fuller struct {
	Value []byte
	Seen  int64
}

// valueCount estimates how many values a payload has. Splitting each message would be most of a table's work.
func valueCount(payload []byte) int {
	count := 1 + bytes.Count(payload, []byte(":"))
	for _, none := range [...]string{"null", "nan", "NaN", "NAN"} {
		count -= bytes.Count(payload, []byte(none))
	}
	return count
}

// noteValues takes a reading, before the stream does. A payload is kept only if its values have come regularly.
func (t *table) noteValues(s *stream, payload []byte, seen int64) {
	payload = payload[:min(len(payload), maxValueBytes)]
	count, before := valueCount(payload), valueCount(s.Value)
	switch {
	case s.Fuller != nil && count >= valueCount(s.Fuller.Value):
		s.Fuller = nil
	case s.Fuller == nil && count < before && s.Alike >= minRepeats:
		s.Fuller = &fuller{bytes.Clone(s.Value), s.Seen}
	}
	s.Alike = min(s.Alike+1, minRepeats)
	if count != before {
		s.Alike = 1
	}
	for _, field := range t.expected[s.Key] {
		if t.hasValue(payload, field) {
			s.noteExpected(field, seen)
		}
	}
}

func (s *stream) noteExpected(field string, seen int64) {
	if s.Expected == nil || len(s.Expected) > choices.MaxMain { // The owner has expected other fields before.
		s.Expected = map[string]int64{}
	}
	s.Expected[field] = seen
}

// isMissing reports whether a field is null or nan.
func isMissing(f fields.Field) bool {
	return len(f.Text) == 0 || bytes.EqualFold(bytes.TrimPrefix(f.Text, []byte("-")), []byte("nan"))
}

func (t *table) hasValue(payload []byte, field string) (has bool) {
	t.split.Split(payload, func(f fields.Field) {
		has = has || (!isMissing(f) && (string(f.Short) == field || string(f.Name) == field))
	})
	return has
}

// lastHad returns when the value last came that the owner expects. If the node has not seen it, the time counts from
// when the node began to miss it.
func (t *table) lastHad(g *group, v choices.Value) int64 {
	i := slices.IndexFunc(g.streams, func(s *stream) bool { return s.Key == v.Key })
	if i < 0 { // The topic has been cleared.
		return g.streams[0].First
	}
	s := g.streams[i]
	switch {
	case t.hasValue(s.Value, v.Field):
		s.noteExpected(v.Field, s.Seen)
	case s.Expected[v.Field] != 0:
	case s.Fuller != nil && t.hasValue(s.Fuller.Value, v.Field):
		s.noteExpected(v.Field, s.Fuller.Seen)
	default:
		s.noteExpected(v.Field, s.Seen)
	}
	return min(s.Expected[v.Field], s.Seen)
}

// hasStopped reports whether something that came regularly on a stream has not come since a time.
func (t *table) hasStopped(g *group, s *stream, since int64) bool {
	return t.isRegular(s) && t.hasReached(g, t.rhythmDeadline(g, since, s.Rhythm.lateAfter()))
}

// weighMainValues makes a device late whose main value is old or missing, although the device sends.
func (t *table) weighMainValues(g *group) {
	lags := func(s *stream) bool { return s.Fuller != nil || valueCount(s.Value) < 1 || t.hasStopped(g, s, s.Seen) }
	if len(g.Choices.Main) == 0 && !slices.ContainsFunc(g.streams, lags) {
		return
	}
	for _, v := range t.values(g) {
		if v.Main && v.Old && !t.hasReached(g, g.lateAt) {
			g.lateFrom(t.completeAt, "its value "+v.Name+" no longer comes")
			g.SuggestedValue = v.Ref()
			g.hasLateValue = true
			g.due = 0 // lateAt is the present time.
		}
	}
}
