package main

import (
	"context"
	"errors"
	"log/slog"
	"syscall"
	"time"

	"edged/internal/progress"
)

// diskFullRetryInterval is the pause between two starts on a full disk.
const diskFullRetryInterval = 2 * time.Second

// waitForDiskSpace calls open until it does not fail for a full disk, or ctx ends. A start has to write, and a process that
// exits would stay down where no supervisor restarts it.
func waitForDiskSpace(ctx context.Context, log *slog.Logger, status func(string), open func() error) error {
	for first := true; ; first = false {
		err := open()
		if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
			return err
		}
		if first {
			log.Error("the node cannot start on a full disk; free some MiB, and it starts by itself", "err", err)
		}
		status("waiting for free space on the disk")
		if !progress.Sleep(ctx, diskFullRetryInterval) {
			return err
		}
	}
}
