package partition

import (
	"strings"
	"testing"
)

// The Go client reads that sequence from the text, to tell which of its batches the partition has lost.
func TestProducer_aGapNamesTheSequenceThatShouldFollow(t *testing.T) {
	p := &producer{}
	p.add(0, appended{first: 0, last: 6})
	_, _, err := p.check(stamp{app: appended{first: 9, last: 9}}, false)
	if err == nil || !strings.Contains(err.Error(), "where 7 should follow") {
		t.Errorf("the error is %v", err)
	}
}
