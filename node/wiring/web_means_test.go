package wiring

import (
	"fmt"
	"strings"
	"testing"

	"edged/node/history/summary"
	"edged/record"
)

func TestWeb_aWashersMeanIsOverTimeAndItsSumOverReadings(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const second, hour = 1000, summary.Hour
		n := startCluster(t, 1)[0]
		from := createLogTopic(t, n)
		b := record.NewBuilder(record.None, 1<<20)
		b.Append(from-3*hour, []byte("washer"), []byte("0"), nil)
		for at := int64(0); at < hour; at += 10 * second {
			b.Append(from+9*hour+at, []byte("washer"), []byte("1200"), nil)
		}
		b.Append(from+10*hour, []byte("washer"), []byte("0"), nil)
		log := record.TopicPartition{Topic: "mqtt"}
		noErrors(t, errorOf(n.ports.router.Write(within(t), log, b.Build(), waitTimeout)))

		chart := fmt.Sprintf("/topics/mqtt/series?key=washer&points=1&from=%d&to=%d", from, from+24*hour)
		sum := fmt.Sprintf(`{"start":%d,"end":%d,"queries":[{"metric":"washer","downsample":"1h-sum"}]}`,
			from, from+24*hour)
		for _, source := range []string{"the log", "summaries"} {
			if _, _, body := ask(t, n, "GET", chart, ""); !strings.Contains(body, ",0,1200,50,361]") {
				t.Errorf("the chart from %s: %s", source, body)
			}
			if _, _, body := ask(t, n, "POST", "/topics/mqtt/api/query", sum); !strings.Contains(body, ":432000,") {
				t.Errorf("the sum from %s: %s", source, body)
			}
			awaitSummaries(t, n, 362)
		}
	})
}
