package storage

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The sync returns just while its beginning is being reported, and its end is reported as early as the lock allows.
func TestSlowSync_endsAfterItBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(vfs.NewMem(), nil)
		defer d.syncs.alarm.Stop()
		var end func()
		heard := make(chan string, 2)
		d.event = func(e Event) {
			if e.Took > 0 {
				heard <- "end"
				return
			}
			if mayEnd := d.syncs.mu.TryLock(); mayEnd {
				d.syncs.mu.Unlock()
				end()
			}
			heard <- "beginning"
		}
		watched := make(chan *syncTime, 1)
		end = sync.OnceFunc(func() { d.endSync(<-watched) })
		watched <- d.watchSync()

		first := <-heard
		time.Sleep(slowSyncPoll)
		end()
		if got := []string{first, <-heard}; !slices.Equal(got, []string{"beginning", "end"}) {
			t.Errorf("the node has heard %v", got)
		}
	})
}
