package web

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"edged/internal/login"
	"edged/internal/rights"
	"edged/node/history/series"
	"edged/node/history/summary"
	"edged/record"
)

const (
	defaultPoints = 300
	dayMs         = 24 * summary.Hour
	// seriesInterval is the time between two checks of the rights, and two lines, while a chart is read.
	seriesInterval = time.Second
	// curveStep asks for hours from what is stored already.
	curveStep = "curve"
)

// withTopic answers that the topic is unknown, or the cluster unreachable, before next looks at the request. The
// charts of a deleted topic are still served.
func (s *Server) withTopic(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		lookup, cancel := context.WithTimeout(r.Context(), clusterTimeout)
		defer cancel()
		topic := r.PathValue("topic")
		_, _, err := s.cfg.Cluster.FindTopic(lookup, topic)
		hasOldCharts := errors.Is(err, record.ErrUnknownTopic) && series.Outlives(lookup, s.cfg.Cluster, topic)
		if err != nil && !hasOldCharts {
			s.fail(w, topic, err)
			return
		}
		next(w, r)
	}
}

// series answers GET /topics/T/series with lines of JSON. The last one has the points; the others keep the connection alive.
func (s *Server) series(w http.ResponseWriter, r *http.Request) {
	q := &query{Values: r.URL.Query()}
	win := q.window(w)
	asked := q.series(r.PathValue("topic"), win)
	asCSV := q.Get("format") == "csv"
	if asCSV {
		q.checkPeriods(asked)
	}
	if q.err != nil {
		refuse(w, http.StatusBadRequest, "%v", q.err)
		return
	}
	x, begun := s.newExchange(w, r, rights.Read, s.answers), false
	defer x.memory.release()
	_ = x.control.SetReadDeadline(time.Time{}) // the request is read; the answer may take longer
	x.throttle(0)
	if asCSV {
		x.periodsCSV(q, asked, win.zone)
		return
	}
	lacksDays := asked.Step.Ms == dayMs && asked.To-asked.From > series.MaxPoints*dayMs
	if lacksDays {
		asked.From = asked.To - (series.MaxPoints-2)*dayMs // The range grows to whole days at both ends.
	}
	beginLine := func(c *series.Chart, done bool) {
		if h := x.Header(); !begun {
			h.Set("Content-Type", "application/x-ndjson")
			h.Set("X-Content-Type-Options", "nosniff")
			h.Set("Cache-Control", "no-store")
			h.Set("X-Accel-Buffering", "no")
		}
		begun = true
		x.writeWithin(responseTimeout)
		x.printf(`{"from":%d,"to":%d,"step_ms":%d,"done":%t,"truncated":%t,"skipped":%d`, c.From, c.To, c.Step, done, c.Truncated, c.Skipped)
	}
	read := x.chart
	if q.isCurve() {
		read = x.storedChart
	}
	c, err := read(asked, func(c *series.Chart) {
		beginLine(c, false)
		x.printf(`,"fields":{}}` + "\n")
		x.flush()
	})
	if errors.Is(err, series.ErrTooManySteps) || errors.Is(err, series.ErrTooLarge) {
		err = badRequest("%w; choose a longer step, a shorter range or format=csv", err)
	}
	x.limited(err)
	x.writeWithin(responseTimeout)
	switch {
	case err == nil:
		if lacksDays {
			c.Incomplete = "a chart has at most 1,000 days; ask for the earlier ones separately"
		}
		beginLine(c, true)
		x.printChart(c, asked)
	case !begun:
		s.fail(w, asked.Topic, err)
	default:
		x.printf("{\"error\":%s}\n", marshal(s.errorText(err)))
	}
	x.throttle(x.sent(nil))
}

// isCurve reports whether the request is for the curve on a device's tile, which leaves gathered QoS 0 unwritten.
func (q *query) isCurve() bool { return strings.EqualFold(q.Get("step"), curveStep) }

// series returns the query for a chart. Without from, it covers one day.
func (q *query) series(topic string, w window) series.Query {
	s := series.Query{Topic: topic, Filter: q.key(), From: w.from, To: w.to, Points: defaultPoints}
	s.Readings = q.Has("readings")
	if text := q.Get("points"); text != "" {
		var err error
		if s.Points, err = strconv.Atoi(text); err != nil || s.Points < 1 {
			q.invalid("points", "a number above 0")
		}
	}
	switch strings.ToLower(q.Get("step")) {
	case "":
	case "hour", curveStep: // These are hours of UTC, which the summaries have in every zone.
		s.Step = series.Step{Ms: summary.Hour}
	case "day":
		s.Step = series.Step{Ms: dayMs, Zone: w.zone}
	case "month":
		s.Step = series.Step{Months: 1, Zone: w.zone}
	default:
		q.invalid("step", "hour, day or month; use points for other steps")
	}
	if s.To == 0 {
		s.To = time.Now().UnixMilli() + 1
	}
	if q.Get("from") == "" {
		s.From = max(s.To-(24*time.Hour).Milliseconds(), 0)
	}
	if s.From >= s.To {
		q.invalid("from", "a time before to, which is now if not set")
	}
	if s.Filter == "" {
		q.invalid("key", "needed: the key whose values are drawn")
	}
	return s
}

