package wiring

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"edged/node/history/summary"
	"edged/record"
	"edged/transport/wire"
)

// meterDays is the time for which startWithMeter has readings.
const meterDays = 91

// startWithMeter returns a node on which only summaries are left of the key m/gas, and the time of its first reading.
// That time is the start of a year. The meter counts 1 in each hour, and reports twice an hour. bob may not read m/safe.
func startWithMeter(t *testing.T) (_ *testNode, from int64) {
	t.Helper()
	r := startRuled(t, smallBoard)
	r.user("bob", "allow read topic *", "deny read mqtt m/safe")
	n := r.testNode
	createLogTopic(t, n)
	from = time.Date(time.Now().Year()-1, time.January, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	const readings = meterDays * 48
	b := record.NewBuilder(record.None, 1<<20)
	b.Append(from, []byte("m/safe"), []byte("4711"), nil)
	for i := range int64(readings) {
		b.Append(from+i*summary.Hour/2, []byte("m/gas"), fmt.Append(nil, 5000+float64(i)/2), nil)
	}
	log := record.TopicPartition{Topic: "mqtt"}
	r.must(errorOf(n.ports.router.Write(within(t), log, b.Build(), waitTimeout)))
	awaitSummaries(t, n, readings+1)
	await(t, "the deletion", func() bool {
		n.trimFirst("mqtt", readings+1)
		o, err := n.ports.router.Offsets(within(t), "mqtt", 0, wire.AtStart)
		return err == nil && o.Offset == readings+1
	})
	return n, from
}

func TestWeb_csvOfALongRangeComesFromTheSummaries(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, from := startWithMeter(t)
		get := func(query string) (int, string) {
			path := fmt.Sprintf("/topics/mqtt/series?from=%d&format=csv&%s", from, query)
			status, _, body := ask(t, n, "GET", path, "", basicAuth("bob", "secret")...)
			return status, strings.TrimPrefix(body, "\ufeff")
		}
		for _, c := range []struct {
			query  string
			status int
			want   string
		}{
			{"key=m/gas&step=month&tz=UTC", 200,
				`"time (UTC)","key","value least","value most","value mean","value last","value use"`},
			{"key=m/gas&step=month&tz=UTC", 200, `-01-01,"m/gas",5000,5743.5,`},
			{"key=m/gas&step=day&tz=Europe/Berlin&decimal=comma", 200, `-01-02;"m/gas";5023;5046,5;`},
			{"key=m/gas&step=day&tz=Asia/Kolkata", 200, `"INCOMPLETE: the summaries have hours of UTC`},
			{"key=m/gas", 400, "hour, day or month"},
			{"key=m/gas&step=hour&to=9000000000000", 400, "longer step"},
			{"key=m/safe&step=day", 403, "an MQTT deny rule matches a key"},
		} {
			if status, body := get(c.query); status != c.status || !strings.Contains(body, c.want) {
				t.Errorf("%s: %d %.500s", c.query, status, body)
			}
		}

		_, body := get("key=m/%2B&step=hour&tz=UTC")
		rows, err := csv.NewReader(strings.NewReader(body)).ReadAll()
		if err != nil || len(rows) != 1+meterDays*24 || strings.Contains(body, "safe") {
			t.Fatalf("%d rows, %v: %.500s", len(rows), err, body)
		}
		for i, row := range rows[2:] {
			if row[2] != strconv.Itoa(5001+i) || row[6] != "1" {
				t.Fatalf("hour %d: %v", i+1, row)
			}
		}
	})
}

// grafanaLine returns the name and the points of the only line of a query, or the text of its error.
func grafanaLine(t *testing.T, n *testNode, from, to int64, metric, downsample string) (string, [][2]float64) {
	t.Helper()
	const form = `{"start":%d,"end":%d,"queries":[{"metric":%q,"aggregator":"sum","downsample":%q}]}`
	request := fmt.Sprintf(form, from, to-1, metric, downsample)
	status, _, body := ask(t, n, "POST", "/topics/mqtt/api/query?arrays=true", request, basicAuth("bob", "secret")...)
	if status == 400 {
		return body, nil
	}
	var lines []struct {
		Metric string
		Dps    [][2]float64
	}
	if err := json.Unmarshal([]byte(body), &lines); err != nil || len(lines) != 1 {
		t.Fatalf("%s: %d %.500s", downsample, status, body)
	}
	return lines[0].Metric, lines[0].Dps
}

