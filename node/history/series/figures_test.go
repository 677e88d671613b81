package series

import (
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"edged/node/history/summary"
	"edged/record"
)

const (
	minute = 60_000
	// origin is a midnight in UTC.
	origin = 20_000 * day
	// oldNumbers is the length of a row of release 0.4.
	oldNumbers = 16
)

// sample is a reading of the field "energy". Its time counts from origin.
type sample struct {
	at int64
	v  float64
}

func (c *Chart) putLog(samples []sample) {
	for _, s := range samples {
		value := fmt.Appendf(nil, `{"energy":%v}`, s.v)
		c.addRecord(&record.Record{Timestamp: origin + s.at, Key: []byte("k"), Value: value})
	}
}

// putSummary adds samples of one hour as a stored summary, which release 0.4 has written if old is true.
func (c *Chart) putSummary(t *testing.T, samples []sample, old bool) {
	t.Helper()
	var stat summary.Stat
	for _, s := range samples {
		stat.Merge(summary.Reading(origin+s.at, s.v, false))
	}
	start := stat.FirstAt / hour * hour
	row := summary.RowOf(&stat, start)
	if old {
		clear(row[oldNumbers:])
	}
	text, err := json.Marshal(summary.Summary{Hour: start, Fields: map[string]summary.Row{"energy": row}})
	if err != nil {
		t.Fatal(err)
	}
	var stored summary.Summary
	if err := json.Unmarshal(text, &stored); err != nil {
		t.Fatal(err)
	}
	c.addSummary("k", stored)
}

// byHour cuts samples at the ends of hours.
func byHour(samples []sample) (hours [][]sample) {
	for i, s := range samples {
		if i == 0 || s.at/hour != samples[i-1].at/hour {
			hours = append(hours, nil)
		}
		hours[len(hours)-1] = append(hours[len(hours)-1], s)
	}
	return hours
}

// chartsOf returns the finished chart from the log, and that from summaries up to a random border. The summaries come
// in a random order, and some hours have two.
func chartsOf(t *testing.T, random *rand.Rand, q Query, samples []sample) map[string]*Chart {
	t.Helper()
	fromLog := newChart(q, true)
	fromLog.putLog(samples)
	fromLog.finish()

	mixed := newChart(q, true)
	border := len(samples) - random.IntN(len(samples)/2)
	hours := byHour(samples[:border])
	for _, i := range random.Perm(len(hours)) {
		cut := random.IntN(len(hours[i]))
		if cut > 0 {
			mixed.putSummary(t, hours[i][:cut], false)
		}
		mixed.putSummary(t, hours[i][cut:], false)
	}
	mixed.putLog(samples[border:])
	mixed.finish()
	return map[string]*Chart{"log": fromLog, "summaries": mixed}
}

func daysQuery(days int64) Query {
	return Query{From: origin, To: origin + days*day, Step: Step{Ms: day}}
}

func usesOf(c *Chart) (uses []float64, total float64) {
	for _, p := range c.Points(c.Series[0]) {
		uses = append(uses, p.Increase)
		total += p.Increase
	}
	return uses, total
}

func doubtOf(c *Chart) summary.Doubt { return c.Series[0].UseDoubt }

func near(a, b float64) bool { return math.Abs(a-b) < 0.01 }

// plant returns what a gateway reports of inverters that together yield 3 kWh a day. heard says whether the gateway has
// an inverter at a time.
func plant(totals []float64, days, every int64, heard func(at int64, inverter int) bool) (samples []sample) {
	for at := int64(0); at < days*day; at += every {
		sunny := min(max(at%day-8*hour, 0), 8*hour)
		yield := 3 * (float64(at/day) + float64(sunny)/(8*hour))
		sum := 0.0
		for i, total := range totals {
			if heard(at, i) {
				sum += total + yield/float64(len(totals))
			}
		}
		samples = append(samples, sample{at: at, v: math.Round(sum*1e6) / 1e6})
	}
	return samples
}

