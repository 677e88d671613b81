package wiring

import (
	"errors"
	"testing"
	"time"
)

func TestEmbedded_aFailureThatLeavesTheNodeRunningReachesDone(t *testing.T) {
	t.Parallel()
	e, _, err := StartRunner(EmbeddedConfig(t.TempDir()), nil, FirstStart{})
	if err == nil {
		err = e.Prepare(t.Context(), FirstStart{})
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = e.Close() }() // Its result is that of Err.
	cause := errors.New("the store refuses an update")
	e.current.Load().onStoreFailed(cause)
	select {
	case <-e.Done():
	case <-time.After(time.Minute):
	}
	if err := e.Err(); !errors.Is(err, cause) {
		t.Errorf("Err: %v", err)
	}
}

func TestEmbedded_doesNotRestartForAJoinByCode(t *testing.T) {
	t.Parallel()
	e, _, err := StartRunner(EmbeddedConfig(t.TempDir()), nil, FirstStart{})
	if err == nil {
		err = e.Prepare(t.Context(), FirstStart{})
	}
	if err != nil {
		t.Fatal(err)
	}
	if e.current.Load().pairer.Restarts {
		t.Error("the node would accept edgectl join")
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
}
