package sitereport

import (
	"strings"

	"edged/record"
	"edged/transport/wire"
)

// This file reads the texts of events that older releases have stored. A quiet node keeps such events for years.

// isCutListOfFeatures reports whether an event is the list of all features of release 0.13, which was cut before its
// verb.
func isCutListOfFeatures(e wire.NodeEvent) bool {
	return e.Kind == "config" && strings.HasSuffix(e.Text, "…") && strings.Contains(e.Text, record.SparedBacklogs.Name)
}

// reworded returns the text of an event about membership of release 0.8 as this release writes it.
func reworded(text string) string {
	if node, found := strings.CutSuffix(text, " is lost"); found {
		return node + " is away"
	}
	if isAboutTwoNodes := strings.Contains(text, " may fail: "); isAboutTwoNodes {
		text, _, _ = strings.Cut(text, " If ")
	}
	return text
}
