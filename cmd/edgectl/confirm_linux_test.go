package main

import (
	"io"
	"strings"
	"testing"
)

func TestDeletingCommandsWarnAndAsk(t *testing.T) {
	startMQTTNode(t)
	wantExit(t, "topic create t --config retention.ms=6M --config upstream=far", 0, "6M is 6 minutes; for months write 6mo")
	if _, errOut, code := edgectl(t, "a\nb\nc\n", "produce t"); code != 0 {
		t.Fatal(errOut)
	}
	for _, c := range []struct {
		line, answer, says string
		code               int
	}{
		{"topic alter t --config retention.ms=0", "n", "retention.ms=0 is 0 milliseconds", 1},
		{"topic alter t --config retention.ms=0", "", "3 records of topic t; the oldest is", 1},
		{"topic alter t --unset upstream", "n", "will not get 3 records of topic t; the oldest is", 1},
		{"upstream reset t --to 2", "n", "skips 2 records of topic t", 1},
		{"topic delete t", "n", "deletes 3 records of topic t; the oldest is", 1},
		{"topic alter t --config retention.ms=18mo --timeout 1w", "n", "", 0},
		{"upstream reset t --to 1", "y", "skips 1 record of topic t", 0},
		{"topic alter t --unset upstream --yes", "n", "will not get 2 records", 0},
	} {
		screen, tty := openTerminal(t)
		if _, err := screen.WriteString(c.answer + "\n"); err != nil {
			t.Fatal(err)
		}
		var said strings.Builder
		code := run(t.Context(), strings.Fields("edgectl "+c.line), tty, io.Discard, &said)
		if err := tty.Close(); err != nil || code != c.code || !strings.Contains(said.String(), c.says) {
			t.Errorf("%s: exit code %d, %q, %v; want %d, %q", c.line, code, &said, err, c.code, c.says)
		}
	}
	wantExit(t, "topic describe t --json", 0, `"retention.ms":"46656000000"`)
	out, errOut, code := edgectl(t, "", "topic delete t --json")
	if code != 0 || out != "{\"ok\":true}\n" || !strings.HasPrefix(errOut, `{"warning":"this deletes 3 records`) {
		t.Errorf("without a terminal: exit code %d, %q, %q", code, out, errOut)
	}
}
