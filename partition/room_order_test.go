package partition

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"edged/storage"
)

// One look finds the disk full, and is held up before it tells the Core. Meanwhile a second look would find room.
func TestLookForRoom_tellsTheCoreInTheOrderOfTheLooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hasRoom atomic.Bool
		goOn := make(chan struct{})
		tight := func() bool {
			<-goOn
			return true
		}
		h := &Host{cfg: HostConfig{Room: hasRoom.Load, Tight: tight}, roomLock: storage.NewTurn()}
		go h.LookForRoom()
		synctest.Wait()
		hasRoom.Store(true)
		go h.LookForRoom()
		synctest.Wait()
		close(goOn)
		synctest.Wait()

		want := []Event{DiskRoom{Full: true, Tight: true}, DiskRoom{}}
		if !slices.Equal(h.inbox.control, want) || h.DiskFull() {
			t.Errorf("the Core gets %+v, and DiskFull is %v", h.inbox.control, h.DiskFull())
		}
	})
}
