package prometheus

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"edged/internal/dev/manual"
)

const pageHead = `<!-- A test of deploy/prometheus makes this page from the rules; make docs writes it. -->
# Alerts

These are the alerts that [the recipe for Prometheus](recipes.md#prometheus-and-grafana) installs. Each alert carries
its advice in the annotation ''description'', so the advice reaches you with the alert.

| severity | meaning |
|---|---|
| ''critical'' | Records are lost or refused, or clients cannot reach the site. Act now. |
| ''warning'' | Something has failed or will fail. Act soon. |
| ''info'' | Something is unusual, but it can wait. |

If a condition says "since its start", the alert lasts until you restart that node, even after you have fixed the cause.
[Metrics and events](metrics.md) lists the metrics that the rules read.

| word | meaning |
|---|---|
| node | One machine that runs edged. It is both a Kafka broker and an MQTT broker. |
| site | The nodes of one cluster. Their targets in Prometheus must differ only in the label ''instance''. |
| finding | A problem that a node has noticed. [Findings](findings.md) lists them all. |
| upstream cluster | Another Kafka cluster, to which the site [forwards topics](upstream.md) (store and forward). |
| bridge | The site's [connection to another MQTT broker](bridge.md). |
`

const section = `
## %s

Severity: %s. %s

**What to do:** %s
`

// oneForEachName returns the rules by their names. The rules of one name become one rule with all their conditions.
func oneForEachName(t *testing.T, all []alertRule) (merged []alertRule) {
	slices.SortStableFunc(all, func(a, b alertRule) int {
		return cmp.Compare(strings.ToLower(a.name), strings.ToLower(b.name))
	})
	for i, r := range all {
		if i == 0 || all[i-1].name != r.name {
			merged = append(merged, r)
			continue
		}
		first := &merged[len(merged)-1]
		if r.severity != first.severity || r.advice != first.advice {
			t.Errorf("the rules of %s differ in their severity or their description", r.name)
		}
		first.condition += " " + r.condition
	}
	return merged
}

func TestManual(t *testing.T) {
	page := []byte(strings.ReplaceAll(pageHead, "''", "`"))
	for _, r := range oneForEachName(t, readRules(t)) {
		page = fmt.Appendf(page, section, r.name, r.severity, r.condition, r.advice)
	}
	manual.GoldenFile(t, "../../docs/reference/alerts.md", page)
}

func TestRules_explainThemselvesInSentences(t *testing.T) {
	// The manual could not fill in a template, or undo an escape.
	sentences := regexp.MustCompile(`^[A-Z][^{\\]+\.$`)
	for _, r := range readRules(t) {
		for _, text := range []string{r.condition, r.advice} {
			if !sentences.MatchString(text) {
				t.Errorf("%s has %q, want plain sentences", r.name, text)
			}
		}
	}
}

func TestRules_sayHowLongTheyWait(t *testing.T) {
	inWords := strings.NewReplacer("m", " minute", "h", " hour", "d", " day")
	for _, r := range readRules(t) {
		if r.wait == "" {
			continue
		}
		if wait := " " + inWords.Replace(r.wait); !strings.Contains(r.condition, wait) {
			t.Errorf("%s waits for %s, and its condition is %q", r.name, r.wait, r.condition)
		}
	}
}
