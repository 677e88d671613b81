//go:build linux

package interop

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const freezerTopic = "zigbee2mqtt/freezer"

// TestRecipesWarmFreezer runs the recipe for a warm freezer in Home Assistant, with a stand-in for the phone.
func TestRecipesWarmFreezer(t *testing.T) {
	if !chosen(homeAssistant.name) {
		t.Skip("not chosen")
	}
	t.Parallel()
	j := &testedClient{name: homeAssistant.name}
	row := newRow(t, j)
	withHomeAssistant(t, j)
	j.version = j.ask(t)
	row.run("warm freezer", func(t *testing.T) string {
		r := startRecipe(t, j, "Home Assistant")
		playWarmFreezer(r)
		r.checkNothingRefused()
		return "warns once each time that the freezer gets warm, also across restarts of its node and of itself"
	})
}

func playWarmFreezer(r *recipeRun) {
	form := r.fillHomeAssistantForm()
	r.section = recipeSection(r.t, "A warm freezer on your phone")
	settings := filepath.Dir(r.file("configuration.yaml", r.block("yaml")))
	f := &freezer{recipeRun: r}
	f.ha = r.j.run(r.t, "run", form["Broker"], form["Port"], settings)

	// The limit itself is not yet warm, and a message without a temperature is not warm either.
	f.reportUntilHeard("-18")
	f.report("-12")
	f.sendNonsense()
	f.report("-11.5")
	f.expectWarnings("-11.5")

	// Neither a message without a temperature nor a dip below the upper limit counts as cold.
	f.report("-10")
	f.sendNonsense()
	f.report("-9", "-15", "-11", "-18", "0")
	f.expectWarnings("-11.5", "0")

	// The freezer is still warm after the node's restart, which is no news.
	r.restart()
	f.reportUntilHeard("1")
	f.report("-18", "-8")
	f.expectWarnings("-11.5", "0", "-8")

	// Home Assistant remembers its warning across its own restart. The stand-in for the phone starts empty.
	f.ha.finish()
	f.ha = r.j.run(r.t, "run", form["Broker"], form["Port"], settings)
	f.reportUntilHeard("-7")
	f.report("-18", "-6")
	f.expectWarnings("-6")
}

// freezer is a freezer's sensor, and the Home Assistant that watches the sensor.
type freezer struct {
	*recipeRun
	ha *program
}

// report publishes one reading for each temperature.
func (f *freezer) report(temperatures ...string) {
	f.t.Helper()
	for _, degrees := range temperatures {
		f.publish(freezerTopic, `{"battery":90,"temperature":`+degrees+`}`, false)
	}
}

// sendNonsense publishes messages that have no temperature.
func (f *freezer) sendNonsense() {
	f.t.Helper()
	payloads := []string{
		"offline", "", "\xff\x00", "[1]",
		`{"battery":90}`, `{"temperature":null}`, `{"temperature":"error"}`,
	}
	for _, payload := range payloads {
		f.publish(freezerTopic, payload, false)
	}
}

// phoneAnswer matches the driver's answer. Its groups are how often the automation has run, and the notifications.
var phoneAnswer = regexp.MustCompile(`^phone (\d+) \S+ ?(.*)$`)

// askPhone waits for a fresh answer of the driver. The driver answers only while the automation does not run.
func (f *freezer) askPhone() (runs, notifications string) {
	f.t.Helper()
	f.ha.mu.Lock()
	f.ha.said = nil
	f.ha.mu.Unlock()
	var match []string
	err := await(recipeTimeout, func() error {
		return f.ha.answers("phone", func(said string) bool {
			match = phoneAnswer.FindStringSubmatch(said)
			return match != nil
		})
	})
	if err != nil {
		f.t.Fatal(err)
	}
	return match[1], match[2]
}

// reportUntilHeard repeats a reading until the automation has run. Home Assistant misses the readings that come
// before it has subscribed.
func (f *freezer) reportUntilHeard(degrees string) {
	f.t.Helper()
	before, _ := f.askPhone()
	f.await("Home Assistant hears "+degrees, func() error {
		f.report(degrees)
		runs, _ := f.askPhone()
		if runs == before {
			return errors.New("the automation has not run")
		}
		return nil
	})
}

// expectWarnings waits for the warning of the last temperature, and then checks all warnings since the start of
// Home Assistant. Readings are handled in order, so a needless warning would have come by then.
func (f *freezer) expectWarnings(temperatures ...string) {
	f.t.Helper()
	var warnings []string
	for _, degrees := range temperatures {
		warnings = append(warnings, "The freezer is warm: "+degrees+" °C")
	}
	last := warnings[len(warnings)-1]
	var got string
	eventually(f.t, "the phone shows "+last, func() error {
		_, got = f.askPhone()
		if !strings.Contains(got, last) {
			return fmt.Errorf("the phone has %q", got)
		}
		return nil
	})
	want := strings.Join(warnings, "|")
	if got != want {
		f.t.Fatalf("the phone has %q, want %q", got, want)
	}
}
