package wiring

import (
	"sync"
	"testing"
	"time"

	"edged/node/board"
)

// A run of the janitor waits as long as the disk hangs, while the rest of the process runs.
func TestJanitor_aSlowRunIsNoPauseOfTheProcess(t *testing.T) {
	slowTest(t)
	var once sync.Once
	done := make(chan struct{})
	n := startNodeWith(t, t.TempDir(), func(_ *Config, o *Options) {
		o.Quiet = func() {
			once.Do(func() {
				time.Sleep(janitorEvery + minProcessPause + time.Second)
				close(done)
			})
		}
	}, 1)
	<-done
	time.Sleep(time.Second) // the next run is due at once
	events, _ := n.board.Events.After(0)
	for _, e := range events {
		if e.Kind == board.EventProcess {
			t.Error(e.Text)
		}
	}
}
