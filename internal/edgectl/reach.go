package edgectl

import (
	"context"
	"slices"

	"edged/client"
	"edged/internal/data/keep"
)

// retentionRows adds how far back each topic reaches.
func retentionRows(t *table, lines []keep.Line) {
	for _, l := range lines {
		t.row("retention", l.Topic+" "+l.Text)
	}
}

// linesThatWarn keeps the lines of the topics for which the owner's time does not fit.
func linesThatWarn(lines []keep.Line) []keep.Line {
	return slices.DeleteFunc(lines, func(l keep.Line) bool { return l.Advice == "" })
}

// checkRetention says how far back each topic reaches, and warns if the owner's time does not fit.
func checkRetention(ctx context.Context, f *findings, cl client.Admin) {
	for _, l := range keep.Lines(ctx, cl) {
		verdict := verdictOK
		if l.Advice != "" {
			verdict = verdictWarning
		}
		f.add("retention", "cluster", verdict, "topic "+l.Topic+" "+l.Text, l.Advice)
	}
}