func TestWeb_grafanaGetsItsIntervalOrIsTold(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, first := startWithMeter(t)
		from := first + 24*summary.Hour
		to := first + meterDays*24*summary.Hour
		name, points := grafanaLine(t, n, from, to, "m/gas", "1h-increase")
		wrong := slices.IndexFunc(points, func(p [2]float64) bool { return p[1] != 1 })
		if name != "m/gas#value" || len(points) != 90*24 || wrong >= 0 {
			t.Errorf("%s has %d points, and point %d is wrong", name, len(points), wrong)
		}
		_, points = grafanaLine(t, n, from, to, "m/gas", "0all-increase")
		if len(points) != 1 || points[0][1] != 90*24 {
			t.Errorf("0all: %v", points)
		}
		for downsample, want := range map[string]string{
			"15m-increase": "choose whole hours, such as 1h",
			"90m-count":    "choose whole hours, such as 2h",
			"1m-sum":       "over 10000 intervals",
			"15m-avg":      "m/gas#value (1h intervals)",
			"1s-max":       "m/gas#value (1h intervals)",
		} {
			if got, _ := grafanaLine(t, n, from, to, "m/gas", downsample); !strings.Contains(got, want) {
				t.Errorf("%s: %s", downsample, got)
			}
		}

		// The door is open for five seconds.
		hour := time.Now().Truncate(time.Hour).Add(-time.Hour).UnixMilli()
		b := record.NewBuilder(record.None, 1<<20)
		b.Append(hour+60_000, []byte("m/door"), []byte(`{"contact":false}`), nil)
		b.Append(hour+65_000, []byte("m/door"), []byte(`{"contact":true}`), nil)
		log := record.TopicPartition{Topic: "mqtt", Partition: 1}
		noErrors(t, errorOf(n.ports.router.Write(within(t), log, b.Build(), waitTimeout)))
		_, points = grafanaLine(t, n, hour, hour+summary.Hour, "m/door#contact", "1h-last")
		if want := [][2]float64{{float64(hour / 1000), 0}, {float64(hour/1000 + 65), 1}}; !slices.Equal(points, want) {
			t.Errorf("the door has the points %v, want %v", points, want)
		}
		_, points = grafanaLine(t, n, hour, hour+summary.Hour, "m/door#contact", "1h-sum")
		if len(points) != 1 || points[0][1] != 1 {
			t.Errorf("the sum of the readings 0 and 1 is %v", points)
		}

		for path, want := range map[string]string{
			"records?format=csv&from=-800d":      `"INCOMPLETE: the range begins before the oldest stored message`,
			"series?key=m/door&points=1":         `,0,1,`, // The least and the most value show the opening.
			"series?key=m/gas&step=hour&from=1":  "choose a longer step",
			"series?key=m/gas&step=day&from=1":   "at most 1,000 days",
			"series?key=m/gas&step=month&from=1": `"increase":{"value":[[`,
			"series?key=%2B/gas%23":              "wildcard inside a level",
		} {
			_, _, body := ask(t, n, "GET", "/topics/mqtt/"+path, "", basicAuth("bob", "secret")...)
			if !strings.Contains(body, want) {
				t.Errorf("%s: %.500s", path, body)
			}
		}
	})
}

func TestWeb_hoursOfManyMetersAreReadInParts(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		r := startRuled(t, smallBoard)
		r.user("bob", "allow read topic *")
		n := r.testNode
		const meters, days = 40, 90
		from := createLogTopic(t, n) - days*24*summary.Hour
		b := record.NewBuilder(record.None, 1<<20)
		for day := range int64(days) {
			value := "[" + strings.Repeat(fmt.Sprint(day+1, ","), meters-1) + fmt.Sprint(day+1, "]")
			b.Append(from+day*24*summary.Hour, []byte("m/all"), []byte(value), nil)
		}
		r.must(errorOf(n.ports.router.Write(within(t), record.TopicPartition{Topic: "mqtt"}, b.Build(), waitTimeout)))

		request := fmt.Sprintf(`{"start":%d,"queries":[{"metric":"m/all","downsample":"1h-increase"}]}`, from)
		_, _, body := ask(t, n, "POST", "/topics/mqtt/api/query", request, basicAuth("bob", "secret")...)
		if got := strings.Count(body, `00":1`); got != meters*(days-1) || strings.Contains(body, "(") {
			t.Errorf("%d points have the use 1: %.500s", got, body)
		}
		path := fmt.Sprintf("/topics/mqtt/series?key=m/all&step=hour&from=%d", from)
		status, _, body := ask(t, n, "GET", path, "", basicAuth("bob", "secret")...)
		if status != 400 || !strings.Contains(body, "more memory") {
			t.Errorf("the whole chart: %d %.500s", status, body)
		}
		_, _, body = ask(t, n, "GET", path+"&format=csv", "", basicAuth("bob", "secret")...)
		if rows := strings.Count(body, ",1\r\n"); rows != days-1 {
			t.Errorf("%d rows end with the use 1: %.500s", rows, body)
		}
	})
}
