package opentsdb

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"unsafe"

	"edged/node/history/series"
	"edged/node/history/summary"
)

// Metric returns the metric of one field.
func Metric(key, field string) string { return key + "#" + field }

// Chart returns the chart that answers the query.
func (q Query) Chart(topic string) series.Query {
	s := q.selection
	return series.Query{
		Topic: topic, Filter: s.Filter, Keys: s.HasKey, Field: s.HasField, From: q.from, To: q.to, Step: q.step,
	}
}

// Line is one element of the answer. It takes much less memory than its series.
type Line struct {
	query      Query
	key, field string
	isState    bool
	end        int64 // end is that of the whole series; see Series.End.
	points     []point
	// shifted and incomplete are true if a chart of the line has that flaw.
	shifted, incomplete bool
}

// point has its time in the unit of the answer.
type point struct {
	at    int64
	value float64
}

// NewLine returns a line with the name of a series, and without points.
func (q Query) NewLine(s *series.Series) *Line {
	return &Line{query: q, key: s.Key, field: s.Field, isState: s.Kind() == series.State, end: s.End()}
}

// Extend appends the points of a series, from the query's chart or from the next part of that chart. s is nil if the part
// lacks the series.
func (l *Line) Extend(chart *series.Chart, s *series.Series) {
	l.shifted = l.shifted || chart.Shifted
	l.incomplete = l.incomplete || chart.Truncated || chart.Incomplete != ""
	if s == nil {
		return
	}
	if l.query.aggregator == "increase" && s.UseDoubt != "" {
		l.incomplete = true
	}
	if l.query.aggregator == "avg" && !l.query.raw {
		l.addMeans(chart, s)
	} else {
		l.addReadings(chart, s)
	}
	l.points = slices.Clone(l.points) // This drops the spare capacity.
}

// unit returns the unit of the answer's times, in ms.
func (q Query) unit() int64 {
	if q.inMs {
		return 1
	}
	return secondMs
}

// addMeans adds the mean of each interval in which a value holds. Without the intervals that lack readings, Grafana
// would draw a slope from one change to the next, and its legend would have the mean of the busy intervals.
func (l *Line) addMeans(chart *series.Chart, s *series.Series) {
	for i, start := range chart.Starts() {
		p, ok := s.Point(i)
		if ok && start <= l.end {
			l.add(start/l.query.unit(), p.Mean)
		}
	}
}

// addReadings adds the value of each interval with readings.
func (l *Line) addReadings(chart *series.Chart, s *series.Series) {
	q := l.query
	showsChanges := q.aggregator == "last" && !q.whole && l.isState
	for start, p := range chart.Points(s) {
		if p.Count == 0 && !l.isState { // A number that holds from before the range is no reading.
			continue
		}
		at := start / q.unit()
		if showsChanges && p.Least != p.Most {
			// A door that has opened and closed again would not show. So the interval begins with the state that did
			// not last, and the last state follows at the time of its reading.
			l.add(at, p.Least+p.Most-p.Last)
			at = max(p.LastAt/q.unit(), at+1)
		}
		l.add(at, q.value(p))
	}
}

// add appends a point. The point replaces a point with the same time.
func (l *Line) add(at int64, value float64) {
	if n := len(l.points); n > 0 && l.points[n-1].at == at {
		l.points = l.points[:n-1]
	}
	if !math.IsInf(value, 0) {
		l.points = append(l.points, point{at, value})
	}
}

func (q Query) value(p summary.Stat) float64 {
	switch q.aggregator {
	case "count":
		return float64(p.Count)
	case "increase":
		return p.Increase
	case "last":
		return p.Last
	case "max":
		return p.Most
	case "min":
		return p.Least
	case "sum":
		return p.MeanOfReadings * float64(p.Count)
	}
	return p.Mean
}

// mark returns the end of the names of a line that is not what the query has asked for. The protocol has no warnings.
func (l *Line) mark() string {
	var notes []string
	if l.query.widened {
		notes = append(notes, nameOf(l.query.step)+" intervals")
	}
	if l.shifted {
		notes = append(notes, "from whole hours of UTC")
	}
	if l.incomplete {
		notes = append(notes, "incomplete")
	}
	if notes == nil {
		return ""
	}
	return " (" + strings.Join(notes, ", ") + ")"
}

// Bytes returns the memory of the points.
func (l *Line) Bytes() int64 { return int64(len(l.points)) * int64(unsafe.Sizeof(point{})) }

// JSON returns the line as it is sent. With arrays its points are pairs of time and value; else they are an object.
func (l *Line) JSON(arrays bool) []byte {
	mark := l.mark()
	head, _ := json.Marshal(map[string]any{ // strings and integers never fail
		"metric":        Metric(l.key, l.field) + mark,
		"tags":          map[string]string{"key": l.key + mark, "field": l.field + mark},
		"aggregateTags": []string{}, "query": map[string]int{"index": l.query.index},
	})
	brackets, format, comma := "{}", `%s"%d":%v`, ""
	if arrays {
		brackets, format = "[]", "%s[%d,%v]"
	}
	b := append(append(head[:len(head)-1], `,"dps":`...), brackets[0])
	for _, p := range l.points {
		b = fmt.Appendf(b, format, comma, p.at, p.value)
		comma = ","
	}
	return append(b, brackets[1], '}')
}
