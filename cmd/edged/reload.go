package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"edged/internal/terminal/confirm"
	"edged/node/config"
	"edged/node/config/reload"
	"edged/node/wiring"
	"edged/transport/wire"

	"github.com/urfave/cli/v2"
)

// reloadTimeout is longer than a node takes to find that it is stuck, and shorter than systemd waits.
const reloadTimeout = 30 * time.Second

func reloadCommand() *cli.Command {
	return &cli.Command{
		Name: "reload", Usage: "make the running node reload its settings; fails with the reason if it cannot",
		Flags:           append(settingFlags(), &cli.BoolFlag{Name: "yes", Usage: confirm.YesUsage, DisableDefaultText: true}),
		HideHelpCommand: true, OnUsageError: onUsageError, Action: requestReload,
		Description: `The node reads its own settings file again, and applies all changes or none.
--config and --data-dir only say where the node is. Other flags do not reach
it. Run the command as root or as the node's user. If the new settings would
delete records, the command says so first, and asks on a terminal.`,
	}
}

func requestReload(c *cli.Context) error {
	if c.Args().Present() {
		return usage(c, "unexpected argument %q", c.Args().First())
	}
	for _, s := range config.Settings() {
		if s.Name != "data-dir" && isSet(c, s.Name) {
			_, _ = fmt.Fprintf(c.App.ErrWriter, "edged: --%s does not reach the node; set it in the node's settings file\n", s.Name)
		}
	}
	pid, _ := strconv.Atoi(os.Getenv("MAINPID")) // systemd sets it; 0 elsewhere
	socket, faults := socketLink(pid), error(nil)
	if _, err := os.Lstat(socket); err != nil {
		var cfg config.Config
		cfg, faults = load(c, installed) // only the node can judge them: it has its own flags and rights
		socket = filepath.Join(runningDataDir(c, cfg), wire.LocalSocket)
	}
	ctx, cancel := context.WithTimeout(c.Context, reloadTimeout)
	defer cancel()
	// Request meets any error of the preview again.
	if effect, _ := reload.Preview(ctx, socket); len(effect.Losses) > 0 {
		if !(confirm.Prompt{In: c.App.Reader, Err: c.App.ErrWriter, Yes: c.Bool("yes")}).Ask("Reload?", effect.Losses...) {
			return errors.New("the node keeps its old settings; correct the file, because a restart applies it without asking")
		}
		ctx, cancel = context.WithTimeout(c.Context, reloadTimeout) // the time for the answer does not count
		defer cancel()
	}
	var refusal reload.Refusal
	switch err := reload.Request(ctx, socket); {
	case err == nil:
		_, err = fmt.Fprintln(c.App.Writer, "the node has applied its settings")
		return err
	case errors.As(err, &refusal):
		return fmt.Errorf("%w\nthe node keeps all its old settings", err)
	case ctx.Err() != nil:
		return fmt.Errorf("the node has not answered for %v: it is frozen or hangs; see its log, or restart it", reloadTimeout)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w; run the command as root or as the node's user", err)
	case pid > 0 && faults == nil && syscall.Kill(pid, syscall.SIGHUP) == nil:
		// After an upgrade the old process may still run. It must get renewed certificates as it did before.
		return fmt.Errorf("%w\nthe process cannot confirm a reload: it is an older release, or has no open node. "+
			"It got SIGHUP, and its log has the result. Type: systemctl restart edged", err)
	case errors.Is(err, reload.ErrNoAnswer):
		return errors.Join(faults, fmt.Errorf("%w: it may be stopping; restart it, or send SIGHUP and see its log",
			err))
	default:
		return errors.Join(faults, fmt.Errorf("%w; start the node, or name its directory with --data-dir", err))
	}
}

// runningDataDir returns the data directory of the settings. The package's file leaves that to the systemd unit.
func runningDataDir(c *cli.Context, cfg config.Config) string {
	file := settingsFileOf(c)
	if _, err := os.Stat(installed); err == nil && cfg.Source("data-dir") == "default" && (file == "" || file == installed) {
		return serviceDataDir
	}
	return cfg.DataDir
}

// socketLink returns the path of the link to a process's socket, "" outside systemd. With it a reload finds the node
// also if data-dir is a flag of the unit, has changed, or cannot be read from the file.
func socketLink(pid int) string {
	dir, _, _ := strings.Cut(os.Getenv("RUNTIME_DIRECTORY"), ":")
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, fmt.Sprintf("edged-%d.sock", pid))
}

// linkSocket makes the socketLink of this process, and returns what removes it.
func linkSocket(dataDir string, log *slog.Logger) (remove func()) {
	link := socketLink(os.Getpid())
	if link == "" {
		return func() {}
	}
	remove = func() { _ = os.Remove(link) } // systemd removes the directory anyway
	remove()
	socket, err := filepath.Abs(filepath.Join(dataDir, wire.LocalSocket))
	if err == nil {
		err = os.Symlink(socket, link)
	}
	if err != nil {
		log.Warn("a reload will look for this node in the data-dir of the settings file", "err", err)
	}
	return remove
}

// reloader applies the settings to the running node, for SIGHUP and for edged reload, one call at a time.
type reloader struct {
	mu      sync.Mutex
	running *atomic.Pointer[wiring.Node]
	load    func() (config.Config, error)
	log     *slog.Logger
	level   *slog.LevelVar
}

// onSignal reloads, and lets systemd know. For edged reload systemd waits for the command instead.
func (r *reloader) onSignal(sd *notifier) {
	if sd.isRunning() { // During the start, READY would come too early.
		sd.reloading()
		defer sd.ready()
	}
	_ = r.apply(r.load) // it is logged
}

// onRequest also makes the check of edged config validate that a node may start without.
func (r *reloader) onRequest() error {
	return r.apply(func() (config.Config, error) {
		cfg, err := r.load()
		if err == nil {
			err = cfg.CheckNodeCertificate()
		}
		return cfg, err
	})
}

// apply loads the settings again. If they have faults, or a change needs a restart, the node keeps its old settings.
func (r *reloader) apply(load func() (config.Config, error)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.running.Load()
	if n == nil {
		return errors.New("the node is waiting for its disk")
	}
	if err := n.Reload(load()); err != nil {
		for line := range strings.Lines(err.Error()) {
			r.log.Error("the settings were not taken: " + strings.TrimRight(line, "\n"))
		}
		return err
	}
	r.level.Set(n.Config().Level())
	r.log.Info("the settings were read again")
	return nil
}
