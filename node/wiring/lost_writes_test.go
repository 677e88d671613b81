package wiring

import (
	"strings"
	"testing"

	"edged/node/board"
	"edged/partition"
	"edged/record"
)

// A card that lost writes it had confirmed is still reported after a restart, also after a power cut.
func TestWear_aCardThatLiedIsNotTrustedAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := startNodeIn(t, dir, 0)
	awaitReady(t, n)
	n.onDamaged(record.MetadataGroup, 0, partition.ErrLostWrites)
	if err := n.board.Wear.Save(false); err != nil {
		t.Fatal(err)
	}
	if !board.OpenWear("/", dir, 0, nil).Distrusted() {
		t.Error("that was not saved at once")
	}
	n.stop()
	n = startNodeIn(t, dir, 0)
	if problems := strings.Join(n.describeSelf().Problems, "\n"); !strings.Contains(problems, partition.ErrLostWrites.Error()) {
		t.Errorf("after a restart: %q", problems)
	}
}
