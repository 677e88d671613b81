package wiring

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"edged/node/config"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// hangingFS takes long for a directory, and then fails.
type hangingFS struct {
	vfs.FS
	hangs time.Duration
}

func (f hangingFS) MkdirAll(string, os.FileMode) error {
	time.Sleep(f.hangs)
	return errors.New("the card does not answer")
}

// While a card is read for minutes systemd hears that it goes on, more often than the 30 s that one word is good for;
// of one that hangs it hears no more after a while.
func TestNew_tellsThatOpeningGoesOn(t *testing.T) {
	for hangs, want := range map[time.Duration]time.Duration{5 * time.Minute: 5 * time.Minute, time.Hour: openingTimeout} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			var last time.Duration
			cfg := config.Default()
			cfg.MQTTAddr = config.Off
			cfg.DataDir, cfg.Advertise = "data", "127.0.0.1"
			_, err := New(cfg, Options{FS: hangingFS{vfs.NewMem(), hangs}, Status: func(line string) {
				now := time.Since(began)
				if now-last > 20*time.Second {
					t.Errorf("nothing was told for %v, then %q", now-last, line)
				}
				last = now
			}})
			if err == nil || last < want-openingEvery || last > want {
				t.Errorf("a disk that takes %v: told until %v, ended with %v", hangs, last, err)
			}
		})
	}
}
