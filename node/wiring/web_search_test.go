package wiring

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestWeb_selectsRecordsByKeyAndTime(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		n, producer := nodes[0], newProducer(t, nodes)
		day := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -3)
		at := func(hour int) string { return day.Add(time.Duration(hour) * time.Hour).Format("2006-01-02T15:04Z") }
		var records []*kgo.Record
		add := func(partition int32, hour int, key, value string) {
			records = append(records, &kgo.Record{
				Topic: "t", Partition: partition, Timestamp: day.Add(time.Duration(hour) * time.Hour), Key: []byte(key), Value: []byte(value),
			})
		}
		send := func() {
			t.Helper()
			if err := producer.ProduceSync(within(t), records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			records = nil
		}
		add(0, 1, "home/hall/temp", "a")
		add(0, 30, "home/hall/temp", "ahead")
		add(0, -5, "home/hall/temp", "behind")
		add(0, 3, "home/hall/temp", "c")
		add(1, 2, "home/attic/temp", "b")
		add(1, 4, "c++", "d")
		for range 100_010 {
			add(1, 40, "noise", "")
		}
		send()
		add(1, 5, "c++", "late")
		send()

		const path = "/topics/t/records?format=text&"
		date := day.Format(time.DateOnly)
		for query, want := range map[string]string{
			"key=home/+/temp&from=" + date + "&to=" + date + "&tz=utc": "a b c",
			"key=home/%23&last=2":                 "b c",
			"key=home/attic/temp&last=5":          "b",
			"key=c%2B%2B&last=1":                  "late",
			"key=nothing&last=1":                  "",
			"last=2&to=" + at(4):                  "b c",
			"from=" + at(4) + "&to=" + at(6):      "d late",
			"last=1&to=" + at(6):                  "late",
			"late&from=" + at(4) + "&to=" + at(6): "d late",
			"last=9&partition=0&from=" + at(2):    "ahead c",
			"partition=0&from=" + at(2):           "ahead behind c",
			"late&last=1&key=c%2B%2B&to=" + at(6): "late",
		} {
			status, header, body := ask(t, n, "GET", path+query, "")
			if got := strings.Join(strings.Fields(body), " "); status != 200 || got != want {
				t.Errorf("%s: %d %q, want %q", query, status, got, want)
			}
			if left := header.Get("Unsearched"); left != "" {
				t.Errorf("%s: Unsearched is %q", query, left)
			}
		}

		_, _, csv := ask(t, n, "GET", "/topics/t/records?format=csv&from="+at(5)+"&to="+at(6), "")
		if !strings.Contains(csv, `"c++","late"`) {
			t.Errorf("the CSV lacks the record at the end of the log: %q", csv)
		}

		var pages []string
		for from, more := at(0), true; more; {
			_, header, body := ask(t, n, "GET", fmt.Sprintf("%scount=1&partition=0&to=%s&from=%s", path, at(24), from), "")
			pages, from, more = append(pages, strings.Fields(body)...), header.Get("Cursor"), header.Get("More") != ""
		}
		if fmt.Sprint(pages) != "[a c]" {
			t.Errorf("the pages of a range have %v", pages)
		}

		s := followTopic(t, n, "/topics/t/records?key=home/attic/temp&last=1")
		if got := s.next(); !strings.Contains(got, `"value":"b"`) {
			t.Errorf("a stream begins with %s", got)
		}
		waited := make(chan string)
		go func() {
			_, _, body := ask(t, n, "GET", path+"key=door&wait=60s&from="+at(41), "")
			waited <- body
		}()
		add(1, 42, "noise", "")
		add(1, 42, "home/attic/temp", "new")
		send()
		if got := s.next(); !strings.Contains(got, `"value":"new"`) {
			t.Errorf("a stream continues with %s", got)
		}
		add(2, 42, "door", "open")
		send()
		if got := <-waited; got != "open\n" {
			t.Errorf("a read that waits for a key has %q", got)
		}

		for query, want := range map[string]string{
			"to=now&wait=1s": "to cannot be used with wait", "to=now&group=g": "to cannot be used with group", "from=12/11/2026": "2026-12-25",
			"from=today&to=-2d": "later than to", "tz=Mars": "tz is", "key=50%": "key cannot be decoded", "key=a&key=b": "key is given 2 times",
		} {
			if status, _, body := ask(t, n, "GET", path+query, ""); status != 400 || !strings.Contains(body, want) {
				t.Errorf("%s: %d %s", query, status, body)
			}
		}
		if _, header, _ := ask(t, n, "GET", path+"from=2026-07-01&tz=Europe/Berlin", ""); header.Get("Time-Zone") != "Europe/Berlin (UTC+02:00)" {
			t.Errorf("the zone is stated as %q", header.Get("Time-Zone"))
		}
		for _, route := range []string{path + "last=1&", "/?", "/topics?", "/readyz?", "/metrics?"} {
			_, header, _ := ask(t, n, "GET", route+"since=1&%3Cb%0A=2&since=3", "")
			if got := header.Get("Unknown-Parameters"); got != "since, %3Cb%0A" {
				t.Errorf("%s names %q as unknown", route, got)
			}
		}
	})
}
