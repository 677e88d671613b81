package kafka

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// retentionGroups reports the retention of each commit.
type retentionGroups struct {
	Groups
	got chan int64
}

func (g retentionGroups) CommitOffsets(_ context.Context, req CommitOffsetsRequest) ([]error, error) {
	g.got <- req.RetentionMs
	return make([]error, len(req.Offsets)), nil
}

func TestOffsetCommit_passesItsRetentionOn(t *testing.T) {
	got := make(chan int64, 1)
	c := start(t, func(c *Config) { c.Groups = retentionGroups{c.Groups, got} }).dial()
	for _, x := range []struct {
		version     int16
		asked, want int64
	}{{2, 5000, 5000}, {4, 0, 1}, {4, -1, 0}, {5, 5000, 0}} {
		ask[*kmsg.OffsetCommitResponse](c, &kmsg.OffsetCommitRequest{Group: "g", RetentionTimeMillis: x.asked}, x.version)
		if ms := <-got; ms != x.want {
			t.Errorf("%+v: %d", x, ms)
		}
	}
}
