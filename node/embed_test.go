package node

import (
	"log/slog"
	"strings"
	"testing"
)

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
