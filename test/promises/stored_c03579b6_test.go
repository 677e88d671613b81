//go:build linux

package promises

import "testing"

// A data directory of release 0.7 opens whole, with all that the test of the third release checks.
func TestStored_seventhReleaseOpensWhole(t *testing.T) {
	notInShort(t)
	if *update {
		seventh.write(t, "^TestStored_seventhReleaseOpensWhole$", "stored")
	}
	opensWhole(t, seventh)
}

// A backup of release 0.7 is restored whole.
func TestStored_backupOfTheSeventhReleaseRestores(t *testing.T) {
	if *update {
		seventh.write(t, "^TestStored_backupOfTheSeventhReleaseRestores$", "backup")
	}
	backupRestores(t, seventh)
}
