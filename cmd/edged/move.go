package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"edged/charset"
	"edged/internal/base/confirm"
	"edged/internal/base/shell"
	"edged/internal/data/place"
	"edged/node/board"
	"edged/record"

	"github.com/urfave/cli/v2"
)

// dropIn is the file that lets the service use its data directory on another disk.
const dropIn = "/etc/systemd/system/edged.service.d/data-dir.conf"

// dropInText has the mount unit and the directory as its arguments. The service waits for the disk, and the boot does not.
const dropInText = `# "edged move" has written this file.
[Unit]
Wants=%[1]s
After=%[1]s basic.target
DefaultDependencies=no
Conflicts=shutdown.target
Before=shutdown.target

[Service]
ReadWritePaths=-%[2]s
`

// plainPath matches the paths that need no quoting in a unit or in the settings.
var plainPath = regexp.MustCompile(`^/[A-Za-z0-9/._-]+$`)

func moveCommand() *cli.Command {
	return &cli.Command{
		Name: "move", Usage: "keep the service's data in a directory of another disk", ArgsUsage: "DIR",
		HideHelpCommand: true, OnUsageError: onUsageError, Action: moveData,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "yes", Usage: confirm.YesUsage, DisableDefaultText: true}},
		Description: `Stop the service first, and run the command as root. It moves the data to DIR,
sets data-dir in /etc/edged/edged.toml, and lets the service wait for that disk.

If DIR holds the data of a node already, as after a new card, nothing is copied
or overwritten: the service runs that node from now on.`,
	}
}

func moveData(c *cli.Context) error {
	if c.NArg() != 1 {
		return usage(c, "name one directory, such as /mnt/ssd/edged")
	}
	to := absolute(c.Args().First())
	from, err := serviceDataDirectory(c)
	if err != nil {
		return err
	}
	if err := checkMoveTarget(c, from, to); err != nil {
		return err
	}
	move, err := place.PlanMove(from, to)
	if err != nil {
		return fmt.Errorf("%w: %w", err, record.ErrRefused)
	}
	question := confirm.Prompt{In: c.App.Reader, Err: c.App.ErrWriter, Yes: c.Bool("yes")}
	warning := fmt.Sprintf("%s holds the data of another node; the service would run that node, and leave %s as it is",
		to, from)
	if move == place.TakeOther && !question.Ask("Go on?", warning) {
		return errors.New("nothing was changed")
	}
	if move == place.Copy {
		if err := place.CopyData(from, to); err != nil {
			return fmt.Errorf("the data stays in %s, because it cannot be copied: %w", from, err)
		}
	}
	if err := pointServiceAt(c, to); err != nil {
		return fmt.Errorf("%w; run the command again", err)
	}
	result := "the service now uses " + to + "; start edged\n"
	switch {
	case move == place.Copy:
		if err := place.RemoveCopied(from); err != nil {
			return fmt.Errorf("the service now uses %s, but an old copy stays in %s: %w", to, from, err)
		}
	case from != to:
		result += fmt.Sprintf("after the start, run `sudo edgectl put-back %s` for what only that directory holds\n",
			shell.Word(from))
	}
	_, err = io.WriteString(c.App.Writer, result)
	return err
}

// serviceDataDirectory returns where the installed service has its data now.
func serviceDataDirectory(c *cli.Context) (string, error) {
	if _, err := os.Stat(installed); err != nil {
		return "", fmt.Errorf("the command moves the data of an installed service: %w", err)
	}
	cfg, invalid := load(c, installed)
	if invalid != nil && !dataDirIsKnown(cfg, invalid) {
		return "", invalid
	}
	dir := cfg.DataDir
	if cfg.Source("data-dir") == "default" {
		dir = serviceDataDir
	}
	resolved, _ := filepath.EvalSymlinks(dir) // The result is empty for a missing directory.
	return cmp.Or(resolved, absolute(dir)), nil
}

// checkMoveTarget refuses a target on the wrong disk.
func checkMoveTarget(c *cli.Context, from, to string) error {
	mount := place.MountPoint(to)
	switch {
	case !plainPath.MatchString(to):
		return usage(c, "DIR may have only letters, digits and the characters / . _ -")
	case mount == "/":
		return fmt.Errorf("%s is on the system's own disk; mount the other disk first: %w", to, record.ErrRefused)
	case mount == to:
		return usage(c, "name a directory on that disk, such as %s", filepath.Join(to, "edged"))
	case board.VolatileText(mount) != "":
		return fmt.Errorf("%s: %w", board.VolatileText(mount), record.ErrRefused)
	case strings.HasPrefix(to, from+"/"):
		return usage(c, "%s lies in the data directory %s", to, from)
	}
	return nil
}

// pointServiceAt makes the service use a directory. Each step may be repeated.
func pointServiceAt(c *cli.Context, dir string) error {
	// On a new card the service's user may have another number.
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return cmp.Or(err, giveToService(path))
	})
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(dropIn), 0o755); err != nil { //nolint:gosec // Units are public.
		return err
	}
	if err := replaceKeepingMode(dropIn,
		fmt.Appendf(nil, dropInText, mountUnit(place.MountPoint(dir)), dir)); err != nil {
		return err
	}
	settings, err := os.ReadFile(installed)
	if err == nil {
		settings, err = withDataDir(settings, dir)
	}
	if err == nil {
		err = replaceKeepingMode(installed, settings)
	}
	if err != nil {
		return err
	}
	if err := place.Of(serviceDataDir, dir).Note(); err != nil {
		return err
	}
	if err := giveToService(filepath.Join(serviceDataDir, place.NoteName)); err != nil {
		return err
	}
	if _, err := os.Stat("/run/systemd/system"); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return exec.CommandContext(c.Context, "systemctl", "daemon-reload").Run()
}

// mountUnit returns the name of systemd's unit for a mount point that plainPath matches.
func mountUnit(mountPoint string) string {
	escaped := strings.NewReplacer("-", `\x2d`, "/", "-").Replace(strings.TrimPrefix(mountPoint, "/"))
	return escaped + ".mount"
}

var dataDirLine = regexp.MustCompile(`(?m)^[ \t]*["']?data[-_]dir["']?[ \t]*=[^\r\n]*`)

// withDataDir returns settings as UTF-8, with another data-dir.
func withDataDir(settings []byte, dir string) ([]byte, error) {
	text, err := io.ReadAll(charset.NewReader(bytes.NewReader(settings)))
	line := fmt.Appendf(nil, "data-dir = %q", dir)
	if dataDirLine.Match(text) {
		return dataDirLine.ReplaceAllLiteral(text, line), err
	}
	return append(append(line, '\n'), text...), err
}