// chart has the nodes write the QoS 0 messages that they have gathered, and then reads as storedChart does.
func (x *exchange) chart(q series.Query, alive func(*series.Chart)) (*series.Chart, error) {
	if err := x.mayChart(q, nil); err != nil {
		return nil, err
	}
	flush, cancel := context.WithTimeout(x.r.Context(), clusterTimeout)
	defer cancel()
	x.s.cfg.Node.Flush(flush, q.Topic)
	return x.storedChart(q, alive)
}

// storedChart reads a chart with the client's rights, within its share of the memory. Meanwhile it calls alive, if that
// is set.
func (x *exchange) storedChart(q series.Query, alive func(*series.Chart)) (*series.Chart, error) {
	if err := x.mayChart(q, nil); err != nil {
		return nil, err
	}
	ctx, held, checked := x.r.Context(), int64(0), time.Now()
	q.Show = x.readableKeys()
	q.MaxBytes = x.chartBytes()
	q.Times = x.s.cfg.Times
	c, err := series.Read(ctx, x.s.cfg.Cluster, x.s.walker, q, func(c *series.Chart) error {
		if time.Since(checked) >= seriesInterval {
			if err := x.mayChart(q, c.Series); err != nil {
				return err
			}
			if checked = time.Now(); alive != nil {
				alive(c)
			}
		}
		more := c.Bytes() - held
		if more <= 0 {
			return x.err
		}
		ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
		defer cancel()
		held += more
		return x.memory.grow(ctx, more)
	})
	if err != nil {
		return nil, err
	}
	return c, x.mayChart(q, c.Series)
}

// chartBytes returns the memory that one chart may take.
func (x *exchange) chartBytes() int64 { return x.s.cfg.Bytes / 4 * 3 }

// mayChart is repeated during the answer, because the rules may change. A filter leaves denied keys out.
func (x *exchange) mayChart(q series.Query, found []*series.Series) error {
	if x.s.serving(x.r).Err() != nil {
		return record.ErrShuttingDown
	}
	err := x.s.onTopic(x.r, rights.Read, q.Topic)
	if !strings.ContainsAny(q.Filter, "+#") {
		found = []*series.Series{{Key: q.Filter}}
	}
	for i := 0; i < len(found) && err == nil; i++ {
		err = login.PermitStoredKey(x.s.cfg.Desk, x.who, q.Topic, []byte(found[i].Key))
	}
	return err
}

// printChart ends the last line of a series.
func (x *exchange) printChart(c *series.Chart, q series.Query) {
	name := func(s *series.Series) string {
		if s.Key == q.Filter || c.Series[0].Key == c.Series[len(c.Series)-1].Key {
			return s.Field
		}
		return s.Key + " " + s.Field
	}
	kinds := map[string]series.Kind{}
	for _, s := range c.Series {
		if kind := s.Kind(); kind != "" {
			kinds[name(s)] = kind
		}
		if kinds[name(s)] == series.Meter {
			c.Incomplete = cmp.Or(c.Incomplete, string(s.UseDoubt))
		}
	}
	member := func(title string, all bool, numbers func(summary.Stat) []float64) {
		x.printf(`,%q:{`, title)
		comma := ""
		for _, s := range c.Series {
			if !all && kinds[name(s)] == "" && !s.OnChange {
				continue
			}
			var points [][]float64
			for start, p := range c.Points(s) {
				points = append(points, append([]float64{float64(start)}, numbers(p)...))
			}
			x.writeWithin(responseTimeout)
			x.printf("%s%s:%s", comma, marshal(name(s)), marshal(points))
			comma = ","
		}
		x.printf("}")
	}
	member("fields", true, func(p summary.Stat) []float64 { return []float64{p.Least, p.Most, p.Mean, float64(p.Count)} })
	member("last", q.Step.IsSet(), func(p summary.Stat) []float64 { return []float64{p.Last} })
	member("increase", q.Step.IsSet(), func(p summary.Stat) []float64 { return []float64{p.Increase} })
	if q.Readings {
		x.printReadings(c, name)
	}
	if first, last, found := c.Extent(); found {
		x.printf(`,"first_ms":%d,"last_ms":%d`, first, last)
	}
	if len(c.Series) > 0 && !slices.ContainsFunc(c.Series, func(s *series.Series) bool { return !s.OnChange }) {
		x.printf(`,"on_change":true`)
	}
	if c.Shifted {
		x.printf(`,"shifted":true`)
	}
	if c.Incomplete != "" {
		x.printf(`,"incomplete":%s`, marshal(c.Incomplete))
	}
	x.printf(`,"kinds":%s}`+"\n", marshal(kinds))
}

// printReadings prints the readings of the series that have only a few.
func (x *exchange) printReadings(c *series.Chart, name func(*series.Series) string) {
	readings := map[string][][2]float64{}
	for _, s := range c.Series {
		field := name(s)
		for _, r := range s.Readings() {
			readings[field] = append(readings[field], [2]float64{float64(r.At), r.Value})
		}
	}
	x.printf(`,"readings":%s`, marshal(readings))
}

func marshal(v any) []byte {
	text, _ := json.Marshal(v) // strings and finite numbers never fail
	return text
}
