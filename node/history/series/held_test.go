package series

import (
	"fmt"
	"slices"
	"testing"

	"edged/record"
)

func (c *Chart) notify(at int64, value string) {
	c.addRecord(&record.Record{Timestamp: origin + at, Key: []byte("plug/events/rpc"), Value: []byte(value)})
}

func TestChart_aValueThatIsSentOnChangeHoldsForDays(t *testing.T) {
	c := newChart(Query{From: origin, To: origin + 2*hour, Points: 2}, true)
	c.notify(minute, `{"total":7}`)
	c.horizon = origin - 2*day
	if !c.needsEarlier() {
		t.Error("the chart does not look for values that have not changed for days")
	}
	c.notify(-3*day, `{"apower":2000}`)
	c.notify(hour+15*minute, `{"apower":0}`)
	c.horizon = origin - changeLookBack
	if means := meansOf(c); !slices.Equal(means, []float64{2000, 500}) {
		t.Error(means)
	}
}

func TestChart_noStateHoldsInTheFuture(t *testing.T) {
	c := newChart(Query{From: origin + day, To: origin + 2*day, Points: 9, now: origin + hour}, true)
	c.put(origin, "ON")
	c.finish()
	if len(c.Series) > 0 {
		t.Errorf("the chart has %+v", c.Series[0])
	}
}

func TestChart_onlyAReadingChangesTheMeanOfARunningHour(t *testing.T) {
	for want, values := range map[float64][]string{10: {"10", "40"}, 1: {"ON", "OFF"}} {
		for _, now := range []int64{21 * minute, 59 * minute} {
			c := newChart(Query{From: origin, To: origin + hour, Step: Step{Ms: hour}, now: origin + now}, true)
			c.put(origin, values[0])
			c.put(origin+20*minute, values[1])
			if means := meansOf(c); !slices.Equal(means, []float64{want}) {
				t.Errorf("%v after %d ms: %v", values, now, means)
			}
		}
	}
}

func TestKind_aMeasurementOrAClockThatOnlyRisesIsNoMeter(t *testing.T) {
	for name, want := range map[string]Kind{
		"ENERGY.Yesterday": "", "ENERGY.Power": "", "ENERGY.Power.0": "", "UptimeSec": "", "total_act_power": "",
		"power_w": "", "params.ts": "", "aenergy.by_minute.0": "", "temperature_C": "",
		"ENERGY.Total": Meter, "ENERGY.Today": Meter, "power_kwh": Meter, "gas": Meter, "counts.on_time": Meter,
		"counts": Meter,
	} {
		c := newChart(daysQuery(5), true)
		for h := range int64(5 * 24) {
			c.put(origin+h*hour, fmt.Sprintf(`{%q:%d}`, name, h))
		}
		c.finish()
		if got := c.Series[0].Kind(); got != want {
			t.Errorf("%s is of the kind %q", name, got)
		}
	}
}
