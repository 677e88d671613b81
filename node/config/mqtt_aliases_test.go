package config

import (
	"strings"
	"testing"
)

func TestMQTTTopicAliases_areNoneOnlyOnRequest(t *testing.T) {
	load := func(in Inputs) Config {
		c, err := Load(in)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	changed := Default()
	changed.MQTTMaxTopicAlias = 0
	for name, c := range map[string]struct {
		config Config
		want   int
	}{
		"the zero value":    {Config{}, 16},
		"a literal":         {Config{MQTTMaxTopicAlias: 3}, 3},
		"the default":       {load(Inputs{}), 16},
		"a changed default": {changed, 0},
		"a file":            {load(Inputs{File: write(t, "edged.toml", "mqtt-max-topic-alias = 0")}), 0},
		"a flag":            {load(Inputs{Flags: map[string][]string{"mqtt-max-topic-alias": {"0"}}}), 0},
	} {
		if got := c.config.MQTTTopicAliases(); got != c.want {
			t.Errorf("%s gives %d aliases, want %d", name, got, c.want)
		}
	}
}

func TestMQTTTopicAliases_haveARange(t *testing.T) {
	for _, value := range []string{"-1", "1025"} {
		_, err := Load(Inputs{File: write(t, "edged.toml", "mqtt-max-topic-alias = "+value)})
		if got := faults(t, err); len(got) != 1 || !strings.Contains(got[0], "from 0 to 1024") {
			t.Errorf("%s: %q", value, got)
		}
	}
}
