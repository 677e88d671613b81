package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"edged/internal/progress"
	"edged/node/config"
	"edged/node/standby"
	"edged/node/wiring"

	"golang.org/x/sys/unix"
)

// diskRetryInterval is the pause between two starts on a disk that takes no writes.
const diskRetryInterval = 2 * time.Second

// diskWait stands in for a node that cannot start because its disk is full or read-only. A start has to write, and a
// process that exits could tell nobody why. The goroutine of serve owns it, except for liveness and nodeStatus.
type diskWait struct {
	log    *slog.Logger
	status func(line string)
	ready  func() // It ends the start job of the service.

	ports   *standby.Server           // It is nil unless the process waits.
	live    *wiring.LiveMQTT          // It is nil unless a single node waits.
	reason  string                    // It is what the log and the status have said.
	lastTry atomic.Pointer[time.Time] // It is nil unless the process waits.
}

// retry calls runNode until its result is not that the disk takes no writes, or ctx ends.
func (w *diskWait) retry(ctx context.Context, cfg config.Config, runNode func(context.Context) error) error {
	disk := diskFacts{dir: cfg.DataDir, stateDirs: os.Getenv("STATE_DIRECTORY"), isService: isService()}
	w.reason = ""
	for {
		// The file system is asked before the try too, so that a remount during the try is not misjudged.
		readOnlyBefore := fileSystemIsReadOnly(disk.dir)
		err := runNode(ctx)
		if errors.As(err, new(*wiring.ReopenError)) {
			return err
		}
		disk.readOnly = readOnlyBefore || fileSystemIsReadOnly(disk.dir)
		reason, err := disk.judge(err)
		if reason == "" || ctx.Err() != nil {
			return err
		}
		disk.wasReadOnly = disk.readOnly
		w.announce(cfg, standby.Prefix+reason, err)
		if !progress.Sleep(ctx, diskRetryInterval) {
			return nil // A signal has stopped the process, which has nothing open.
		}
	}
}

// isService reports whether a service manager has started this process.
func isService() bool { return os.Getenv("STATE_DIRECTORY") != "" || os.Getenv("NOTIFY_SOCKET") != "" }

func (w *diskWait) announce(cfg config.Config, reason string, cause error) {
	w.lastTry.Store(new(time.Now()))
	begins := w.ports == nil
	if begins {
		w.ports = standby.Open(cfg.HTTPAddr, cfg.NativeAddr, cfg.DataDir, reason, w.log)
		w.openLiveMQTT(cfg, reason)
	}
	if reason != w.reason {
		w.log.Error(reason, "err", cause)
		w.ports.SetReason(reason)
	}
	if begins || reason != w.reason {
		w.status(reason)
		w.ready()
	}
	w.reason = reason
}

// openLiveMQTT lets the devices of a single node reach each other while the process waits.
func (w *diskWait) openLiveMQTT(cfg config.Config, reason string) {
	live, err := wiring.OpenLiveMQTT(cfg, wiring.Options{Logger: w.log, Version: version, Built: built()},
		errors.New(reason))
	if err != nil {
		w.log.Info("the MQTT ports stay closed until the node starts", "why", err)
		return
	}
	w.live = live
	w.log.Info("MQTT messages with QoS 0 pass between clients, and are not stored")
}

// end frees the ports for the node.
func (w *diskWait) end() {
	if w.live != nil {
		w.live.Close()
		w.live = nil
	}
	if w.ports != nil {
		w.ports.Close()
		w.ports = nil
	}
	w.lastTry.Store(nil)
}

// nodeStatus passes on the status of a node, except that of each new try while the process waits.
func (w *diskWait) nodeStatus(line string) {
	if w.lastTry.Load() == nil {
		w.status(line)
	}
}

// liveness returns the watchdog's check of a process that waits, or nil. The wait may take days, but a try may not.
func (w *diskWait) liveness() alive {
	tried := w.lastTry.Load()
	if tried == nil {
		return nil
	}
	return func(context.Context) error {
		if took := time.Since(*tried); took > maxTimeWithoutNode {
			return fmt.Errorf("the data has been opening for %v", took.Round(time.Second))
		}
		return nil
	}
}

// diskFacts is what is known of the data directory's disk after a node has failed.
type diskFacts struct {
	dir         string
	stateDirs   string // It is $STATE_DIRECTORY.
	isService   bool   // Only a service waits for a read-only disk. A typed command fails at once.
	readOnly    bool   // The whole file system is read-only, and not just this process's mount of it.
	wasReadOnly bool   // That was so at the try before.
}

// judge returns what to wait for after a node's error. Without a reason, the process ends with the returned error.
func (d diskFacts) judge(err error) (reason string, _ error) {
	const byItself = ", and the node starts by itself"
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "the disk of " + d.dir + " is full, or has no free inodes; free some space" + byItself, err
	case !errors.Is(err, syscall.EROFS), !d.isService:
		return "", err
	case d.wasReadOnly && !d.readOnly:
		// systemd has copied the mount while it was read-only. A new process gets a new copy.
		return "", err
	case d.readOnly, d.inStateDir():
		return "the disk of " + d.dir + " is read-only; see dmesg, repair or remount the disk" + byItself, err
	case d.stateDirs == "":
		return "", err
	}
	dir := absolute(d.dir)
	return "", &config.Error{Faults: []string{fmt.Sprintf("data-dir is %s, but the systemd unit does not allow edged "+
		"to write there; make the directory if it is missing, type `sudo systemctl edit edged`, "+
		"add the lines [Service] and ReadWritePaths=-%s, and start edged again", dir, dir)}}
}

func (d diskFacts) inStateDir() bool {
	return slices.ContainsFunc(filepath.SplitList(d.stateDirs), func(state string) bool {
		rel, err := filepath.Rel(state, absolute(d.dir))
		return err == nil && filepath.IsLocal(rel)
	})
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

// fileSystemIsReadOnly reports whether Linux lists the file system of dir, or of its nearest parent, as read-only.
func fileSystemIsReadOnly(dir string) bool {
	var st unix.Stat_t
	for dir = absolute(dir); unix.Stat(dir, &st) != nil; dir = filepath.Dir(dir) {
		if dir == filepath.Dir(dir) {
			return false
		}
	}
	dev := uint64(st.Dev) //nolint:unconvert // Its type differs between systems.
	device := fmt.Sprintf("%d:%d", unix.Major(dev), unix.Minor(dev))
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // Other systems have none.
	for line := range strings.Lines(string(mounts)) {
		// The third field is the device, and the last has the options of the file system.
		if fields := strings.Fields(line); len(fields) > 2 && fields[2] == device {
			options := strings.Split(fields[len(fields)-1], ",")
			return options[0] == "ro" || slices.Contains(options, "emergency_ro")
		}
	}
	return false
}
