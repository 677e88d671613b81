package summary

import "math"

// MaxHold is how long a number holds without a further reading, in ms. The rest of a longer gap is in no mean.
const MaxHold = 24 * Hour

// cover is the time that the mean of a Stat stands for.
type cover struct {
	// from and to are the times of the first and the last reading. A row without a mean over time covers its whole hour,
	// so that the hour keeps its mean.
	from, to int64
	// held is the time between from and to in which a value held, in ms.
	held int64
}

// weighted is a mean, and the time that the mean stands for.
type weighted struct {
	mean float64
	ms   int64
}

// add includes a value that held for some time. The mean moves by that value's share, because a sum could overflow.
func (w *weighted) add(v float64, ms int64) {
	if ms <= 0 {
		return
	}
	w.ms += ms
	share := float64(ms) / float64(w.ms)
	w.mean = clamp(w.mean*(1-share)+v*share, min(w.mean, v), max(w.mean, v))
}

// HoldsUntilNext reports whether a value holds until the next reading, and not only for MaxHold.
func (s *Stat) HoldsUntilNext() bool { return s.State || s.OnChange }

// holds returns for how long the last value holds within the times [from, to).
func (s *Stat) holds(from, to int64) int64 {
	end := int64(math.MaxInt64)
	if !s.HoldsUntilNext() {
		end = s.LastAt + MaxHold
	}
	return min(to, end) - max(from, s.cover.to)
}

// HoldsAt reports whether the last value still holds at a later time, if no reading has followed.
func (s *Stat) HoldsAt(at int64) bool { return s.Count > 0 && s.holds(at, math.MaxInt64) > 0 }

// meanInTurn returns the mean of the readings of a, followed by those of b.
func meanInTurn(a, b *Stat) weighted {
	border := b.cover.from
	if border <= a.LastAt || border < a.cover.to { // The two share an hour, and a row covers all of that hour.
		border = b.FirstAt
	}
	var w weighted
	w.add(a.Mean, a.cover.held-max(a.cover.to-border, 0))
	w.add(a.Last, a.holds(a.cover.to, border))
	w.add(b.Mean, b.cover.held-(border-b.cover.from))
	return w
}

// meanInterleaved estimates the mean of two sets of readings that overlap in time. The readings of a begin first.
//
// Their true order is no longer known. So the two share the time of the overlap by their numbers of readings in it.
func meanInterleaved(a, b *Stat) weighted {
	spanA := float64(a.LastAt - a.FirstAt)
	spanB := float64(b.LastAt - b.FirstAt)
	usualGap := spanA / float64(a.Count) // The last reading of b holds about so long.
	overlap := min(float64(a.LastAt-b.FirstAt), spanB+usualGap)
	readingsA := float64(a.Count-1) * overlap / spanA
	readingsB := float64(b.Count) * overlap / max(spanB, overlap)
	toB := int64(overlap * readingsB / (readingsA + readingsB))

	var w weighted
	w.add(a.Mean, a.cover.held-toB)
	w.add(b.Mean, toB+max(b.LastAt-a.LastAt, 0))
	return w
}

// MeanWithin returns the mean over the times [from, to), which have the readings of s. The last value of before holds
// until the first of these readings, so the mean may lie outside Least and Most. before may have no readings.
func (s *Stat) MeanWithin(from, to int64, before *Stat) float64 {
	var w weighted
	least := s.Least
	most := s.Most
	if before.Count > 0 {
		w.add(before.Last, before.holds(from, s.cover.from))
		least = min(least, before.Last)
		most = max(most, before.Last)
	}
	w.add(s.Mean, s.cover.held)
	w.add(s.Last, s.holds(from, to))
	if w.ms == 0 {
		return s.Mean
	}
	return clamp(roundTo(w.mean, most-least, meanDigits), least, most)
}
