package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
)

// checkLastEpoch compares the epoch of the last record that the client has fetched with the log (KIP-595). No leader has
// epoch 0, so that counts as none.
func (f *fetchOp) checkLastEpoch(topic string, p *fetchPart) error {
	if p.lastEpoch <= 0 {
		return nil
	}
	// The leader's own epoch may have no record yet, so the log cannot tell that an epoch is newer. Nor can a proxy.
	if !f.conn.proxying {
		_, _, err := f.conn.broker.EpochEnd(topic, p.partition, p.lastEpoch, p.lastEpoch)
		p.ahead = errors.Is(err, record.ErrUnknownEpoch)
		if err == nil || p.ahead {
			return nil
		}
	}
	epoch, end, err := f.conn.broker.EpochEnd(topic, p.partition, p.epoch, p.lastEpoch)
	if err == nil && end >= 0 && end < p.from {
		p.diverging = &kmsg.FetchResponseTopicPartitionDivergingEpoch{Epoch: int32(epoch), EndOffset: int64(end)}
	}
	return err
}
