package wiring

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// startWithReadings returns a node whose topic "plant" has n readings of the key "cold", one a second until now, in two
// partitions. The reading 7 is a spike with a further field. The user bob may not see the key "safe".
func startWithReadings(t *testing.T, n int) (_ *testNode, first int64) {
	t.Helper()
	r := startRuled(t, smallBoard)
	r.user("bob", "allow read topic plant", "deny read mqtt safe")
	r.must(errorOf(r.Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "plant", Partitions: 2})))
	first = time.Now().UnixMilli() - int64(n)*1000
	records := []client.Record{{Topic: "plant", Key: []byte("safe"), Value: []byte("4711"), Timestamp: first}}
	for i := range int64(n) {
		value := `{"t":-2}`
		if i == 7 {
			value = `{"t":90,"door":{"open":true}}`
		}
		records = append(records, client.Record{Topic: "plant", Key: []byte("cold"), Value: []byte(value), Timestamp: first + i*1000})
	}
	records[20].Timestamp, records[n-20].Timestamp = records[n-20].Timestamp, records[20].Timestamp // wrong clocks
	producer, ctx := r.native("ann").NewProducer(client.ProducerConfig{}), within(t)
	for _, reading := range records {
		r.must(producer.Produce(ctx, reading, func(client.Ack) {})) // the tests count the records
	}
	r.must(producer.Flush(ctx))
	return r.testNode, first
}

func TestWeb_seriesCountsEachReadingOnceAndKeepsTheSpike(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, first := startWithReadings(t, 12_000)
		path := fmt.Sprintf("/topics/plant/series?points=10&from=%d&to=%d&key=", first, first+12_000_000)
		status, _, body := ask(t, n, "GET", path+"cold", "", basicAuth("bob", "secret")...)
		got, done := map[string][5]float64{}, false
		for text := range strings.Lines(body) {
			var line struct {
				Done   bool
				Fields map[string][][5]float64
			}
			noErrors(t, json.Unmarshal([]byte(text), &line))
			for name, points := range line.Fields {
				for _, p := range points {
					got[fmt.Sprint(name, int64(p[0])-first)] = p
				}
			}
			done = line.Done
		}
		if spike := got["t0"]; status != 200 || !done || len(got) != 11 || spike[1] != -2 || spike[2] != 90 || got["door.open0"][3] != 1 {
			t.Fatalf("%d %s", status, body)
		}
		for name, p := range got {
			if name[0] == 't' && p[4] != 1200 {
				t.Errorf("%s counts %v readings", name, p[4])
			}
		}
		for key, want := range map[string]int{"safe": 403, "": 400} {
			if status, _, body := ask(t, n, "GET", path+key, "", basicAuth("bob", "secret")...); status != want {
				t.Errorf("the key %q: %d %s", key, status, body)
			}
		}
	})
}

func TestWeb_csvHasAllRecordsThatTheUserMaySee(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, _ := startWithReadings(t, 12_000)
		for query, want := range map[string]int{"": 12_000, "&key=cold&count=500": 500, "&key=cold&count=8": 8, "&key=safe": 0} {
			status, header, body := ask(t, n, "GET", "/topics/plant/records?format=csv&tz=Asia/Tokyo"+query, "", basicAuth("bob", "secret")...)
			rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(body, "\xef\xbb\xbf"))).ReadAll()
			named := strings.HasPrefix(header.Get("Content-Disposition"), "attachment; filename=plant")
			if status != 200 || err != nil || len(rows) != want+1 || !named {
				t.Fatalf("%s: %d %v, %d rows, %v: %.200s", query, status, header, len(rows), err, body)
			}
			if want > 0 && fmt.Sprint(rows[0], rows[8][1:]) != "[time (Asia/Tokyo) key t door.open] [cold 90 true]" {
				t.Errorf("%s: %q", query, rows[:9])
			}
		}
	})
}

func TestWeb_csvThatIsCutShortDoesNotLookComplete(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it takes seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		for range 40 { // more than the sockets hold
			post(t, n, "/topics/t?partition=0", strings.Repeat("x", 900<<10))
		}
		req, err := http.NewRequestWithContext(within(t), "GET", "http://"+n.Addrs().HTTP+"/topics/t/records?format=csv", nil)
		noErrors(t, err)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		noErrors(t, n.Broker().DeleteTopic(within(t), wire.DeleteTopicRequest{Name: "t"}))
		body, err := io.ReadAll(resp.Body)
		if end := body[max(len(body)-300, 0):]; err == nil || !strings.Contains(string(end), "\r\n\"INCOMPLETE: ") {
			t.Errorf("the answer ends with %q, %v", end, err)
		}
	})
}

func TestWeb_noReadShowsAKeyThatARuleHides(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, _ := startWithReadings(t, 50)
		ann, bob := basicAuth("ann", "secret"), basicAuth("bob", "secret")
		if status, _, body := ask(t, n, "POST", "/topics/plant?key=safe", "4712", ann...); status != 200 {
			t.Fatal(status, body)
		}
		for query, want := range map[string]int{"": 50, "from=earliest": 50, "from=-1h": 50, "last=3": 3, "group=g": 50, "wait=1s": 50} {
			path := "/topics/plant/records?format=lines&" + query
			status, _, body := ask(t, n, "GET", path, "", bob...)
			if status != 200 || strings.Count(body, `"cold"`) != want || strings.Contains(body, `"safe"`) {
				t.Errorf("%s: %d %s", query, status, body)
			}
			if _, _, body := ask(t, n, "GET", path, "", ann...); !strings.Contains(body, `"safe"`) {
				t.Errorf("%s hides the key from an admin", query)
			}
		}

		req, err := http.NewRequestWithContext(within(t), "GET", "http://"+n.Addrs().HTTP+"/topics/plant/records?format=sse&from=earliest", nil)
		noErrors(t, err)
		req.SetBasicAuth("bob", "secret")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		seen := 0
		for lines := bufio.NewScanner(resp.Body); seen < 51 && lines.Scan(); {
			if strings.Contains(lines.Text(), `"safe"`) {
				t.Fatal("the stream has", lines.Text())
			}
			if !strings.Contains(lines.Text(), `"cold"`) {
				continue
			}
			if seen++; seen == 50 { // new records take another path than stored ones
				ask(t, n, "POST", "/topics/plant?partition=0&key=safe", "4713", ann...)
				ask(t, n, "POST", "/topics/plant?partition=0&key=cold", "1", ann...)
			}
		}
		if seen != 51 {
			t.Errorf("the stream has %d records", seen)
		}
	})
}

func TestWeb_csvFromATimeHasNoOlderRowsBehindAWrongClock(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n, first := startWithReadings(t, 100)
		_, _, body := ask(t, n, "GET", fmt.Sprint("/topics/plant/records?format=csv&from=", first+50_000), "", basicAuth("ann", "secret")...)
		if rows := strings.Count(body, `"cold"`); rows != 50 {
			t.Errorf("%d rows: %s", rows, body)
		}
	})
}
