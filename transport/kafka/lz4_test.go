package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
)

func TestProduce_refusesLinkedLZ4Blocks(t *testing.T) {
	const descriptorAt = record.BatchHeaderSize + 4
	linked := changed(batch(record.LZ4, strings.Repeat("value", 1000)), descriptorAt, 0x40, 0x40, 0xc0)
	for _, err := range linked.Records() {
		if err != nil {
			t.Fatalf("the frame is not valid: %v", err)
		}
	}
	b := start(t)
	b.broker.topic("t", 1)
	p := onlyPartition(t, ask[*kmsg.ProduceResponse](b.dial(), produceOf("t", 0, -1, linked), 9))
	if p.ErrorCode != kerr.InvalidRecord.Code || !strings.Contains(deref(p.ErrorMessage), "the blocks are linked") {
		t.Errorf("got error %d, %q", p.ErrorCode, deref(p.ErrorMessage))
	}
	if strings.Count(deref(p.ErrorMessage), kerr.InvalidRecord.Message) != 1 {
		t.Errorf("the message does not name the code once: %q", deref(p.ErrorMessage))
	}
	if len(b.broker.produced) > 0 {
		t.Error("the batch has reached the broker")
	}
}
