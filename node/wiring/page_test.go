package wiring

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"edged/record"
)

// pagedValues turns the pages of topic p to their end, and returns the sorted values. edge is the bound of a page at
// which the next page continues, and parameter the name under which it is sent.
func pagedValues(t *testing.T, n *testNode, query, edge, parameter string) (values []string) {
	t.Helper()
	for next := ""; len(values) < 1000; {
		var got struct {
			Records []struct{ Record struct{ Value string } }
			Page    map[string]json.RawMessage
		}
		_, _, body := ask(t, n, "GET", "/api/topics/p/records?"+query+next, "")
		if err := json.Unmarshal([]byte(body), &got); err != nil || len(got.Records) > 50 {
			t.Fatal(err, body)
		}
		if len(got.Records) == 0 {
			break
		}
		for _, r := range got.Records {
			values = append(values, r.Record.Value)
		}
		next = "&" + parameter + "=" + strings.NewReplacer(`"`, "", "{", "", "}", "").Replace(string(got.Page[edge]))
	}
	slices.Sort(values)
	return values
}

func TestPage_everyNodeShowsEachRecordOnceAndTheWholeLag(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		cl := kafkaClient(t, nodes, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if _, err := kadm.NewClient(cl).CreateTopic(within(t), 3, 1, nil, "p"); err != nil {
			t.Fatal(err)
		}
		var records []*kgo.Record
		want := map[string][]string{}
		for i := range int32(300) {
			value := fmt.Sprintf("%03d", i)
			r := &kgo.Record{Topic: "p", Partition: i % 3, Value: []byte(value)}
			r.Timestamp = time.Now().Add(-time.Duration(i%7) * time.Second) // Times repeat, and go back.
			want[""] = append(want[""], value)
			if i%2 == 0 {
				r.Key = []byte("a/b")
				want["key=a/%23"] = append(want["key=a/%23"], value)
			}
			if r.Partition == 1 && i >= 30 {
				want["partition=1&offset=10"] = append(want["partition=1&offset=10"], value)
			}
			records = append(records, r)
		}
		if err := cl.ProduceSync(within(t), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		want[fmt.Sprint("time=", time.Now().Add(time.Hour).UnixMilli())] = nil
		for query, values := range want {
			backwards := pagedValues(t, nodes[0], query, "from", "before")
			forwards := pagedValues(t, nodes[0], query+"&oldest", "before", "from")
			if !slices.Equal(backwards, values) || !slices.Equal(forwards, values) {
				t.Errorf("%q: backwards %v, forwards %v", query, backwards, forwards)
			}
		}
		committed := map[record.TopicPartition]record.Offset{{Topic: "p"}: 10, {Topic: "p", Partition: 1}: 30}
		if err := nodes[0].ports.router.Admin().CommitGroup(within(t), "g", committed); err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			awaitBody(t, n, "/api/cluster", `"lag":160`)
			awaitBody(t, n, "/api/cluster", `"records":300`)
			redirects := n.view.Redirects()
			awaitBody(t, n, "/api/topics/p", `"partition":1,"committed":30,"log_end":100,"lag":70`)
			if n.view.Redirects() != redirects {
				t.Error("a look at the page counts as a redirect")
			}
			_, _, body := ask(t, n, "GET", "/api/leaders", "")
			if ofP, _, _ := strings.Cut(body, `"topic":"t"`); strings.Count(ofP, `"spans"`) != 1 {
				t.Errorf("a node with one replica has seen %s", body)
			}
		}
	})
}

func TestPage_marksTheHolderOfTheSharedAddress(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes, _ := startForLease(t, 3)
		holdAt(t, nodes[1])
		for _, n := range nodes {
			holder := n.view.NodeText(nodes[1].view.Self())
			awaitBody(t, n, "/api/leaders", fmt.Sprintf(`%q,"up":true,"holds":"127.0.0.1"`, holder))
		}
	})
}
