// Package systemd holds the unit; its tests ask systemd what it thinks of it.
package systemd

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
)

var backupUnits = []string{"edged-backup.service", "edged-backup.timer"}

// systemd runs systemd-analyze on a tree in which edged is installed, with nothing else in it.
func systemd(t *testing.T, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	tool, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip("no systemd-analyze on this machine: the unit is not checked")
	}
	root := t.TempDir()
	put := func(to string, content []byte, mode os.FileMode) {
		to = filepath.Join(root, to)
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(to, content, mode); err != nil {
			t.Fatal(err)
		}
	}
	unit, err := os.ReadFile("edged.service")
	if err != nil {
		t.Fatal(err)
	}
	put("usr/lib/systemd/system/edged.service", unit, 0o644)
	for _, name := range append([]string{"edged-address@.service"}, backupUnits...) {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		put("usr/lib/systemd/system/"+name, text, 0o644)
	}
	put("usr/bin/edged", nil, 0o755)
	put("usr/bin/edgectl", nil, 0o755)
	put("bin/sh", nil, 0o755)
	for _, other := range []string{"network.target", "multi-user.target", "sysinit.target", "basic.target", "shutdown.target", "-.mount", "system.slice", "-.slice"} {
		if text, err := os.ReadFile("/usr/lib/systemd/system/" + other); err == nil {
			put("usr/lib/systemd/system/"+other, text, 0o644)
		}
	}
	var out, errOut bytes.Buffer
	cmd := exec.Command(tool, append(args, "--root="+root, "edged.service")...)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err = cmd.Run()
	return out.String(), errOut.String(), err
}

// An unknown key or a wrong value gives a warning and exit code 0, so the test checks stderr.
func TestUnit_systemdHasNothingToSay(t *testing.T) {
	out, errOut, err := systemd(t,
		append([]string{"verify", "--man=no", "edged-address@192.168.1.20.service"}, backupUnits...)...)
	if err != nil || out != "" || errOut != "" {
		t.Errorf("%v\n%s%s", err, out, errOut)
	}
}

// 2.0 of 10 is what the unit may expose.
func TestUnit_isExposedByNoMoreThanTwo(t *testing.T) {
	out, errOut, err := systemd(t, "security", "--offline=true", "--no-pager", "--threshold=20")
	m := regexp.MustCompile(`Overall exposure level[^\n]*: ([0-9.]+)`).FindStringSubmatch(out)
	if err != nil || m == nil {
		t.Fatalf("%v\n%s%s", err, out, errOut)
	}
	if level, err := strconv.ParseFloat(m[1], 64); err != nil || level > 2.0 {
		t.Errorf("the exposure is %s", m[1])
	}
	t.Logf("exposure %s", m[1])
}

// A unit that requires the mount would not run without the stick, so that no failed backup would be reported.
func TestBackupUnit_waitsForTheStickAndRunsWithoutIt(t *testing.T) {
	unit, err := os.ReadFile("edged-backup.service")
	if err != nil {
		t.Fatal(err)
	}
	lines := []string{`After=.*\bmnt-usb\.mount`, `Wants=mnt-usb\.mount`, `Environment=BACKUP_DIR=/mnt/usb/`}
	for _, want := range lines {
		if !regexp.MustCompile("(?m)^" + want).Match(unit) {
			t.Errorf("no line matches %s", want)
		}
	}
	if line := regexp.MustCompile(`(?m)^(Requi|BindsTo|Condition|Assert).*`).Find(unit); line != nil {
		t.Errorf("%s may keep the backup from running", line)
	}
}
