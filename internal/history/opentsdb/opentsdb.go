// Package opentsdb has the part of OpenTSDB's HTTP API that Grafana uses. Grafana's data source for it sends plain JSON,
// where those for Prometheus, InfluxDB and Graphite send a query language.
//
// A metric is KEY#FIELD, or KEY for all fields. No MQTT topic contains a #.
package opentsdb

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// MaxBody bounds the bytes of a request, and maxQueries its queries.
	MaxBody    = 64 << 10
	maxQueries = 32
	// maxSeconds is the largest time that counts as seconds. Larger ones are milliseconds.
	maxSeconds = 9_999_999_999

	dayMs = 24 * 3600_000
)

// Aggregators are the ways to reduce the readings of one interval.
var Aggregators = []string{"avg", "count", "increase", "last", "max", "min", "sum"}

var unitMs = map[string]int64{"ms": 1, "s": 1000, "m": 60_000, "h": 3600_000, "d": dayMs, "w": 7 * dayMs, "y": 365 * dayMs}

// Query is one query of a request.
type Query struct {
	Key        string // may have MQTT's wildcards
	From, To   int64  // ms since 1970; To is excluded
	StepMs     int64  // at least a second
	Aggregator string // one of Aggregators

	field string
	index int
	inMs  bool
}

// Parse reads the body of POST api/query. It refuses options that would change the numbers, and ignores others.
func Parse(body []byte, now time.Time) ([]Query, error) {
	var req struct {
		Start, End   int64
		MsResolution bool
		Queries      []struct {
			Metric, Downsample string
			Rate               bool
			Tags               map[string]string
			Filters            []struct{}
		}
	}
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, fmt.Errorf("the body is no OpenTSDB query with start and end as numbers: %w", err)
	}
	from, _ := span(req.Start)
	_, to := span(cmp.Or(req.End, now.UnixMilli()))
	if from >= to {
		return nil, errors.New("start is later than end; swap them")
	}
	if len(req.Queries) > maxQueries {
		return nil, fmt.Errorf("the request has %d queries; the limit is %d", len(req.Queries), maxQueries)
	}
	var queries []Query
	for i, sub := range req.Queries {
		q := Query{Key: sub.Metric, From: from, To: to, index: i, inMs: req.MsResolution}
		if at := strings.LastIndexByte(q.Key, '#'); at > 0 && at < len(q.Key)-1 {
			q.Key, q.field = q.Key[:at], q.Key[at+1:]
		}
		switch {
		case q.Key == "": // a row of the editor that is not filled in yet
			continue
		case sub.Rate:
			return nil, errors.New("rate is not supported; downsample with the aggregator increase")
		case len(sub.Tags)+len(sub.Filters) > 0:
			return nil, errors.New("tags and filters are not supported; use a metric such as home/+/climate#temperature")
		case !q.downsample(cmp.Or(sub.Downsample, "1s")):
			return nil, fmt.Errorf("downsample is %.40q; give an interval such as 5m, one of %s, and the fill policy none",
				sub.Downsample, strings.Join(Aggregators, ", "))
		}
		queries = append(queries, q)
	}
	return queries, nil
}

// span returns the start and the end of a second or a millisecond, in ms.
func span(t int64) (start, end int64) {
	if t = min(max(t, 0), maxSeconds*1000); t > maxSeconds {
		return t, t + 1
	}
	return t * 1000, (t + 1) * 1000
}

// downsample reads a text such as 5m-avg, and reports whether it is valid.
func (q *Query) downsample(text string) bool {
	interval, aggregator, _ := strings.Cut(strings.TrimSuffix(text, "-none"), "-")
	unit := strings.TrimLeft(interval, "0123456789")
	n, err := strconv.ParseUint(strings.TrimSuffix(interval, unit), 10, 20)
	q.StepMs, q.Aggregator = max(int64(n)*unitMs[unit], 1000), cmp.Or(strings.TrimSuffix(aggregator, "-"), "avg")
	return err == nil && unitMs[unit] > 0 && slices.Contains(Aggregators, q.Aggregator)
}
