package refusals

import (
	"strings"
	"testing"

	"edged/internal/base/detail"
	"edged/record"
)

func TestOfBatch_readsTheDetailOrTheSentenceOfRelease011(t *testing.T) {
	from011 := func(kind *record.Error, text string) error { return &record.Error{Code: kind.Code, Message: text} }
	for want, errs := range map[string][]error{
		"Give each record a key": {
			detail.Add(record.ErrInvalidRequest, detail.NoKey),
			from011(record.ErrInvalidRequest,
				`the request is not valid: record 1 of the batch has no key, and topic "t" is compacted`),
		},
		"max.message.bytes=3MiB": {
			detail.AddNumber(record.ErrTooLarge, detail.BatchSize, 2_500_000),
			from011(record.ErrTooLarge, "a batch of 2500000 bytes, the topic takes 1048588 (max.message.bytes): "+
				"the batch is larger than the topic's max.message.bytes"),
		},
	} {
		for _, err := range errs {
			if got := OfBatch("t", 0, err).Advice; !strings.Contains(got, want) {
				t.Errorf("%v gives %q", err, got)
			}
		}
	}
}
