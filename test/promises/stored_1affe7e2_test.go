//go:build linux

package promises

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
)

// Release 0.6 has added chosen leaders and held backups. The choice stays, and so does the backup until its records are
// put back.
func TestStored_additionsOfTheSixthReleaseAreKept(t *testing.T) {
	if *update {
		sixth.write(t, "^TestStored_additionsOfTheSixthReleaseAreKept$", "additions")
	}
	files := filepath.Join("testdata", sixth.commit, "additions", "killed")
	if writing {
		writeSixthAdditions(t, files)
		return
	}
	n := newNode(t, programs(t), "n1")
	stick := filepath.Join(filepath.Dir(n.data), "backup")
	unpack(t, files+"-n1.tar.gz", filepath.Dir(n.data))
	start(n)
	awaitWhole(newSession(t, n))

	if listed := mustManage(t, n, "partition", "list", "door"); !strings.Contains(listed, "CHOSEN LEADER") {
		t.Errorf("the chosen leader is gone:\n%s", listed)
	}
	mustHoldOneRecord(t, n, stick)
	mustManage(t, n, "put-back", stick, "--lacking")
	want := readLines(t, files+".txt")
	if got := mustManage(t, n, "consume", "door"); got != strings.Join(want, "\n")+"\n" {
		t.Errorf("the topic has %q, want %q", got, want)
	}
}

// mustHoldOneRecord makes a backup that may delete each earlier generation, and checks that one is held.
func mustHoldOneRecord(t *testing.T, n *node, stick string) {
	t.Helper()
	report := n.manage(n.programs, "", "--json", "backup", stick, "--keep", "1ms")
	if !strings.Contains(report.out, `"lacking":1`) {
		t.Fatalf("no generation is held for the record that the cluster lacks: %+v", report)
	}
}

// doorValues are the records of the topic door.
var doorValues = []string{"open", "closed"}

// restoreFromEarlierBackup returns a running node that lacks the last of doorValues, and a backup that has them all.
func restoreFromEarlierBackup(t *testing.T) (*node, string) {
	original := newNode(t, programs(t), "n1")
	restored := newNode(t, programs(t), "n1")
	earlier := filepath.Join(t.TempDir(), "earlier")
	stick := filepath.Join(filepath.Dir(restored.data), "backup")

	start(original)
	mustManage(t, original, "topic", "create", "door", "--partitions", "1", "--config", "retention.ms=-1")
	for i, dir := range []string{earlier, stick} {
		if got := original.edgectl(original.programs, doorValues[i]+"\n", "produce", "door"); got.code != 0 {
			t.Fatal(got.err)
		}
		mustManage(t, original, "backup", dir)
	}
	original.stop()

	restore(t, restored, earlier)
	return restored, stick
}

// writeSixthAdditions restores a node from an earlier backup than its last, chooses a leader, and packs the node's
// directory with the last backup.
func writeSixthAdditions(t *testing.T, files string) {
	restored, stick := restoreFromEarlierBackup(t)
	eventually(t, "the owner's choice is taken", func() error {
		got := restored.manage(restored.programs, "", "partition", "transfer", "door", "0", "--to", "n1")
		if got.code != 0 {
			return errors.New(got.err)
		}
		return nil
	})
	mustManage(t, restored, "backup", stick) // The run that replaces a generation does not delete it.
	mustHoldOneRecord(t, restored, stick)
	restored.kill()
	pack(t, []*node{restored}, files, doorValues, "backup")
}
