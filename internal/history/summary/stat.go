package summary

import "math"

// Stat sums up readings of one field. Its numbers are finite. The zero value has no readings.
type Stat struct {
	Least, Most, Mean float64
	course
	FirstAt, LastAt int64 // ms since 1970
	Count           int64
	// State is set if all readings are booleans or state words.
	State bool
}

// Reading returns the Stat of one reading.
func Reading(at int64, v float64, state bool) Stat {
	return Stat{Least: v, Most: v, Mean: v, course: flat(v), FirstAt: at, LastAt: at, Count: 1, State: state}
}

// Merge adds other readings, in any order. If the two interleave in time around a reset, Increase may be too low.
func (s *Stat) Merge(b Stat) {
	a := *s
	if b.Count == 0 {
		return
	} else if a.Count == 0 {
		*s = b
		return
	}
	if b.FirstAt < a.FirstAt {
		a, b = b, a
	}
	*s = a
	s.Least, s.Most, s.Count = min(a.Least, b.Least), max(a.Most, b.Most), a.Count+b.Count
	s.LastAt, s.State = max(a.LastAt, b.LastAt), a.State && b.State
	share := float64(b.Count) / float64(s.Count)
	s.Mean = min(max(a.Mean+(b.Mean*share-a.Mean*share), s.Least), s.Most) // a sum could overflow
	if b.FirstAt >= a.LastAt {
		s.course = a.then(b.course)
		return
	}
	// Each is extended to both ends. The one that counts more has seen more resets.
	other := flat(a.First).then(b.course)
	if b.LastAt >= a.LastAt {
		s.course = a.then(flat(b.Last))
	} else {
		other = other.then(flat(a.Last))
	}
	if other.Increase > s.Increase {
		s.course = other
	}
	s.Rises, s.Falls = a.Rises+b.Rises, a.Falls+b.Falls
}

// roundTo rounds v at the given significant digit of scale.
func roundTo(v, scale float64, digits int) float64 {
	if scale = math.Abs(scale); scale < 1e-9 || scale > 1e15 || math.Abs(v) > 1e15 {
		return v
	}
	unit := math.Pow10(max(digits-1-int(math.Floor(math.Log10(scale))), 0))
	return math.Round(v*unit) / unit
}
