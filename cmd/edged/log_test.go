package main

import (
	"log/slog"
	"strings"
	"testing"

	"edged/node/config"
)

func TestLog_hasNoRawControlCharacters(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		for _, char := range []string{"\x1b", "\x7f", "\u009b", "\u202e", "\n"} {
			var out strings.Builder
			slog.New(newHandler(&out, config.Config{LogFormat: format}, slog.LevelInfo, nil)).Info("a"+char, "client", "b"+char)
			if line := strings.TrimSuffix(out.String(), "\n"); strings.Contains(line, char) || !strings.Contains(line, "client") {
				t.Errorf("%s: %q", format, line)
			}
		}
	}
}

func TestLog_namesTheVersionInItsFirstLineAtAnyLevel(t *testing.T) {
	var out strings.Builder
	log := slog.New(newVersionStamp(newHandler(&out, config.Config{}, slog.LevelWarn, nil)))
	log.Info("left out")
	log.With("part", "store").Warn("first")
	log.Warn("second")
	first, second, _ := strings.Cut(out.String(), "\n")
	want := "msg=first part=store own_version=" + version
	if !strings.HasSuffix(first, want) || !strings.HasSuffix(second, "=second\n") {
		t.Errorf("the log is:\n%s", out.String())
	}
}
