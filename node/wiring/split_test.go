package wiring

import (
	"testing"

	"edged/node/repair/split"
	"edged/record"
)

func TestBeyond_countsNoSummaries(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		importHours(t, n, 0, "meter", createLogTopic(t, n))
		awaitSummaries(t, n, 180)
		nothingShared := func(record.GroupID, record.Offset) record.Offset { return 0 }
		if got := split.Beyond(n.store, n.view.Picture(), nothingShared); len(got) != 1 || got[0].Topic != "mqtt" {
			t.Errorf("stranded: %+v", got)
		}
	})
}
