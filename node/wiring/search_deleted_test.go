package wiring

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/node/history/keys"
	"edged/node/history/series"
	"edged/record"

	"github.com/twmb/franz-go/pkg/kgo"
)

// fillForTrim writes 1,000 records to t/0. They are more than one answer takes, and than a sheet.Spool holds.
func fillForTrim(t *testing.T, n *testNode) {
	t.Helper()
	r := keyed("k", `{"v":1,"text":"`+strings.Repeat("x", 10_000)+`"}`, time.Second)
	for range 100 {
		writeKeyed(t, n, 0, record.None, r, r, r, r, r, r, r, r, r, r)
	}
}

// trimTo990 deletes all but the last ten records of fillForTrim.
func trimTo990(t *testing.T, n *testNode) {
	t.Helper()
	noErrors(t, errorOf(n.serve.Kafka().DeleteRecords(within(t), "t", 0, 990)))
}

func TestWeb_aSlowSearchNamesDeletedOffsets(t *testing.T) {
	t.Parallel()
	const named = "to 989 of t/0 are skipped: they were deleted"
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		fillForTrim(t, n)
		const path = "/topics/t/records?partition=0&key=k"
		_, header, _ := ask(t, n, "GET", path+"&group=g&count=5", "")
		ask(t, n, "GET", path+"&group=g&count=1&ack="+header.Get("Cursor"), "")
		csv := followTopic(t, n, path+"&format=csv")
		events := followTopic(t, n, path+"&from=earliest")
		events.next()
		trimTo990(t, n)

		rows, err := io.ReadAll(csv.in)
		_, lastRow, _ := strings.Cut(string(rows), "INCOMPLETE")
		if err != nil || !strings.Contains(lastRow, named) {
			t.Errorf("the CSV ends with %q, %v", lastRow, err)
		}
		for isNamed, hasLast := false, false; !isNamed || !hasLast; { // The test fails if the stream ends first.
			event := events.next()
			isNamed = isNamed || strings.Contains(event, named)
			hasLast = hasLast || strings.Contains(event, `"offset":999`)
		}
		_, header, _ = ask(t, n, "GET", path+"&group=g", "")
		if got := header.Get("Skipped"); got != "partition=0; offset=5; count=985" {
			t.Errorf("the group gets %q", got)
		}
		if got := followTopic(t, n, path+"&group=g").next(); !strings.Contains(got, "offsets 5 "+named) {
			t.Errorf("the stream of the group begins with %.100s", got)
		}
		for _, query := range []string{"from=0:7", "before=0:7", "oldest&offset=7"} {
			_, _, body := ask(t, n, "GET", "/api/topics/t/records?"+query, "")
			if !strings.Contains(body, `"deleted":[{"partition":0,"offset":7,"count":983,`) {
				t.Errorf("the page for %s does not name the deleted offsets", query)
			}
		}
		if _, _, body := ask(t, n, "GET", "/api/topics/t/records", ""); strings.Contains(body, "deleted") {
			t.Error("the page of the newest records names offsets that nobody has asked for")
		}
	})
}

func TestSearch_forTheNewestNamesWhatIsDeletedMeanwhile(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		fillForTrim(t, n)
		walker := keys.NewWalker(n.ports.router.Client)
		s := walker.Search(record.TopicPartition{Topic: "t"}, "", keys.Selection{}, 0, 1000)
		trimTo990(t, n)
		noErrors(t, keys.Newest(within(t), []*keys.Search{s}, 50, time.Time{}))
		var found, deleted record.Offset
		visit := func(*client.Message) bool {
			found++
			return true
		}
		skip := func(from, next record.Offset, err error) {
			if errors.Is(err, keys.ErrDeleted) {
				deleted += next - from
			}
		}
		_, err := s.Read(within(t), s.First(), visit, skip, func() bool { return true })
		if err != nil || found != 10 || deleted != 990 {
			t.Errorf("%d records are found and %d are named: %v", found, deleted, err)
		}
	})
}

func TestSeries_saysThatRecordsWereDeletedAheadOfIt(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		fillForTrim(t, n)
		now := time.Now()
		q := series.Query{
			Topic: "t", Filter: "k", From: now.Add(-time.Hour).UnixMilli(), To: now.UnixMilli(),
			Points: 10, MaxBytes: 1 << 20,
		}
		walker := keys.NewWalker(n.ports.router.Client)
		chart, err := series.Read(within(t), n.ports.router, walker, q, func(*series.Chart) error {
			trimTo990(t, n)
			return nil
		})
		noErrors(t, err)
		if !strings.Contains(chart.Incomplete, "deleted") {
			t.Errorf("the chart says %q", chart.Incomplete)
		}
	})
}

func TestPage_saysThatRecordsWaitForATransaction(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		s := newIndexedSite(t, 1)
		s.write(1, time.Now())
		producer := kafkaClient(t, s.nodes, kgo.TransactionalID("valve"))
		noErrors(t, producer.BeginTransaction())
		noErrors(t, producer.ProduceSync(within(t), &kgo.Record{Topic: "mqtt"}).FirstErr())
		says := func(query, want string) bool {
			_, _, body := ask(t, s.nodes[0], "GET", "/api/topics/mqtt/records?"+query, "")
			return strings.Contains(body, want)
		}
		if !says("", `"waiting":1`) || !says("oldest", `"waiting":0`) {
			t.Error("the last page must wait, and the first page must not")
		}
		noErrors(t, producer.EndTransaction(within(t), kgo.TryCommit))
		await(t, "the end of the wait", func() bool { return says("", `"waiting":0`) })
	})
}
