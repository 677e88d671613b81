package client

import (
	"testing"

	"edged/internal/base/detail"
	"edged/record"
)

func TestExpectedSequence_readsTheDetailOrTheSentenceOfRelease011(t *testing.T) {
	const older = "producer 7, sequence 12 where 9 should follow: the batch is out of order"
	for _, err := range []error{
		&record.Error{Code: record.ErrOutOfOrder.Code, Message: older},
		detail.AddNumber(record.ErrOutOfOrder, detail.NextSequence, 9),
	} {
		if got := expectedSequence(err); got != 9 {
			t.Errorf("%v gives %d", err, got)
		}
	}
}
