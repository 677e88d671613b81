// Package prometheus holds the alert rules; its tests hold them to the manual.
package prometheus

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"edged/internal/dev/inputs"
	"edged/internal/dev/testrun"
)

var (
	rule     = regexp.MustCompile(`(?s)- alert: (\w+)\n +expr: (.+?)\n +(?:for|labels):`)
	metric   = regexp.MustCompile(`\bedged_[a-z_]+`)
	row      = regexp.MustCompile("(?m)^\\| `(edged_[a-z_]+)` \\|.*\\|(.*)\\|$")
	alarming = regexp.MustCompile(`(?i)\b(alerts?|alarming|attention|watch|above 0|rises|grows|lost|missing|dropped|twice)\b`)
)

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// rules returns the metric that each alert is about: the first of its expression.
func rules(t *testing.T) map[string]string {
	t.Helper()
	text, about := read(t, "edged.rules.yml"), map[string]string{}
	all := rule.FindAllStringSubmatch(text, -1)
	for _, m := range all {
		about[m[1]] = metric.FindString(m[2])
	}
	if n := strings.Count(text, "- alert:"); n == 0 || n != len(all) {
		t.Fatalf("%d of %d rules were read; each needs expr in the line after its name", len(all), n)
	}
	return about
}

func TestRules_areThoseOfTheManual(t *testing.T) {
	hasRule, inTable := map[string]bool{}, map[string]bool{}
	for _, m := range row.FindAllStringSubmatch(read(t, "../../docs/reference/metrics.md"), -1) {
		inTable[m[1]] = strings.TrimSpace(m[2]) != ""
	}
	for alert, name := range rules(t) {
		hasRule[name] = true
		isAboutScrapes := alert == "EdgedDown" || alert == "EdgedSiteDown"
		if !inTable[name] && !isAboutScrapes {
			t.Errorf("docs/reference/metrics.md does not say when %s fires for %q", alert, name)
		}
	}
	for name, alerts := range inTable {
		if alerts && !hasRule[name] {
			t.Errorf("docs/reference/metrics.md promises an alert for %s, and there is no rule", name)
		}
	}
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	guidesAndReference, err := filepath.Glob("../../docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	pages = append(pages, guidesAndReference...)
	for _, page := range append(pages, "../../README.md", "../systemd/edged.toml") {
		for line := range strings.Lines(read(t, page)) {
			if row.MatchString(line) || !alarming.MatchString(line) {
				continue
			}
			for _, name := range metric.FindAllString(line, -1) {
				if _, isMetric := inTable[name]; isMetric && !hasRule[name] {
					t.Errorf("%s warns of %s, and there is no rule", page, name)
				}
			}
		}
	}
}

func TestRules_eachFiresInATest(t *testing.T) {
	tests := read(t, "edged.rules.test.yml") + read(t, "edged.trends.test.yml")
	for alert := range rules(t) {
		if !strings.Contains(tests, `{alertname="`+alert+`"}', value: 1}`) {
			t.Errorf("no test of promtool sees %s fire", alert)
		}
	}
}

func TestRules_passTheirTests(t *testing.T) {
	tool, err := exec.LookPath("promtool")
	if err != nil || testrun.In(testrun.Quick|testrun.Slowed) {
		t.Skip("it needs promtool, of Debian's package prometheus, and some seconds")
	}
	if err := inputs.Files("edged.rules.yml", "edged.rules.test.yml", "edged.trends.test.yml"); err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{
		"check rules --lint=all --lint-fatal edged.rules.yml", "test rules edged.rules.test.yml edged.trends.test.yml",
	} {
		if out, err := exec.Command(tool, strings.Fields(args)...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args, err, out)
		}
	}
}
