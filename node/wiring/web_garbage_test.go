package wiring

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"edged/record"
)

func TestWeb_lookupByTimePassesOverGarbage(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		b := record.NewBuilder(record.Gzip, 1<<20)
		b.Append(time.Now().UnixMilli(), nil, make([]byte, 500), nil)
		garbage := b.Build()
		clear(garbage[record.BatchHeaderSize:])
		garbage.SetProducer(record.NoProducerID, record.NoProducerEpoch, record.NoSequence) // makes its CRC fit
		if _, err := n.ports.router.Write(within(t), record.TopicPartition{Topic: "t"}, garbage, time.Minute); err != nil {
			t.Fatal(err)
		}
		post(t, n, "/topics/t?partition=0", "whole")
		status, header, body := ask(t, n, "GET", "/topics/t/records?partition=0&from=-1h", "")
		if status != http.StatusOK || header.Get("Skipped") != "partition=0; offset=0; count=1" || !strings.Contains(body, `"whole"`) {
			t.Errorf("%d %v %s", status, header, body)
		}
	})
}
