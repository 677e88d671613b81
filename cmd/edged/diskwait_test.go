package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"edged/node/config"
)

// The wait ends the start job once, says its reason once, and keeps the watchdog quiet for as long as it takes.
func TestDiskWait_isReadyAndAliveUntilThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var told []string
		w := &diskWait{
			log:    slog.New(slog.NewTextHandler(&log, nil)),
			status: func(line string) { told = append(told, line) },
			ready:  func() { told = append(told, "ready") },
		}
		defer w.end()
		check := livenessCheck(w.liveness)
		cfg := config.Config{DataDir: t.TempDir(), HTTPAddr: "no port", NativeAddr: "no port"}
		other := errors.New("another fault")
		began := time.Now()
		err := w.retry(t.Context(), cfg, func(ctx context.Context) error {
			if err := check(ctx); err != nil {
				t.Fatal(err)
			}
			if time.Since(began) > maxTimeWithoutNode+time.Minute {
				return other
			}
			w.nodeStatus("opening")
			return fmt.Errorf("identity: %w", syscall.ENOSPC)
		})
		if !errors.Is(err, other) || strings.Count(log.String(), "is full") != 1 {
			t.Errorf("ended with %v; log: %s", err, &log)
		}
		if len(told) != 3 || !strings.Contains(told[1], "is full") || told[2] != "ready" {
			t.Errorf("systemd was told %q", told)
		}
		time.Sleep(maxTimeWithoutNode + time.Second)
		if check(t.Context()) == nil {
			t.Error("a try that hangs counts as alive")
		}
	})
}

func TestDiskFacts_tellTheUnitsRuleFromAReadOnlyDisk(t *testing.T) {
	readOnly := fmt.Errorf("storage: %w", &fs.PathError{Op: "mkdir", Path: "x", Err: syscall.EROFS})
	const state, ssd = "/var/lib/other:/var/lib/edged", "/mnt/ssd/edged"
	for _, c := range []struct {
		err  error
		disk diskFacts
		want string
	}{
		{readOnly, diskFacts{dir: ssd, stateDirs: state}, "unit"},
		{readOnly, diskFacts{dir: "/var/lib/edged2", stateDirs: state}, "unit"},
		{readOnly, diskFacts{dir: ssd, stateDirs: state, readOnly: true}, "wait"},
		{readOnly, diskFacts{dir: ssd, stateDirs: state, wasReadOnly: true}, "exit"},
		{readOnly, diskFacts{dir: "/var/lib/edged/a", stateDirs: state}, "wait"},
		{readOnly, diskFacts{dir: ssd}, "exit"},
		{syscall.EDQUOT, diskFacts{dir: ssd}, "wait"},
		{fs.ErrPermission, diskFacts{dir: ssd, stateDirs: state}, "exit"},
	} {
		c.disk.isService = true
		reason, err := c.disk.judge(c.err)
		got := "exit"
		if reason != "" {
			got = "wait"
		} else if errors.As(err, new(*config.Error)) && strings.Contains(err.Error(), "ReadWritePaths=-"+c.disk.dir) {
			got = "unit"
		}
		if got != c.want {
			t.Errorf("%v on %+v: %s, want %s", c.err, c.disk, got, c.want)
		}
	}
}
