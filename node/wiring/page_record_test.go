package wiring

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestPage_aRecordIsWholeOrSaysWhyItIsMissing(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, smallTables)
		n := nodes[0]
		s := makeStates(t, n, map[string]string{"max.compaction.lag.ms": "1", "max.message.bytes": "2000000"})
		writePlain(t, n, "states", "x=old")
		writePlain(t, n, "states", "x=new")
		large := &kgo.Record{Topic: "states", Key: []byte("w"), Value: []byte(strings.Repeat("w", 1<<20+1))}
		producer := kafkaClient(t, nodes, kgo.ProducerBatchMaxBytes(2<<20))
		noErrors(t, producer.ProduceSync(within(t), large).FirstErr())
		writePlain(t, n, "states", "v="+strings.Repeat("v", 200<<10))
		writePlain(t, n, "states", "u=end")
		s.compacted(nodes, 1)
		const path = "/api/topics/states/records?"
		for query, want := range map[string]string{
			"record=0":                   "410 compaction has removed",
			"record=1":                   `200 "value":"new"`,
			"record=5":                   "410 behind the end",
			"record=9223372036854775807": "410 behind the end",
			"record=-1":                  "400 record",
			"record=1&partition=1":       "400 partition",
			"record=1&id=00":             "410 made again",
		} {
			status, _, body := ask(t, n, "GET", path+query, "")
			wantStatus, wantText, _ := strings.Cut(want, " ")
			if fmt.Sprint(status) != wantStatus || !strings.Contains(body, wantText) {
				t.Errorf("%s: %d %.200s", query, status, body)
			}
		}
		for query, want := range map[string]int{"record=2": 1 << 20, "key=w": 16 << 10} {
			var got struct {
				Records []struct{ Record struct{ Value string } }
			}
			_, _, body := ask(t, n, "GET", path+query, "")
			noErrors(t, json.Unmarshal([]byte(body), &got))
			if len(got.Records) != 1 || len(got.Records[0].Record.Value) != want {
				t.Errorf("%s: the answer has %d bytes: %.200s", query, len(body), body)
			}
		}
	})
}

func TestPage_aRecordAndASearchHideTheKeysOfOthers(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startFlats(t)
		n.user("flat1", "allow read mqtt flat1/#", "allow read history *")
		const path = "/api/topics/doors/records?"
		for _, query := range []string{"partition=0&record=1", "contains=OPEN"} {
			if _, _, body := n.get("ann:secret", path+query); !strings.Contains(body, "hush/door") {
				t.Errorf("%s: the admin gets %s", query, body)
			}
		}
		status, _, body := n.get("flat1:secret", path+"partition=0&record=1")
		if status != http.StatusGone || !strings.Contains(body, "no record that your user may read") {
			t.Errorf("a hidden record: %d %s", status, body)
		}
		_, _, body = n.get("flat1:secret", path+"contains=OPEN")
		if !strings.Contains(body, "flat1/door") || strings.Contains(body, "hush") {
			t.Errorf("the search finds %s", body)
		}
	})
}

func TestPage_aSearchSaysHowManyOffsetsAreLeft(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		fillForTrim(t, n)
		for query, want := range map[string]string{
			"contains=TEXT": `"left":950`, "contains=TEXT&before=0:70": `"left":20`, "contains=absent": `"left":0`,
		} {
			if _, _, body := ask(t, n, "GET", "/api/topics/t/records?"+query, ""); !strings.Contains(body, want) {
				t.Errorf("%s: the answer ends with %s", query, body[max(len(body)-200, 0):])
			}
		}
	})
}
