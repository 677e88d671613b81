package config

import (
	"strings"
	"testing"
)

func TestLoad_openToIsAWordOrAList(t *testing.T) {
	for want, in := range map[string]Inputs{
		"":               {},
		"lan":            {File: write(t, "word.toml", `open-to = "lan"`)},
		"lan ::/0":       {File: write(t, "list.toml", `open-to = ["lan", "::/0"]`)},
		"lan 10.0.0.0/8": {LookupEnv: variables("EDGED_OPEN_TO", "lan,10.0.0.0/8")},
	} {
		if c, err := Load(in); err != nil || strings.Join(c.OpenTo, " ") != want {
			t.Errorf("%q, %v; want %q", c.OpenTo, err, want)
		}
	}
}

func TestValidate_openToTakesItsWordsAndNetworks(t *testing.T) {
	for text, isValid := range map[string]bool{
		"": true, "none": true, "all": true, "lan 203.0.113.0/24 fd00::/8 172.17.0.1": true,
		"none lan": false, "yes": false, "192.168.1.5/33": false, strings.Repeat("lan ", maxOpenTo+1): false,
	} {
		v := &validator{c: Config{OpenTo: strings.Fields(text)}}
		v.openTo()
		if (len(v.faults) == 0) != isValid {
			t.Errorf("%q: %v", text, v.faults)
		}
	}
}
