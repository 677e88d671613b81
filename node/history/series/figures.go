package series

import (
	"cmp"
	"iter"

	"edged/node/history/summary"
)

const (
	// meterLookBack is how long before the range a chart looks for a meter's previous reading, for its usual rise, and
	// for the fall that explains a surge.
	meterLookBack = 32 * day
	// changeLookBack is how long before the range a chart looks for values that have not changed since.
	changeLookBack = 32 * day
	// enoughRises show the usual rise of a meter. Fewer rises may mostly be the steps in which a gateway comes back.
	enoughRises = 100
)

// figures are the numbers of a point that also depend on the readings of other points.
type figures struct {
	mean, use float64
	// hasMean is true if the point has readings, or if the last value of an earlier point holds.
	hasMean bool
}

// usage is what a series has counted, if it is a meter.
type usage struct {
	// amounts has the use in each slot.
	amounts []float64
	// surged is true if a period of the range has that mark; see summary.Use.
	surged bool
	// doubt is the first doubt about a use in the range.
	doubt summary.Doubt
}

// knowsPrevious reports whether the chart has the last reading of a series before the range.
func (c *Chart) knowsPrevious(s *Series) bool {
	return s.stats[0].Count > 0 && s.stats[0].LastAt >= c.horizon
}

// usageOf returns the use of a series. A rise counts at the reading that shows it, also if the previous reading lies
// before the range. So an interval has the same use in every range.
func (c *Chart) usageOf(s *Series) usage {
	firstSlot := 1
	if c.knowsPrevious(s) {
		firstSlot = 0
	}
	u := usage{amounts: make([]float64, len(s.stats))}
	periods, slots := s.periods(firstSlot)
	for i, use := range summary.Uses(periods) {
		if slots[i] == 0 {
			continue
		}
		u.amounts[slots[i]] += use.Amount
		u.surged = u.surged || use.Surged
		staysInItsPoint := use.Doubt == summary.Delayed && slots[i-1] == slots[i]
		if !staysInItsPoint {
			u.doubt = cmp.Or(u.doubt, use.Doubt)
		}
	}
	summary.Settle(u.amounts, s.stats)
	return u
}

// setFigures gives a series the figures of its points, once the chart has all readings. The mean of a point that is not
// over ends at the last reading of the key, so that only a reading changes that mean.
func (c *Chart) setFigures(s *Series) {
	u := c.usageOf(s)
	s.UseDoubt = u.doubt
	s.figures = make([]figures, len(c.starts))
	before := new(summary.Stat)
	if c.knowsPrevious(s) {
		before = &s.stats[0]
	}
	for i, start := range c.starts {
		switch stat := &s.stats[i+1]; {
		case stat.Count > 0:
			end := c.endOf(i)
			if end > c.now {
				end = min(end, s.lastHeard)
			}
			mean := stat.MeanWithin(start, end, before)
			s.figures[i] = figures{mean: mean, use: u.amounts[i+1], hasMean: true}
			before = stat
		case start < c.now && before.HoldsAt(start):
			s.figures[i] = figures{mean: before.Last, hasMean: true}
		}
	}
}

// endOf returns the time at which a point ends.
func (c *Chart) endOf(point int) int64 {
	if point+1 < len(c.starts) {
		return c.starts[point+1]
	}
	return c.To
}

// Starts returns the start of each point, in ms since 1970.
func (c *Chart) Starts() []int64 { return c.starts }

// Point returns a point of a finished chart. Increase counts from the previous reading. Mean is over the whole time of
// the point; see setFigures. A point without readings has only a Mean, and only while an earlier value holds; else ok
// is false.
func (s *Series) Point(i int) (p summary.Stat, ok bool) {
	p = s.stats[i+1]
	p.Mean = s.figures[i].mean
	p.Increase = s.figures[i].use
	return p, s.figures[i].hasMean
}

// End returns the time after which no point of the series is to begin. A number ends with its last reading in the range,
// because the sensor may be dead. A number that is sent on change ends with its key's last reading. A state goes on.
func (s *Series) End() int64 {
	switch {
	case s.Kind() == State:
		return maxTime
	case s.OnChange:
		return s.lastHeard
	}
	return s.total().LastAt
}

// Points yields the points of a series that have readings, with their starts. A value that holds until its next
// reading begins with its last reading before the range, as a point with Count 0.
func (c *Chart) Points(s *Series) iter.Seq2[int64, summary.Stat] {
	return func(yield func(int64, summary.Stat) bool) {
		for i, start := range c.starts {
			p, _ := s.Point(i)
			isPoint := p.Count > 0 || p.HoldsUntilNext()
			if isPoint && !yield(start, p) {
				return
			}
		}
	}
}
