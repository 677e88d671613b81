package wiring

import (
	"errors"
	"testing"
	"time"

	"edged/record"
	"edged/transport/wire"
)

func TestCheckBatch_agreesWithTheLeader(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		createIn(t, n, wire.CreateTopicRequest{Name: "strict", Partitions: 1, Configs: map[string]string{
			"cleanup.policy": "compact", "max.message.bytes": "2000", "message.timestamp.before.max.ms": "60000",
		}})
		now := time.Now().UnixMilli()
		for _, c := range []struct {
			stamp int64
			key   []byte
			want  error
		}{
			{now, []byte("key"), nil},
			{now, nil, record.ErrInvalidRequest},
			{now, make([]byte, 2000), record.ErrTooLarge},
			{1, []byte("key"), record.ErrInvalidTimestamp},
		} {
			batch := record.NewBuilder(record.None, 1<<20)
			batch.Append(c.stamp, c.key, []byte("value"), nil)
			answered := make(chan error, 1)
			req := wire.ProduceRequest{Topic: "strict", Acks: wire.AcksAll, Epoch: record.NoEpoch, Batch: batch.Build()}
			n.Broker().Produce(req, func(r wire.ProduceResponse) { answered <- r.Err })
			ofCheck := n.serve.CheckBatch("strict", batch.Build())
			if ofLeader := <-answered; !errors.Is(ofLeader, c.want) || !errors.Is(ofCheck, c.want) {
				t.Errorf("the leader says %v and the check %v, want %v", ofLeader, ofCheck, c.want)
			}
		}
	})
}
