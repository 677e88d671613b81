package grafana

import (
	"encoding/json"
	"os"
	"strconv"
	"strings"
	"testing"
)

// dashboard has the fields of edged.json that the tests read. TestGrafana in test/interop checks the whole schema.
type dashboard struct {
	Panels     []panel
	Templating json.RawMessage
}

type panel struct {
	Title, Type string
	Targets     []target
	FieldConfig struct{ Defaults display }
}

func (p panel) isTile() bool { return p.Type == "stat" }

type target struct {
	Expr           string
	Instant, Range bool
}

func (t target) query() string { return strings.ReplaceAll(t.Expr, "$job", "edged") }

// display says how a tile shows its value.
type display struct {
	NoValue  string
	Mappings []struct {
		Options map[string]struct{ Text string }
	}
	Thresholds struct {
		Steps []struct {
			Color string
			Value int
		}
	}
}

// show returns the colour and the text of a value. Grafana gives an absent value the colour of the first step.
func (d display) show(value int) string {
	color := d.Thresholds.Steps[0].Color
	if value == absent {
		return color + " " + d.NoValue
	}
	for _, step := range d.Thresholds.Steps[1:] {
		if value >= step.Value {
			color = step.Color
		}
	}
	text := strconv.Itoa(value)
	for _, mapping := range d.Mappings {
		if mapped, ok := mapping.Options[text]; ok {
			return color + " " + mapped.Text
		}
	}
	return color + " " + text
}

func load(t *testing.T) (d dashboard) {
	t.Helper()
	text, err := os.ReadFile("edged.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &d); err != nil {
		t.Fatal(err)
	}
	return d
}

func (d dashboard) panel(t *testing.T, title string) panel {
	t.Helper()
	for _, p := range d.Panels {
		if p.Title == title {
			return p
		}
	}
	t.Fatalf("no panel has the title %q", title)
	return panel{}
}

func TestTiles_askOnlyForThePresent(t *testing.T) {
	for _, p := range load(t).Panels {
		for _, target := range p.Targets {
			if p.isTile() && (!target.Instant || target.Range) {
				t.Errorf("%q has a range query", p.Title)
			}
		}
	}
}

func TestTiles_areRedForADeadSiteAndGreenForALiveSite(t *testing.T) {
	for color, s := range map[string]site{"red": deadSite, "green": liveSite} {
		for _, p := range load(t).Panels {
			if !p.isTile() {
				continue
			}
			value, isTested := s.tiles[p.Title]
			if !isTested {
				t.Errorf("%s has no value for %q", s.name, p.Title)
			}
			if shown := p.FieldConfig.Defaults.show(value); !strings.HasPrefix(shown, color) {
				t.Errorf("%s: %q shows %q", s.name, p.Title, shown)
			}
		}
	}
}

func TestTiles_anUnknownLifeOfTheCardIsNotZero(t *testing.T) {
	card := load(t).panel(t, cardTile).FieldConfig.Defaults
	for value, want := range map[int]string{unknownLife: "text unknown", absent: "red no data", 0: "red 0"} {
		if shown := card.show(value); shown != want {
			t.Errorf("the tile shows %q, want %q", shown, want)
		}
	}
}

// A dead site has only the metric up. Grafana would replace a job that has left the list by another site's job.
func TestJobs_includeADeadSite(t *testing.T) {
	if variables := string(load(t).Templating); !strings.Contains(variables, "label_values(up, job)") {
		t.Errorf("the variables are %s", variables)
	}
}
