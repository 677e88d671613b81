package devices

import (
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
