package devices

import (
	"strings"
	"testing"

	"edged/node/metadata/choices"
)

const (
	bridgeKey   = "tele/hub/SENSOR"
	bridgeIsUp  = "tele/hub/LWT=Online"
	splitIDs    = "healthy hub tele/hub/SENSOR/0x662E tele/hub/SENSOR/0xB2A2"
	hallReading = "ZbReceived.0xB2A2.Temperature"
)

var (
	hallReport = zigbeeReport("0xB2A2", `"Name":"Hall","Temperature":21`)
	doorReport = zigbeeReport("0x662E", `"Name":"Back door","Contact":0`)
)

func TestZigbeeBridge_hasADeviceWithItsNameForEachSensor(t *testing.T) {
	s := newSite().send(bridgeIsUp, hallReport)
	if got, want := s.cards(), "Hall: "+hallReading+"=21; hub: LWT=online"; got != want {
		t.Errorf("with one sensor: %q", got)
	}
	s = s.run(hour, doorReport).restarted(t)
	if door := s.device(bridgeKey + "/0x662E"); s.ids() != splitIDs || door.Name != "Back door" {
		t.Errorf("the ids are %q, and the door is %+v", s.ids(), door)
	}
	if why := s.send("tele/hub/LWT=Offline").device(bridgeKey + "/0xB2A2").Why; why != "its gateway went offline" {
		t.Errorf("without its bridge, a sensor says %q", why)
	}
}

func TestZigbeeBridge_staysOneDeviceWhileTheOwnerExpectsASensorsValueFromIt(t *testing.T) {
	expected := choices.Device{ExpectMs: 10 * minute, ExpectValue: choices.Value{Key: bridgeKey, Field: hallReading}}
	s := newSite().chooseFor(map[string]choices.Device{"hub": expected})
	s.send(bridgeIsUp).run(proven, hallReport, doorReport)
	if s.ids() != "healthy hub" || s.states() != "" {
		t.Errorf("with the expectation, the ids are %q, and the states %q", s.ids(), s.states())
	}
	s.chooseFor(nil).run(2*hour, hallReport, doorReport)
	if s.ids() != splitIDs || s.states() != "" {
		t.Errorf("without the expectation, the ids are %q, and the states %q", s.ids(), s.states())
	}
}

func TestZigbeeBridge_staysOneDeviceWhileAChoiceCoversItsSensors(t *testing.T) {
	for _, chosen := range []choices.Device{
		{ExpectMs: 10 * minute}, {NeverAlarm: true}, {Main: []choices.Value{{Key: bridgeKey, Field: hallReading}}},
	} {
		s := newSite().chooseFor(map[string]choices.Device{"hub": chosen})
		s.send(bridgeIsUp).run(hour, hallReport, doorReport)
		if s.ids() != "healthy hub" || s.states() != "" {
			t.Errorf("with %+v, the ids are %q, and the states %q", chosen, s.ids(), s.states())
		}
	}
}

func TestZigbeeBridge_keepsASilentSensorWhenItIsSplit(t *testing.T) {
	s := newSite().chooseFor(map[string]choices.Device{"hub": {NeverAlarm: true}})
	s.send(bridgeIsUp, doorReport).run(hour, hallReport).chooseFor(nil).run(hour, hallReport)
	const door = "Back door: ZbReceived.0x662E.Contact=0"
	if !strings.Contains(s.cards(), door) {
		t.Errorf("the tiles are %q", s.cards())
	}
	s = s.restarted(t)
	if s.ids() != splitIDs || !strings.Contains(s.cards(), door) {
		t.Errorf("after a restart, the ids are %q, and the tiles %q", s.ids(), s.cards())
	}
}

func TestZigbeeBridge_withoutAWillKeepsTheDeviceThatItHas(t *testing.T) {
	s := newSite().chooseFor(map[string]choices.Device{"hub": {Name: "Cellar"}}).run(hour, hallReport, doorReport)
	if s.ids() != "healthy hub" || len(s.round().Unheard) > 0 {
		t.Errorf("with a name, the ids are %q", s.ids())
	}
	s.chooseFor(nil).run(hour, hallReport, doorReport)
	if s.ids() != "healthy hub" {
		t.Errorf("without the name, the ids are %q", s.ids())
	}
}
