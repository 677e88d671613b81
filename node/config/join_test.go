package config

import (
	"slices"
	"strings"
	"testing"
)

// joinSources returns the ways to give join one entry.
func joinSources(t *testing.T, entry string) map[string]Inputs {
	return map[string]Inputs{
		"flag":     {Flags: map[string][]string{"join": {entry}}},
		"variable": {LookupEnv: variables("EDGED_JOIN", entry)},
		"file":     {File: write(t, "edged.toml", "join = ["+tomlQuote(entry)+"]")},
	}
}

func TestLoad_aJoinWithoutAPortMeansThePortOfGossip(t *testing.T) {
	for entry, want := range map[string]string{
		"pi2": "pi2:7946", "pi2.local": "pi2.local:7946", "192.168.1.5": "192.168.1.5:7946",
		"fd00::5": "[fd00::5]:7946", "[fd00::5]": "[fd00::5]:7946", "fe80::5%eth0": "[fe80::5%eth0]:7946",
		"pi2:8000": "pi2:8000", "[fd00::5]:8000": "[fd00::5]:8000",
	} {
		for source, in := range joinSources(t, entry) {
			c, err := Load(in)
			if err != nil || !slices.Equal(c.Join, []string{want}) {
				t.Errorf("%s by %s is %q, want %s: %v", entry, source, c.Join, want, err)
			}
		}
	}
}

func TestLoad_refusesAJoinThatIsNoHostAsItWasWritten(t *testing.T) {
	for _, entry := range []string{"7946", "70000", "192.168.1", "pi2:", "[pi2]", "pi 2", "http://pi2", "fd00:5:x"} {
		for source, in := range joinSources(t, entry) {
			_, err := Load(in)
			if err == nil || !strings.Contains(err.Error(), `"`+entry+`"`) || strings.Contains(err.Error(), "7400") {
				t.Errorf("%s by %s: %v", entry, source, err)
			}
		}
	}
}

func TestLoad_showsEachAddressAnExampleWithItsOwnPort(t *testing.T) {
	for setting, port := range map[string]string{
		"native-addr": "7400", "gossip-addr": "7946", "kafka-addr": "9092", "http-addr": "7480", "mqtt-addr": "1883",
	} {
		_, err := Load(Inputs{Flags: map[string][]string{setting: {"pi2"}}})
		if err == nil || !strings.Contains(err.Error(), "such as 192.168.1.5:"+port) {
			t.Errorf("%s: %v", setting, err)
		}
	}
}
