package wiring

import (
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// `systemctl status` shows the line that a node told last.
func TestStanding_theLineSaysWhatANodeLeadsAndWhatIsWrong(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var low, unset atomic.Bool
		var lines []*atomic.Value
		nodes := startClusterWith(t, 3, func(_ *Config, o *Options) {
			line := &atomic.Value{}
			lines = append(lines, line)
			o.Status = func(text string) { line.Store(text) }
			o.FS, o.ClockSynced = lowFS{vfs.NewMem(), &low}, func() (bool, string) { return !unset.Load(), "for a test" }
		})
		says := func(want string) {
			t.Helper()
			await(t, want, func() bool {
				for i, n := range nodes[:2] {
					select {
					case n.janitor.wakeup <- struct{}{}: // the janitor need not wait for its time
					default:
					}
					if regexp.MustCompile("^" + want + "$").MatchString(lines[i].Load().(string)) {
						return true
					}
				}
				return false
			})
		}
		says("leads [1-6] of 6 partitions")
		nodes[2].stop()
		says("leads [1-6] of 6 partitions, [1-7] under-replicated")
		unset.Store(true)
		says("leads [1-6] of 6 partitions, [1-7] under-replicated, clock not trusted")
		low.Store(true)
		says("leads [0-6] of 6 partitions.*, disk low, clock not trusted; .*records are refused here.*")
	})
}
