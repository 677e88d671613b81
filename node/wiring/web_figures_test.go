package wiring

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"edged/node/history/summary"
	"edged/record"
)

// startWithHousehold returns a node with summaries of five days of readings, and the midnight at which they begin.
func startWithHousehold(t *testing.T) (_ *testNode, from int64) {
	t.Helper()
	const hour, day = summary.Hour, 24 * summary.Hour
	r := startRuled(t, smallBoard)
	r.user("bob", "allow read topic *")
	from = (createLogTopic(t, r.testNode)/day - 6) * day
	b := record.NewBuilder(record.None, 1<<20)
	var readings int64
	say := func(at int64, key string, value float64) {
		b.Append(from+at, []byte(key), fmt.Append(nil, value), nil)
		readings++
	}
	for i := range int64(5 * 24 * 3) { // These two meters count 1 in 20 minutes.
		at := i * hour / 3
		total := float64(5000 + i)
		if step := i - 4*24*3; step >= 0 && step < 3 { // The gateway comes back in steps.
			total *= []float64{0, 0.3, 0.7}[step]
		}
		say(at, "m/gateway", total)
		if at < 3*day {
			say(at, "m/replaced", float64(5000+i))
		} else {
			say(at, "m/replaced", float64(9000+i))
		}
	}
	// These two send on change.
	say(0, "m/water", 100)
	say(4*day+hour/2, "m/water", 101)
	say(0, "m/heater", 0)
	say(hour/2, "m/heater", 2000)
	say(3*hour+hour/4, "m/heater", 0)
	r.must(errorOf(r.ports.router.Write(within(t), record.TopicPartition{Topic: "mqtt"}, b.Build(), waitTimeout)))
	awaitSummaries(t, r.testNode, readings)
	return r.testNode, from
}

func TestWeb_aUseIsTheSameInEveryRangeOrIsMarked(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, first := startWithHousehold(t)
		lastDay := first + 4*24*summary.Hour
		for _, c := range []struct {
			key  string
			from int64
			want float64
		}{
			{"m/water", lastDay, 1},
			{"m/gateway", lastDay + summary.Hour, 6}, // The use of the dip counts where the dip ends.
		} {
			name, points := grafanaLine(t, n, c.from, c.from+summary.Hour, c.key, "1h-increase")
			if name != c.key+"#value" || len(points) != 1 || math.Abs(points[0][1]-c.want) > 1e-6 {
				t.Errorf("%s has the points %v, want a use of %v", name, points, c.want)
			}
		}

		// Only the use of the replaced meter is marked, also in a range that is too short to show that it is a meter.
		swap := first + 3*24*summary.Hour
		for downsample, want := range map[string]string{"1h-increase": " (incomplete)", "1h-max": ""} {
			name, _ := grafanaLine(t, n, swap, swap+summary.Hour, "m/replaced", downsample)
			if name != "m/replaced#value"+want {
				t.Errorf("%s gives the line %s", downsample, name)
			}
		}
		for _, format := range []string{"", "&format=csv"} {
			path := fmt.Sprintf("/topics/mqtt/series?key=m/replaced&step=day&from=%d%s", first, format)
			_, _, body := ask(t, n, "GET", path, "", basicAuth("bob", "secret")...)
			if !strings.Contains(body, string(summary.LeftOut)) {
				t.Errorf("%s: %s", path, body)
			}
		}
	})
}

func TestWeb_anIntervalWithoutReadingsHasTheMeanOfTheValueThatHolds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, from := startWithHousehold(t)
		to := from + 6*summary.Hour
		_, points := grafanaLine(t, n, from, to, "m/heater", "1h-avg")
		var means []float64
		for _, p := range points {
			means = append(means, p[1])
		}
		if !slices.Equal(means, []float64{1000, 2000, 2000, 500}) { // The line ends with the last reading.
			t.Errorf("the hours have the means %v", means)
		}
		if _, points := grafanaLine(t, n, from, from+2*summary.Hour, "m/heater", ""); len(points) != 2 {
			t.Errorf("two readings give %d points without an interval", len(points))
		}

		path := fmt.Sprintf("/topics/mqtt/series?key=m/heater&step=hour&format=csv&tz=UTC&from=%d", from)
		_, _, body := ask(t, n, "GET", path, "", basicAuth("bob", "secret")...)
		if strings.Count(body, `"m/heater",,,2000,`) != 2 || strings.Count(body, "m/heater") != 4 {
			t.Errorf("want four hours, of which two only hold 2000: %s", body)
		}
	})
}
