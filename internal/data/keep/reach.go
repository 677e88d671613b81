package keep

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"edged/units"
)

// Reach is how far back a topic reaches, and why. Nodes exchange it, so the field names are protocol.
type Reach struct {
	Topic  string
	Policy Policy
	AgeMs  int64 // see Replica
	FitsMs int64 // how much fits the size limit and the disk at today's rate; Unlimited without a rate
	Binds  Limit
	Trims  bool // see Disk
	Early  bool // records go before the owner's time, now or soon
}

// AsksForTime reports whether the owner has set a time. "For ever" beside a size that he has decided on is none.
func (p Policy) AsksForTime() bool { return p.OwnTime && (p.Ms != Unlimited || p.Automatic > 0) }

// Short reports whether the owner's time does not fit.
func (r Reach) Short() bool {
	return r.Policy.AsksForTime() && r.FitsMs != Unlimited && r.FitsMs < horizonDays*dayMs && (r.Binds == BySize || r.Binds == ByDisk)
}

// Unasked reports whether records go early by a limit that the owner never set.
func (r Reach) Unasked() bool {
	return r.Early && r.Policy.Automatic > 0 && (r.Binds == BySize || !r.Trims)
}

// ByTopic returns one Reach for each topic, sorted by name: that of the replica where the least fits, with the age of
// the oldest record of all.
func ByTopic(all []Reach) []Reach {
	of := map[string]Reach{}
	for _, r := range all {
		if other, ok := of[r.Topic]; ok {
			age, early := cmp.Or(max(r.AgeMs, other.AgeMs), min(r.AgeMs, other.AgeMs)), r.Early || other.Early
			if r.FitsMs == Unlimited || other.FitsMs != Unlimited && other.FitsMs < r.FitsMs {
				r = other
			}
			r.AgeMs, r.Early = age, early
		}
		of[r.Topic] = r
	}
	reaches := slices.Collect(maps.Values(of))
	slices.SortFunc(reaches, func(a, b Reach) int { return cmp.Compare(a.Topic, b.Topic) })
	return reaches
}

// Line returns r for people.
func (r Reach) Line() Line {
	text := "reaches back " + spanText(r.AgeMs)
	if r.AgeMs == 0 {
		text = "has no records"
	} else if r.AgeMs < 0 {
		text = "has records of unknown age"
	}
	if r.Policy.Compacts {
		text += "; compaction keeps the newest of each key"
	}
	if r.Binds != NoLimit {
		text += "; limited by " + r.limitText()
	}
	if r.FitsMs >= horizonDays*dayMs {
		text += "; room for over 100 years at today's rate"
	} else if r.FitsMs != Unlimited {
		text += "; room for " + spanText(r.FitsMs) + " at today's rate"
	}
	line := Line{Topic: r.Topic, AgeMs: r.AgeMs, FitsMs: r.FitsMs, Binds: r.Binds, Text: text}
	if r.Short() {
		line.Text += ", but it is set to keep records " + r.Policy.timeText()
		line.Advice = r.advice()
	}
	return line
}

// Warning says that the owner's time does not fit, and what to do.
func (r Reach) Warning() string {
	text := fmt.Sprintf("topic %s cannot keep its records %s: they do not fit %s", r.Topic, r.Policy.timeText(), r.limitText())
	if r.FitsMs != Unlimited {
		text += ", which has room for " + spanText(r.FitsMs) + " at today's rate"
	}
	if r.Binds == ByDisk && !r.Trims && !r.Policy.Lifted() {
		return text + ". A full disk refuses new records; " + r.advice()
	}
	return text + ". Beyond that the oldest records are deleted early; " + r.advice()
}

// Notes returns what the owner must know of a change from before to r.Policy.
func (r Reach) Notes(before Policy) (notes []string) {
	p := r.Policy
	if p.Lifted() && !before.Lifted() {
		notes = append(notes, fmt.Sprintf("this time lifts the automatic size limit of topic %s (%s)", r.Topic, sizeText(p.Automatic)))
	}
	if r.Short() {
		notes = append(notes, r.Warning())
	}
	return notes
}

func (r Reach) limitText() string {
	switch p := r.Policy; {
	case r.Binds == ByTime:
		return "time (retention.ms, " + spanText(p.Ms) + ")"
	case r.Binds == BySize && p.Automatic > 0:
		return "the automatic size limit (retention.bytes, " + sizeText(p.Bytes) + ")"
	case r.Binds == BySize:
		return "its size limit (retention.bytes, " + sizeText(p.Bytes) + ")"
	case r.Trims:
		return "the disk (retention-percent)"
	}
	return "the disk"
}

func (r Reach) advice() string {
	alter := "edgectl topic alter " + r.Topic + " --config "
	switch {
	case r.Binds == ByDisk:
		return "use a larger disk, or set a time that fits: " + alter + "retention.ms=TIME"
	case r.Policy.Automatic > 0:
		return "to lift the limit, set the time again: " + alter + "retention.ms=TIME"
	}
	return "to raise the limit, type: " + alter + "retention.bytes=SIZE"
}

func (p Policy) timeText() string {
	if p.Ms == Unlimited {
		return "for ever"
	}
	return "for " + spanText(p.Ms)
}

func spanText(ms int64) string {
	switch {
	case ms >= 2*dayMs:
		return units.Count(ms/dayMs, "day")
	case ms >= 2*hourMs:
		return units.Count(ms/hourMs, "hour")
	case ms >= 120_000:
		return units.Count(ms/60_000, "minute")
	case ms >= 1000:
		return units.Count(ms/1000, "second")
	}
	return units.Count(ms, "millisecond")
}

func sizeText(n int64) string {
	if n < 1<<20 {
		return units.Count(n, "byte")
	}
	return fmt.Sprintf("%.0f MiB", float64(n)/(1<<20))
}
