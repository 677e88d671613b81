package series

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"edged/node/history/summary"
	"edged/record"
)

func (c *Chart) put(at int64, value string) {
	c.addRecord(&record.Record{Timestamp: at, Key: []byte("k"), Value: []byte(value)})
}

func TestChart_keepsSpikesAndGapsInAnyOrder(t *testing.T) {
	c, got := newChart(Query{From: 1000, To: 1030, Points: 3}, false), ""
	for at, value := range map[int64]string{1029: `{"t":2,"door":"ON"}`, 1000: `{"t":1}`, 1009: `{"t":100,"note":"x"}`, 1030: `7`, 999: `7`} {
		c.put(at, value)
	}
	c.finish()
	for _, s := range c.Series {
		for start, p := range c.Points(s) {
			got += fmt.Sprintln(s.Field, s.Kind(), start, p.Least, p.Most, p.Mean, p.Last, p.Count)
		}
	}
	if got != "door state 1020 1 1 1 1 1\nt  1000 1 100 10.9 100 2\nt  1020 2 2 90.2 2 1\n" {
		t.Error(got)
	}
}

func TestChart_staysBoundedAndFinite(t *testing.T) {
	c := newChart(Query{To: 1<<63 - 1, Points: 1}, true)
	for _, v := range []string{"1.7e308", "1.7e308", "-1.7e308", "1e999"} {
		c.put(1<<50, "["+strings.Repeat(v+",", MaxSeries)+v+"]")
	}
	c.finish()
	all := c.Series[0].total()
	if _, err := json.Marshal([]any{all, summary.Uses([]summary.Stat{all, all})}); err != nil || len(c.Series) != MaxSeries || !c.Truncated || all.Count != 3 {
		t.Errorf("%d fields, truncated %v: %+v", len(c.Series), c.Truncated, all)
	}
}

func TestChart_aMeterHasItsUseForEachCalendarDay(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	from := time.Date(2026, 3, 28, 0, 0, 0, 0, zone).UnixMilli()
	c, got := newChart(Query{From: from + hour, To: from + 60*hour, Step: Step{Ms: day, Zone: zone}}, false), ""
	for h := range int64(90) {
		c.put(from+(h-5)*hour, fmt.Sprintf(`{"gas":%d,"t":%d}`, h%40+1, max(h%24, 24-h%24)))
	}
	c.finish()
	for _, p := range c.Points(c.Series[0]) {
		got += fmt.Sprint(p.Increase, " ")
	}
	got += string(c.Series[0].Kind() + c.Series[1].Kind())
	if got != "24 23 24 meter" {
		t.Error(got)
	}
}

func TestTally_staysBoundedAndKeepsTheFrequent(t *testing.T) {
	var all tally
	for i := range seriesID(3 * maxTally) {
		if all.add(i+1, 1); i > maxTally && i%500 == 0 {
			all.add(0, 1)
		}
	}
	size := len(all.readings)
	if all.keep(1); size > maxTally || all.order[0] != 0 {
		t.Error(size, all.readings)
	}
}

func TestChart_findsAFrequentKeyAmongThousands(t *testing.T) {
	const keys, rounds = 6000, 30
	fill := func(chosen map[seriesID]int64) *Chart {
		c := newChart(Query{From: hour, To: 2 * hour, Points: 10, MaxBytes: 1 << 30, chosen: chosen}, false)
		for i := range keys * rounds {
			key := fmt.Append(nil, "plant/", i%keys)
			if i > keys && i%(keys/3) == 0 {
				key = []byte("plant/busy")
			}
			c.addRecord(&record.Record{Key: key, Value: []byte("1"), Timestamp: hour + int64(i)})
		}
		return c
	}
	c := fill(fill(nil).better())
	i := slices.IndexFunc(c.Series, func(s *Series) bool { return s.Key == "plant/busy" })
	if len(c.Series) != MaxSeries || i < 0 || c.Series[i].total().Count != 86 || !c.crowded {
		t.Errorf("the chart has %d series, and the frequent key is at %d", len(c.Series), i)
	}
}

func TestChart_countsExactlyWhileItsTallyHasRoom(t *testing.T) {
	const keys, rounds = 2000, 28
	c := newChart(Query{From: hour, To: 2 * hour, Points: 10, MaxBytes: 1 << 30}, false)
	for i := range keys * rounds {
		c.addRecord(&record.Record{Key: fmt.Append(nil, i%keys), Value: []byte("1"), Timestamp: hour + int64(i)})
	}
	last := fmt.Append(nil, keys-1)
	c.addRecord(&record.Record{Key: last, Value: []byte("1"), Timestamp: hour + keys*rounds})
	isOfLast := func(id seriesID) bool { return id.key() == keyIDOf(last) }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(c.better())), isOfLast) {
		t.Error("a key with a single reading more than the others is left out")
	}
}