func TestChart_aMeterThatComesBackInStepsHasUsedOnlyItsRise(t *testing.T) {
	const days = 6
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 65))
		totals := make([]float64, 2+random.IntN(12))
		back := make([]int64, len(totals))
		restart := day + random.Int64N(2*day)
		pause := []int64{0, hour, 12 * hour}[random.IntN(3)]
		spread := []int64{30 * minute, 3 * hour, day}[random.IntN(3)]
		missing := 1 + random.IntN(len(totals))
		for i := range totals {
			totals[i] = 40 + 900*random.Float64()
			if i < missing {
				back[i] = restart + pause + random.Int64N(spread)
			}
		}
		samples := plant(totals, days, 10*minute, func(at int64, i int) bool { return at < restart || at >= back[i] })
		whole := Query{From: origin, To: origin + days*day, Points: 1}
		for _, q := range []Query{daysQuery(days), whole} {
			charts := chartsOf(t, random, q, samples)
			fromLog, _ := usesOf(charts["log"])
			for source, c := range charts {
				uses, total := usesOf(c)
				if !near(total, 3*days) || !slices.EqualFunc(uses, fromLog, near) || doubtOf(c) != "" {
					t.Errorf("seed %d, %s: %v, from the log %v. %s", seed, source, uses, fromLog, doubtOf(c))
				}
			}
		}
	}
}

func TestChart_aDipIsBridgedEachNightAndInOldSummaries(t *testing.T) {
	samples := plant([]float64{400, 420, 380}, 5, 10*minute, func(at int64, i int) bool {
		isFirstNight := at < 8*hour
		isLastNight := at > 4*day+8*hour
		isAwake := at%day >= 7*hour+int64(i)*10*minute && at%day < 20*hour
		return isFirstNight || isLastNight || isAwake
	})
	c := newChart(daysQuery(5), true)
	for _, part := range byHour(samples) {
		c.putSummary(t, part, true)
	}
	c.finish()
	if uses, _ := usesOf(c); !slices.EqualFunc(uses, []float64{3, 3, 3, 3, 3}, near) {
		t.Error(uses)
	}
}

func TestChart_otherMetersKeepTheirUseOrSayThatItIsUnknown(t *testing.T) {
	// after returns a meter that counts 2.4 a day from 1,200. From noon of the second day it is off by an amount.
	after := func(off float64) func(float64) float64 {
		return func(h float64) float64 {
			if h >= 36 {
				return 1200 + h/10 + off
			}
			return 1200 + h/10
		}
	}
	session := func(h, start float64) float64 { return 10 * min(max(h-start, 0), 2) }
	for name, c := range map[string]struct {
		reading func(hours float64) float64
		want    []float64 // want has the second and the third day.
		doubt   summary.Doubt
	}{
		"reset":                         {reading: after(-1203.6), want: []float64{2.38, 2.4}},
		"replaced by a lower":           {reading: after(-900), want: []float64{2.38, 2.4}, doubt: summary.LeftOut},
		"replaced by a higher":          {reading: after(50_000), want: []float64{2.38, 2.4}, doubt: summary.LeftOut},
		"an inverter is gone":           {reading: after(-120), want: []float64{2.38, 2.4}, doubt: summary.LeftOut},
		"replaced by a somewhat higher": {reading: after(700), want: []float64{2.38, 2.4}, doubt: summary.LeftOut},
		"replaced by a somewhat lower":  {reading: after(-10), want: []float64{2.38, 2.4}, doubt: summary.LeftOut},
		"a heavy load each day": {want: []float64{30.24, 30.24}, reading: func(h float64) float64 {
			return 1200 + h/100 + 30*math.Floor((h+12)/24)
		}},
		"daily counter": {want: []float64{2.38, 2.38}, reading: func(h float64) float64 {
			return math.Mod(h, 24) / 10
		}},
		"a wallbox counts each session": {want: []float64{0, 20}, reading: func(h float64) float64 {
			if h < 60 {
				return session(h, 3)
			}
			return session(h, 60)
		}},
		"net meter": {want: []float64{4, 4}, reading: func(h float64) float64 {
			return 5000 + h/6 + 8*math.Sin((h+1.0/6)/24*2*math.Pi)
		}},
		"spike": {want: []float64{2.4, 2.4}, reading: func(h float64) float64 {
			if h > 47.7 && h < 48.1 {
				return 65535
			}
			return 1200 + min(h, 47.7)/10 + max(h-47.7, 0)/10
		}},
	} {
		var samples []sample
		for at := int64(0); at < 3*day; at += 10 * minute {
			samples = append(samples, sample{at: at, v: c.reading(float64(at) / hour)})
		}
		for source, chart := range chartsOf(t, rand.New(rand.NewPCG(1, 2)), daysQuery(3), samples) {
			uses, _ := usesOf(chart)
			about := func(a, b float64) bool { return math.Abs(a-b) < 0.02 }
			if !slices.EqualFunc(uses[1:], c.want, about) || doubtOf(chart) != c.doubt {
				t.Errorf("%s, %s: %v, want %v. %s", name, source, uses, c.want, doubtOf(chart))
			}
		}
	}
}

