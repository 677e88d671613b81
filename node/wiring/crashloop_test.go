package wiring

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestCrashFindings_countOnlyUncleanEnds(t *testing.T) {
	t.Parallel()
	failure := errors.New("the store has failed")
	for name, c := range map[string]struct {
		end    func(*Node)
		counts bool
	}{
		"a kill":          {func(*Node) {}, true},
		"a failure":       {func(n *Node) { n.endRun(failure) }, true},
		"a stop":          {func(n *Node) { n.endRun(nil) }, false},
		"a reopening":     {func(n *Node) { n.endRun(&ReopenError{failure}) }, false},
		"a refused start": {(*Node).closeOpened, false},
	} {
		opts := Options{FS: vfs.NewMem()}
		opts.boot = machineBoot{id: "boot", uptime: func() time.Duration { return time.Minute }}
		var n *Node
		for start := range 4 {
			opts.Wall = func() time.Time { return time.Now().AddDate(start, 0, 0) } // The clock jumps by years.
			n = newNode(Config{DataDir: "data"}, opts)
			n.beginRun()
			c.end(n)
			n.cancel()
		}
		if got := n.crashFindings(); (len(got) > 0) != c.counts {
			t.Errorf("after %s, three times, the findings are %v", name, got)
		}
	}
}
