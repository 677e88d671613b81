package wiring

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"edged/node/history/summary"
	"edged/record"
	"edged/transport/wire"
)

func TestSeries_withoutSummariesShowsARecordThatWasPutBack(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		request := wire.CreateTopicRequest{Name: "plain", Partitions: 1}
		noErrors(t, errorOf(n.ports.router.Admin().CreateTopic(within(t), request)))
		at := time.Now().Add(-time.Hour).UnixMilli()
		b := record.NewBuilder(record.None, 1<<10)
		b.Append(at, []byte("k"), []byte("7"), []record.Header{{Key: summary.CountedHeader}})
		log := record.TopicPartition{Topic: "plain"}
		noErrors(t, errorOf(n.ports.router.Write(within(t), log, b.Build(), waitTimeout)))
		_, _, body := ask(t, n, "GET", fmt.Sprintf("/topics/plain/series?key=k&from=%d&to=%d", at, at+60_000), "")
		if !strings.Contains(body, ",7,7,7,1]]") {
			t.Errorf("the chart lacks the record: %s", body)
		}
	})
}