func TestChart_aResetCostsNoLaterLoad(t *testing.T) {
	const days = 40
	for _, every := range []int64{5 * minute, 15 * minute, hour} {
		var samples []sample
		reading, used := 3000.0, 0.0
		for at := int64(0); at < days*day; at += every {
			kW := 0.004
			if d, h := at/day%7, at%day/hour; (d == 1 || d == 4) && h >= 1 && h < 4 {
				kW = 11
			}
			rise := kW * float64(every) / hour
			reading += rise
			used += rise
			if at == 8*day { // The wallbox charges an hour later.
				reading = 0
			}
			samples = append(samples, sample{at: at, v: reading})
		}
		for source, c := range chartsOf(t, rand.New(rand.NewPCG(1, 2)), daysQuery(days), samples) {
			if _, total := usesOf(c); math.Abs(total-used) > 0.1 || doubtOf(c) != "" {
				t.Errorf("every %d ms, %s: a use of %v, want %v. %s", every, source, total, used, doubtOf(c))
			}
		}
	}
}

func TestChart_aGatewayThatComesBackInPartHasNotUsedItsTotal(t *testing.T) {
	samples := plant([]float64{400, 420, 380}, 5, 10*minute, func(at int64, i int) bool {
		return at < 2*day || (i < 2 && at > 2*day+int64(i+1)*2*hour)
	})
	for source, c := range chartsOf(t, rand.New(rand.NewPCG(1, 2)), daysQuery(5), samples) {
		if _, total := usesOf(c); !near(total, 12) || doubtOf(c) != summary.LeftOut {
			t.Errorf("%s: a use of %v, want 12. %s", source, total, doubtOf(c))
		}
	}
}

func TestChart_aDailyCounterKeepsItsHeavyLoads(t *testing.T) {
	const idle = 0.001 // This is the use from a reading to the next.
	washes := []float64{1, 0.5, 0, 1.1, 1.2, 0.7, 0, 0, 0.9, 1}
	var samples []sample
	var want []float64
	for d, wash := range washes {
		for at := int64(0); at < day; at += 10 * minute {
			washed := wash * float64(min(max(at-10*hour, 0), hour)) / hour
			samples = append(samples, sample{at: int64(d)*day + at, v: idle*float64(at/(10*minute)) + washed})
		}
		want = append(want, samples[len(samples)-1].v)
	}
	for source, c := range chartsOf(t, rand.New(rand.NewPCG(1, 2)), daysQuery(int64(len(washes))), samples) {
		if uses, _ := usesOf(c); !slices.EqualFunc(uses, want, near) || doubtOf(c) != "" {
			t.Errorf("%s: %v, want %v. %s", source, uses, want, doubtOf(c))
		}
	}
}

func TestChart_aTotalThatIsRestoredAfterHoursIsNoUse(t *testing.T) {
	const days = 6
	var samples []sample
	for at := int64(0); at < days*day; at += 10 * minute {
		reading := 900 + float64(at)/day
		sinceFlash := at%(2*day) - 30*hour
		if sinceFlash >= 0 && sinceFlash < 5*hour { // The plug counts from zero, until its owner sets the total again.
			reading = float64(sinceFlash) / day
		}
		samples = append(samples, sample{at: at, v: reading})
	}
	for source, c := range chartsOf(t, rand.New(rand.NewPCG(1, 2)), daysQuery(days), samples) {
		if uses, total := usesOf(c); !near(total, days) || doubtOf(c) != "" {
			t.Errorf("%s: %v, want 1 each day. %s", source, uses, doubtOf(c))
		}
	}
}

func TestChart_saysWhenTheUseOfASilenceCountsInALaterPoint(t *testing.T) {
	var samples []sample
	for at := int64(0); at < 9*day; at += 10 * minute {
		if at < 3*day || at >= 6*day {
			samples = append(samples, sample{at: at, v: 1200 + float64(at)/day})
		}
	}
	whole := Query{From: origin, To: origin + 9*day, Points: 1}
	for want, q := range map[summary.Doubt]Query{summary.Delayed: daysQuery(9), "": whole} {
		for source, c := range chartsOf(t, rand.New(rand.NewPCG(1, 2)), q, samples) {
			if _, total := usesOf(c); !near(total, 9) || doubtOf(c) != want {
				t.Errorf("%s: a use of %v with the doubt %q, want %q", source, total, doubtOf(c), want)
			}
		}
	}
}

