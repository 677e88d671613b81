//go:build linux

package test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// unplugDisk makes the ext4 at dir fail every access, as Linux does when its USB cable is pulled.
func unplugDisk(t *testing.T, dir string) {
	const ext4Shutdown, withoutFlush = 0x8004587d, 2
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if err := unix.IoctlSetPointerInt(int(f.Fd()), ext4Shutdown, withoutFlush); err != nil {
		t.Fatal(err)
	}
}

func TestDiskGone_aServiceEndsAndItsSuccessorHasTheRecords(t *testing.T) {
	notInShort(t)
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		t.Skip("NOT RUN: this machine has no loop devices")
	}
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	n := newNode(t, "n1")
	image, mount := filepath.Join(n.dir, "disk"), filepath.Join(n.dir, "ssd")
	run(t, "mkdir", mount)
	run(t, "truncate", "-s", "300M", image)
	mounting := exec.Command("sh", "-c", `mkfs.ext4 -q "$0" && mount -o loop "$0" "$1"`, image, mount)
	if out, err := mounting.CombinedOutput(); err != nil {
		t.Logf("NOT TESTED: this machine cannot mount an image: %v: %s", err, out)
		return
	}
	t.Cleanup(func() { run(t, "umount", "--lazy", mount) })
	n.data = filepath.Join(mount, "edged")
	n.prefix = []string{"env", "STATE_DIRECTORY=" + t.TempDir()}
	n.start()
	n.awaitReadyz()
	cli := ctl{nodes: []*node{n}, stdin: "before\n"}
	cli.must(t, "topic", "create", "t")
	cli.must(t, "produce", "t")

	unplugDisk(t, mount)
	cli.stdin = "refused\n"
	if _, _, code := cli.run(t, "--timeout", "2s", "produce", "t"); code == 0 {
		t.Error("a record is acknowledged without a disk")
	}
	select {
	case <-n.proc.Ended():
	case <-time.After(waitTimeout):
		t.Fatalf("the process goes on without its disk:\n%s", n.logTail())
	}
	exit, _ := errors.AsType[*exec.ExitError](n.proc.Wait())
	if exit == nil || exit.ExitCode() != 1 || !strings.Contains(n.logText(), "the disk of the data directory is gone") {
		t.Errorf("%v; after exit code 1 systemd would start the node again:\n%s", exit, n.logTail())
	}

	run(t, "umount", mount)
	run(t, "mount", "-o", "loop", image, mount)
	n.start()
	n.awaitReadyz()
	if got := (ctl{nodes: []*node{n}}).must(t, "consume", "t"); got != "before\n" {
		t.Errorf("the topic has %q", got)
	}
}
