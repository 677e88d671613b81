package summary

import "math"

// Stat sums up readings of one field. Its numbers are finite. The zero value has no readings.
type Stat struct {
	Least, Most, Mean float64
	First, Last       float64 // by timestamp
	// Increase is what a meter has counted from the first reading to the last; see Step.
	Increase        float64
	FirstAt, LastAt int64 // ms since 1970
	Count           int64
	// Rises and Falls count the changes from one reading to the next. They tell a meter from other numbers.
	Rises, Falls uint32
	// State is set if all readings are booleans or state words.
	State bool
}

// Reading returns the Stat of one reading.
func Reading(at int64, v float64, state bool) Stat {
	return Stat{Least: v, Most: v, Mean: v, First: v, Last: v, FirstAt: at, LastAt: at, Count: 1, State: state}
}

// Step returns what a meter has counted between two readings. A fall to below half is a reset to 0. A smaller fall is
// negative, so that jitter cancels out.
func Step(from, to float64) float64 {
	if 0 <= to && to < from/2 {
		return to
	}
	return finite(to - from)
}

func finite(v float64) float64 { return min(max(v, -math.MaxFloat64), math.MaxFloat64) }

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
	s.Rises, s.Falls, s.State = a.Rises+b.Rises, a.Falls+b.Falls, a.State && b.State
	share := float64(b.Count) / float64(s.Count)
	s.Mean = min(max(a.Mean+(b.Mean*share-a.Mean*share), s.Least), s.Most) // a sum could overflow
	switch {
	case b.FirstAt >= a.LastAt:
		s.Increase = a.Increase + Step(a.Last, b.First) + b.Increase
		if b.First > a.Last {
			s.Rises++
		} else if b.First < a.Last {
			s.Falls++
		}
	case b.LastAt >= a.LastAt:
		s.Increase = max(a.Increase+Step(a.Last, b.Last), Step(a.First, b.First)+b.Increase)
	default:
		s.Increase = max(a.Increase, Step(a.First, b.First)+b.Increase+Step(b.Last, a.Last))
	}
	s.Increase = finite(s.Increase)
	if b.LastAt >= a.LastAt {
		s.Last, s.LastAt = b.Last, b.LastAt
	}
}

// After returns s with the step from earlier readings in its Increase, which is then at least 0.
func (s Stat) After(earlier Stat) Stat {
	if earlier.Count > 0 {
		s.Increase = finite(s.Increase + Step(earlier.Last, s.First))
	}
	s.Increase = max(roundTo(s.Increase, s.Most, 13), 0)
	return s
}

// roundTo rounds v at the given significant digit of scale.
func roundTo(v, scale float64, digits int) float64 {
	if scale = math.Abs(scale); scale < 1e-9 || scale > 1e15 || math.Abs(v) > 1e15 {
		return v
	}
	unit := math.Pow10(max(digits-1-int(math.Floor(math.Log10(scale))), 0))
	return math.Round(v*unit) / unit
}
