package node

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestEmbedded_aFailureThatLeavesTheNodeRunningReachesDone(t *testing.T) {
	t.Parallel()
	e, err := Embed(t.Context(), EmbedOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = e.Close() }() // Its result is that of Err.
	cause := errors.New("the store refuses an update")
	e.runner.current.Load().onStoreFailed(cause)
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
	e, err := Embed(t.Context(), EmbedOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if e.runner.current.Load().pairer.Restarts {
		t.Error("the node would accept edgectl join")
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
}

func TestEmbedded_limitsAMessageThatRepeats(t *testing.T) {
	var out strings.Builder
	log := EmbedOptions{Logger: slog.New(slog.NewTextHandler(&out, nil))}.limitedLogger()
	const repeats = 100
	for range repeats {
		log.Warn("peer refused")
	}
	if lines := strings.Count(out.String(), "\n"); lines == 0 || lines == repeats {
		t.Errorf("the log has %d lines", lines)
	}
}
