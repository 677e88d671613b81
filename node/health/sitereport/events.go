package sitereport

import (
	"slices"
	"strings"

	"edged/internal/finding"
	"edged/internal/text/gowords"
	"edged/node/health/judge"
	"edged/transport/wire"
)

// forOwner leaves out the events about features, which ask nothing of an owner. It gives plain words to Go's errors,
// and today's wording to two events that older releases have stored, because their words contradict the headline.
func forOwner(events []wire.NodeEvent) []wire.NodeEvent {
	var kept []wire.NodeEvent
	for _, e := range events {
		//nolint:gocritic // An event is stored as a kind and a text. Writer and reader share the constant.
		isAboutFeatures := e.Kind == "config" && strings.Contains(e.Text, finding.FeaturesEnabled)
		if isAboutFeatures || isCutListOfFeatures(e) {
			continue
		}
		if e.Kind == "membership" {
			e.Text = reworded(e.Text)
		}
		e.Text = gowords.Replace(e.Text)
		kept = append(kept, e)
	}
	return kept
}

// withNames puts names in place of the node ids in events. Only the events about membership still have the name of a
// node that was removed.
func withNames(events []wire.NodeEvent, nodes []wire.Node) []wire.NodeEvent {
	names := judge.NamesOf(nodes)
	for _, e := range events {
		if e.Kind == "membership" {
			names.Learn(e.Text)
		}
	}
	for i, e := range events {
		events[i].Text = names.Replace(e.Text)
	}
	return events
}

// refusalKinds are the kinds of events that the page folds into one row.
var refusalKinds = []string{"sign-in", "refusal", "limit", "missing"}

// newest returns the first maxEvents events, and further events in place of the refusals among them. So a client
// that keeps trying does not hide what else has happened.
func newest(events []wire.NodeEvent) []wire.NodeEvent {
	var kept []wire.NodeEvent
	others := 0
	for i, e := range events {
		isRefusal := slices.Contains(refusalKinds, e.Kind)
		if !isRefusal {
			others++
		}
		if i < maxEvents || (!isRefusal && others <= maxEvents) {
			kept = append(kept, e)
		}
	}
	return kept
}
