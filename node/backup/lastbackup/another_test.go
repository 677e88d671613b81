package lastbackup

import "testing"

func TestIsFreshFromAnother_excusesOnlyABoardThatDidNotMakeTheRecentBackup(t *testing.T) {
	const self, other, hour = 1, 2, 3600
	for state, want := range map[State]bool{
		{Backup: Backup{Node: other}, AgeSeconds: 25 * hour}: true,
		{Backup: Backup{Node: other}, AgeSeconds: 72 * hour}: false,
		{Backup: Backup{Node: self}, AgeSeconds: hour}:       false,
		{AgeSeconds: hour}: false,
		{AgeSeconds: -1}:   false,
	} {
		if got := state.IsFreshFromAnother(self); got != want {
			t.Errorf("%+v: %v", state, got)
		}
	}
}