func TestChart_thinsItsPiecesAndStillBridgesADip(t *testing.T) {
	const days = 40
	samples := plant([]float64{400, 420, 380}, days, 30*minute, func(at int64, i int) bool {
		return at < 9*day || at > 9*day+int64(i+1)*hour
	})
	for _, pieces := range []int64{10, 300} {
		q := daysQuery(days)
		q.MaxBytes = pieces * pieceBytes * pieceShare
		c := newChart(q, true)
		c.putLog(samples)
		c.finish()
		if _, total := usesOf(c); !near(total, 3*days) || c.pieces > int(pieces) {
			t.Errorf("%d pieces: a use of %v", c.pieces, total)
		}
	}
}

// meanOf is the reference for the mean of the times [from, to): it asks for the value of each minute.
func meanOf(samples []sample, from, to int64) float64 {
	var sum, minutes float64
	last := -1
	for at := from; at < to; at += minute {
		for last+1 < len(samples) && samples[last+1].at <= at {
			last++
		}
		if last >= 0 && at-samples[last].at < summary.MaxHold {
			sum += samples[last].v
			minutes++
		}
	}
	return sum / minutes
}

func TestChart_aMeanIsOverTime(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 83))
		var samples []sample
		at := int64(0)
		for range 200 {
			samples = append(samples, sample{at: at, v: float64(random.IntN(2000))})
			longest := []int64{1, 3, 3, 3, 10, 60, 300, 2000}[random.IntN(8)]
			at += random.Int64N(longest) * minute
		}
		now := samples[len(samples)-1].at + (1+random.Int64N(100))*minute
		q := Query{From: origin + 5*hour, To: origin + now + day, Points: 1 + random.IntN(400), now: origin + now}
		for source, c := range chartsOf(t, random, q, samples) {
			for start, p := range c.Points(c.Series[0]) {
				end := min(start+c.Step, c.To) - origin
				if end > now {
					end = samples[len(samples)-1].at
				}
				want := meanOf(samples, start-origin, end)
				if math.Abs(p.Mean-want) > 0.02 {
					t.Fatalf("seed %d, %s: the mean at %d is %v, want %v", seed, source, start, p.Mean, want)
				}
			}
		}
	}
}

func meansOf(c *Chart) (means []float64) {
	c.finish()
	for _, p := range c.Points(c.Series[0]) {
		means = append(means, p.Mean)
	}
	return means
}

func TestChart_theMeanOfAStateIsItsShareOfTime(t *testing.T) {
	c := newChart(Query{From: origin, To: origin + hour, Points: 1}, true)
	c.put(origin-9*day, "ON")
	c.put(origin+15*minute, "OFF")
	if means := meansOf(c); !slices.Equal(means, []float64{0.25}) {
		t.Error(means)
	}
}

func TestChart_anOldHourKeepsItsMeanAndSharesAnHourInTurns(t *testing.T) {
	c := newChart(Query{From: origin, To: origin + 3*hour, Points: 3}, true)
	c.putSummary(t, []sample{{10 * minute, 90}, {11 * minute, 0}, {50 * minute, 0}}, true)
	c.putSummary(t, []sample{{hour, 10}, {hour + 20*minute, 10}}, true)
	c.putSummary(t, []sample{{hour + 30*minute, 40}, {hour + 45*minute, 0}}, false)
	c.putSummary(t, []sample{{2 * hour, 60}}, false)
	c.putSummary(t, []sample{{2*hour + 15*minute, 10}, {2*hour + 16*minute, 30}}, true)
	if means := meansOf(c); !slices.EqualFunc(means, []float64{30, 15, 30}, near) {
		t.Error(means)
	}
}

func TestChart_aLateReadingDoesNotOutweighItsHour(t *testing.T) {
	c := newChart(Query{From: origin, To: origin + hour, Points: 1}, true)
	for at := int64(0); at < hour; at += minute {
		c.putLog([]sample{{at, 0}})
	}
	c.putSummary(t, []sample{{30*minute + minute/2, 600}}, false)
	if means := meansOf(c); math.Abs(means[0]-5) > 0.1 {
		t.Error(means)
	}
}
