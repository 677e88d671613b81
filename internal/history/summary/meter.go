package summary

import "math"

// step is two readings of a meter in a row. A step to below half, or to above double, is a jump. A jump that the next
// one undoes was a glitch, such as the 0 of a device that starts. Any other jump down is a reset.
type step struct{ from, to float64 }

// A meter is back from a glitch if it is within these multiples of its value before.
const backLeast, backMost = 0.99, 1.25

func (s step) drops() bool { return s.from > 0 && s.to < s.from/2 }
func (s step) leaps() bool { return step{s.to, s.from}.drops() }

// use returns what the meter has counted. A small fall is negative, so that jitter cancels out.
func (s step) use() float64 {
	if s.drops() && s.to >= 0 {
		return s.to
	}
	return finite(s.to - s.from)
}

// undoes reports whether s ends a glitch that the jump before it began. A meter that counted on after a leap had none.
func (s step) undoes(began step) bool {
	back := began.from > 0 && s.to >= began.from*backLeast && s.to <= began.from*backMost
	return back && (began.drops() && s.leaps() || began.leaps() && s.drops() && s.from == began.to)
}

// across returns the use during a glitch, less what was counted between its two jumps.
func across(began, ended step) float64 {
	return finite(finite(ended.to-began.from) - finite(ended.from-began.to))
}

// course is how readings change. It is the part of a Stat that depends on their order.
type course struct {
	First, Last float64 // by timestamp
	// Increase is what a meter has counted from the first reading to the last.
	Increase float64
	// Rises and Falls count the steps, without glitches. They tell a meter from other numbers.
	Rises, Falls uint32
	// jumps are the first and the last jump that is not undone. Readings before or after may still undo them.
	jumps [2]step
}

func flat(v float64) course { return course{First: v, Last: v} }

// then returns c followed by later readings.
func (c course) then(b course) course {
	between := step{c.Last, b.First}
	c.Last, c.Increase = b.Last, finite(c.Increase+between.use()+b.Increase)
	c.Rises, c.Falls = c.Rises+b.Rises, c.Falls+b.Falls
	c.count(between)
	for i, s := range [...]step{between, b.jumps[0], b.jumps[1]} {
		if s.drops() || s.leaps() {
			c.jump(s, i < 2)
		}
	}
	return c
}

func (c *course) count(s step) {
	if s.to > s.from {
		c.Rises++
	} else if s.to < s.from {
		c.Falls++
	}
}

// jump adds a jump. Unless it is adjacent, jumps that were not kept may lie before it.
func (c *course) jump(s step, adjacent bool) {
	last := &c.jumps[1]
	if *last == (step{}) {
		last = &c.jumps[0]
	}
	switch {
	case *last == step{}:
		*last = s
	case adjacent && s.undoes(*last):
		c.Increase = finite(c.Increase - last.use() - s.use() + across(*last, s))
		c.Rises, c.Falls = max(c.Rises, 1)-1, max(c.Falls, 1)-1
		c.count(step{last.from, s.to})
		*last = step{}
	default:
		c.jumps[1] = s
	}
}

// Uses returns what a meter has counted in each of consecutive periods, since the last reading before it. None is
// negative. The use during a glitch counts where the glitch ends.
func Uses(periods []Stat) []float64 {
	uses, previous := make([]float64, len(periods)), -1
	open, openAt := step{}, 0 // the last jump, and its period
	for i, p := range periods {
		if p.Count == 0 {
			continue
		}
		var between step
		if previous >= 0 {
			between = step{periods[previous].Last, p.First}
		}
		uses[i] = finite(between.use() + p.Increase)
		for n, s := range [...]step{between, p.jumps[0], p.jumps[1]} {
			if adjacent := n < 2; adjacent && s.undoes(open) {
				uses[openAt] = finite(uses[openAt] - open.use())
				uses[i], open = finite(uses[i]-s.use()+across(open, s)), step{}
			} else if s.drops() || s.leaps() {
				open, openAt = s, i
			}
		}
		if previous >= 0 && uses[previous] < 0 && uses[i] >= -uses[previous] { // jitter at the border
			uses[i] += uses[previous]
		}
		previous = i
	}
	for i, p := range periods {
		uses[i] = max(roundTo(uses[i], p.Most, 13), 0)
	}
	return uses
}

func finite(v float64) float64 { return min(max(v, -math.MaxFloat64), math.MaxFloat64) }
