package wiring

import (
	"fmt"
	"strings"
	"testing"

	"edged/record"
)

func TestSeries_hasFewReadingsAsSentAlsoAfterTheyAreSummarised(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startRuled(t, smallBoard)
		at := createLogTopic(t, n.testNode)
		b := record.NewBuilder(record.None, 1<<20)
		b.Append(at+2, []byte("few"), []byte("20"), nil)
		b.Append(at, []byte("few"), []byte("21"), nil)
		b.Append(at+1, []byte("few"), []byte("22.5"), nil)
		n.must(errorOf(n.ports.router.Write(within(t), record.TopicPartition{Topic: "mqtt"}, b.Build(), waitTimeout)))
		importHours(t, n.testNode, 0, "many", at)
		expect := func(key, want string) {
			t.Helper()
			_, _, body := n.get("ann:secret", "/topics/mqtt/series?readings&points=1&from=-1w&key="+key)
			if !strings.Contains(body, want) {
				t.Errorf("%s lacks %s", body, want)
			}
		}
		const answer = `"readings":{"value":[[%d,21],[%d,22.5],[%d,20]]},"first_ms":%[1]d,"last_ms":%[3]d`
		expect("few", fmt.Sprintf(answer, at, at+1, at+2))
		awaitSummaries(t, n.testNode, 183)
		expect("few", fmt.Sprintf(answer, at, at+1, at+2))
		expect("many", `"readings":{}`)
	})
}
