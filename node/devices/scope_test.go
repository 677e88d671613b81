package devices

import (
	"slices"
	"strings"
	"testing"

	"edged/node/metadata/choices"
)

// allValues returns the fields and texts of a device, sorted.
func (s *site) allValues(id string) string {
	var all []string
	for _, v := range s.listed(readsAll, id).Values {
		all = append(all, v.Field+"="+v.Text)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestMessage_replacesAllThatItSpeaksFor(t *testing.T) {
	pad := strings.Repeat("x", maxValueBytes)
	for _, c := range []struct{ first, then, want string }{
		{`{"alarms":["fire","flood"],"v":1}`, `{"alarms":[],"v":2}`, "v=2"},
		{`{"temperature":[20,21,22]}`, `{"temperature":[25]}`, "temperature.0=25"},
		{`{"on":[{"name":"fire","value":1}]}`, `{"on":[{"name":"flood","value":1}]}`, "on.flood=1"},
		{`[20,21,22]`, `[25]`, "value.0=25"},
		{`{"fault":{"code":7,"text":"hot"},"v":1}`, `{"fault":null,"v":2}`, "v=2"},
		{`{"fault":{"code":7,"text":"hot"},"v":1}`, `{"fault":{ },"v":2}`, "v=2"},
		{`{"fault":{"code":7}}`, `{"fault":"none"}`, "fault=none"},
		{`{"fault":"none"}`, `{"fault":{"code":7}}`, "fault.code=7"},
		{`{"error":"jam","v":1}`, `{"error":"` + pad[:maxTextBytes+1] + `","v":2}`, "v=2"},
		{`{"t":1}`, `{}`, ""},
		{`21.5`, `{"error":"sensor lost"}`, "error=sensor lost"},
		{`{"t":7}`, `unavailable`, "value=unavailable"},
		{`{"t":20,"p":1}`, `{"t":21,"pad":"` + pad + `","p":900}`, "t=21"},
		{`{"id":1,"temperature":4,"leak":true}`, `{"id":2,"temperature":30,"v":1}`, "id=2 temperature=30 v=1"},
		{`{"name":"fridge","door":"open"}`, `{"name":"oven","t":200}`, "name=oven t=200"},
		{`{"DS-2":{"Id":"B","T":20}}`, `{"DS":{"Id":"B","T":21}}`, "DS.Id=B DS.T=21"},
	} {
		once, regular := newSite().send("a="+c.first), newSite().run(hour, "a="+c.first)
		for _, s := range []*site{once.send("a=" + c.then), once.restarted(t), regular.run(hour, "a="+c.then)} {
			if got := s.allValues("a"); got != c.want || s.states() != "" {
				t.Errorf("%s, then %.60s: got %q and the states %q, want %q", c.first, c.then, got, s.states(), c.want)
			}
		}
	}
}

func TestMessage_leavesWhatItDoesNotSpeakFor(t *testing.T) {
	for _, c := range []struct{ first, then, want string }{
		{`{"dps":{"1":true}}`, `{"dps":{"2":5}}`, "dps.1=true dps.2=5"},
		{`{"value":3}`, `{"battery":90}`, "battery=90 value=3"},
		{`[{"n":"t","v":1}]`, `[{"n":"h","v":2}]`, "h=2 t=1"},
		{`{"x":{"id":0,"on":1}}`, `{"y":{"id":0,"on":0}}`, "x.id=0 x.on=1 y.id=0 y.on=0"},
		{`{"id":1,"leak":true}`, `{"id":1,"t":4}`, "id=1 leak=true t=4"},
	} {
		if got := newSite().send("a="+c.first, "a="+c.then).allValues("a"); got != c.want {
			t.Errorf("%s, then %s: got %q, want %q", c.first, c.then, got, c.want)
		}
	}
}

func TestValue_thatStaysAwayIsOldAndGivesWayUnlessChosen(t *testing.T) {
	const usual = `a={"temperature":22}`
	for field, s := range map[string]*site{
		"smoke": newSite().run(hour, usual).run(minute, `a={"temperature":22,"smoke":true}`).run(2*day, usual),
		"temp":  newSite().run(hour, `a={"temp":20}`).run(hour, usual),
	} {
		d := s.restarted(t).listed(readsAll, "a")
		if v := valueIn(d, field); !v.Old || v.Main || d.Late || d.Values[0].Field != "temperature" {
			t.Errorf("%s: the device is %+v", field, d)
		}
		d = s.choose(choices.Device{Main: []choices.Value{{Key: "a", Field: field}}}).listed(readsAll, "a")
		if v := valueIn(d, field); !v.Old || !v.Main || d.Late {
			t.Errorf("%s: with the value chosen, the device is %+v", field, d)
		}
	}
}

func TestValue_makesItsDeviceLateOnlyIfItIsLost(t *testing.T) {
	change := func(first, then string) *site { return newSite().run(hour, "a="+first).run(hour, "a="+then) }
	expectStates(t, map[string]story{
		"a probe is null":      {change(`{"probe":{"temp":2},"rssi":5}`, `{"probe":null,"rssi":5}`), "a?"},
		"a word replaces it":   {change(`{"temp":2}`, `unavailable`), "a?"},
		"the only value goes":  {change(`{"t":2,"rssi":5}`, `{"rssi":5}`), "a?"},
		"an unknown one goes":  {change(`{"x":2,"y":5}`, `{"x":5}`), ""},
		"an error is cleared":  {change(`{"x":2,"code":5}`, `{"x":5,"code":null}`), ""},
		"a new format is sent": {change(`21.5`, `{"temperature":21.5}`), ""},
	})
}

func TestForget_dropsTheKeptFields(t *testing.T) {
	for _, isNotedFirst := range []bool{true, false} {
		s := newSite().send(`a={"smoke":true}`, `a={"temp":5}`)
		s.marks.set("a", mark{Forgotten: slices.Clone(s.Next)}, s.now)
		if isNotedFirst {
			s.keepForgotten(s.marks)
		}
		s.send(`a={"hum":6}`).keepForgotten(s.marks)
		if got := s.restarted(t).allValues("a"); got != "hum=6" {
			t.Errorf("the device has %q", got)
		}
	}
}

func TestCopies_showOnceWithTheNewestValueAndTheLongestHistory(t *testing.T) {
	s := newSite().send(shellyPlug+`/status/switch:0={"id":0,"output":true,"apower":80}`,
		notification(shellyPlug, `"switch:0":{"id":0,"output":false,"apower":0}`))
	if got, want := s.cards(), shellyPlug+": output=off apower=0 W"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	s = newSite().run(hour, `tele/pc/STATE={"POWER":"OFF"}`).send("stat/pc/POWER=ON", `stat/pc/RESULT={"POWER":"ON"}`)
	if v := s.listed(readsAll, "pc").Values[0]; v.Shown != "on" || v.Key != "tele/pc/STATE" {
		t.Errorf("the relay is %+v", v)
	}
}

func TestChirpStack_onlyReadingsAreASignOfLife(t *testing.T) {
	up, status := chirpStackEvent("up", `"object":{"d":1}`), chirpStackEvent("status", `"margin":6`)
	join := chirpStackEvent("join", `"devAddr":"00189440"`)
	sensor, _, _ := strings.Cut(up, "=")
	events, _ := cutLeaf(sensor) // Release 0.12 gave this id to the status.
	expected := choices.Device{ExpectMs: minute}
	s := newSite().chooseOnly(sensor, expected).run(hour, join, up)
	if got := s.run(hour, join, status).dead(); got != sensor {
		t.Errorf("in a loop of joins, the dead are %q", got)
	}
	s = newSite().chooseEach(map[string]choices.Device{sensor: expected, events: expected}).run(hour, status, up)
	if got := s.run(hour, up).dead(); got != events {
		t.Errorf("without an expected status, the dead are %q", got)
	}
}
