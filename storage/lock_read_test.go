package storage

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// readOnlyMount refuses the lock file, as a card does that is mounted read-only.
type readOnlyMount struct{ vfs.FS }

func (readOnlyMount) Lock(string) (io.Closer, error) { return nil, syscall.EROFS }

func TestOpen_readsACardThatIsMountedReadOnly(t *testing.T) {
	card := vfs.NewMem()
	s, err := Open("data", card, Options{})
	if err != nil || s.Close() != nil {
		t.Fatalf("the store was not written: %v", err)
	}
	if _, err := Open("data", readOnlyMount{card}, Options{}); !errors.Is(err, ErrReadOnly) {
		t.Errorf("opening it for writing gives %v", err)
	}
	s, err = Open("data", readOnlyMount{card}, Options{ReadOnly: true})
	if err != nil || s.Close() != nil {
		t.Errorf("opening it for reading gives %v", err)
	}
}
