package summary

import "math"

// Stat sums up readings of one field. Its numbers are finite. The zero value has no readings.
type Stat struct {
	Least, Most float64
	// Mean is over the time from the first reading to the last, in which each value holds until the next (mean.go).
	Mean  float64
	cover cover
	// MeanOfReadings gives each reading the same weight.
	MeanOfReadings float64
	course
	// FirstAt and LastAt are the timestamps of the first and the last reading, in ms since 1970.
	FirstAt, LastAt int64
	// Count is the number of readings.
	Count int64
	// State is set if all readings are booleans or state words.
	State bool
	// OnChange is set if the sender reports the value only when it changes. Summaries do not store the flag.
	OnChange bool
}

// Reading returns the Stat of one reading.
func Reading(at int64, v float64, state bool) Stat {
	return Stat{
		Least: v, Most: v, Mean: v, MeanOfReadings: v, course: flat(v),
		FirstAt: at, LastAt: at, cover: cover{from: at, to: at}, Count: 1, State: state,
	}
}

// Merge adds other readings, in any order. If the two interleave in time, Mean is an estimate, and Increase may be too
// low around a reset.
func (s *Stat) Merge(other Stat) {
	if other.Count == 0 {
		return
	}
	if s.Count == 0 {
		*s = other
		return
	}
	// The readings of a begin no later than those of b.
	a := *s
	b := other
	if other.FirstAt < s.FirstAt {
		a = other
		b = *s
	}
	s.Least = min(a.Least, b.Least)
	s.Most = max(a.Most, b.Most)
	s.Count = a.Count + b.Count
	s.FirstAt = a.FirstAt
	s.LastAt = max(a.LastAt, b.LastAt)
	s.State = a.State && b.State
	s.OnChange = a.OnChange && b.OnChange

	// The mean moves by b's share of the readings, because a sum of all readings could overflow.
	share := float64(b.Count) / float64(s.Count)
	s.MeanOfReadings = clamp(a.MeanOfReadings+(b.MeanOfReadings*share-a.MeanOfReadings*share), s.Least, s.Most)

	var overTime weighted
	s.cover = cover{from: a.cover.from, to: b.cover.to}
	if b.FirstAt >= a.LastAt {
		s.course = a.then(b.course)
		overTime = meanInTurn(&a, &b)
	} else {
		s.course = interleave(&a, &b)
		overTime = meanInterleaved(&a, &b)
		s.cover.to = max(a.cover.to, b.cover.to)
	}
	s.cover.held = overTime.ms
	s.Mean = overTime.mean
	if overTime.ms == 0 { // All readings have the same timestamp.
		s.Mean = s.MeanOfReadings
	}
}

// interleave returns the course of two sets of readings that overlap in time. The readings of a begin first.
//
// The true order of the readings is no longer known. So each course is extended to the first and the last of all
// readings. The course with the greater increase has seen more resets, and stands for both.
func interleave(a, b *Stat) course {
	alongA := a.course
	alongB := flat(a.First).then(b.course)
	if b.LastAt >= a.LastAt {
		alongA = alongA.then(flat(b.Last))
	} else {
		alongB = alongB.then(flat(a.Last))
	}
	merged := alongA
	if alongB.Increase > alongA.Increase {
		merged = alongB
	}
	merged.Rises = a.Rises + b.Rises
	merged.Falls = a.Falls + b.Falls
	merged.steepest = max(a.steepest, b.steepest)
	return merged
}

// A meter falls only by a reset or by jitter. So it has at most freeFalls falls, and one more for each risesPerFall
// rises.
const (
	freeFalls    = 2
	risesPerFall = 4
)

// MayBeMeter reports whether the readings look like those of a meter.
func (s *Stat) MayBeMeter() bool {
	return !s.State && s.Falls <= freeFalls+s.Rises/risesPerFall
}

// roundTo leaves numbers outside these magnitudes alone, because scaling them could overflow or add errors.
const (
	leastRounded = 1e-9
	mostRounded  = 1e15
)

// roundTo rounds v at the given significant digit of scale, but never before the decimal point.
func roundTo(v, scale float64, digits int) float64 {
	scale = math.Abs(scale)
	extreme := scale < leastRounded || scale > mostRounded || math.Abs(v) > mostRounded
	if extreme {
		return v
	}
	exponent := int(math.Floor(math.Log10(scale)))
	decimals := max(digits-1-exponent, 0)
	factor := math.Pow10(decimals)
	return math.Round(v*factor) / factor
}

func clamp(v, least, most float64) float64 { return min(max(v, least), most) }

// finite replaces an infinity by the nearest number, because JSON has no infinity.
func finite(v float64) float64 { return clamp(v, -math.MaxFloat64, math.MaxFloat64) }
