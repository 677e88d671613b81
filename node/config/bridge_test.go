package config

import (
	"slices"
	"strings"
	"testing"
)

const cloudTable = "[bridge.cloud]\naddress = \"a\"\nout = \"plant/#\"\n"

func TestLoad_readsBridgesFromTablesAndVariables(t *testing.T) {
	file := write(t, "edged.toml", cloudTable+
		"[bridge.b]\naddress = [\"b\", \"c\"]\nprotocol = 5\nretain = false\nin = [\"x/# -> #\", \"y\"]\n")
	want := []string{`b address=b address=c protocol=5 retain=false in="x/# -> #" in=y`, "cloud address=a out=plant/#"}
	c, err := Load(Inputs{File: file})
	if err != nil || !slices.Equal(c.Bridges, want) {
		t.Fatalf("%q, %v", c.Bridges, err)
	}
	for _, in := range []Inputs{{File: write(t, "shown.toml", c.TOML())}, {LookupEnv: variables("EDGED_BRIDGE", strings.Join(want, ","))}} {
		if c, err := Load(in); err != nil || !slices.Equal(c.Bridges, want) {
			t.Errorf("%q, %v", c.Bridges, err)
		}
	}
}

func TestLoad_namesTheFaultOfABridge(t *testing.T) {
	for text, want := range map[string]string{
		cloudTable + `log-level = "debug"`:        "edged.toml:4: bridge cloud: log-level is a setting of the node",
		cloudTable + `password = "hidden"`:        "edged.toml:4: bridge cloud: a password does not belong",
		cloudTable + `qos = 1`:                    `"qos" is not an option`,
		cloudTable + `password-file = "/nowhere"`: "cloud: password-file cannot be read",
		cloudTable + `ca = "/nowhere"`:            "cloud: ca cannot be read",
		"[bridge]\naddress = \"a\"":               "edged.toml:2: a bridge is a table",
		"[[bridge]]\naddress = \"a\"":             "a bridge is a table",
		"[bridge.cloud]":                          "cloud: address is missing",
		cloudTable + "client-id = \"x\"\n" + strings.Replace(cloudTable, "cloud", "d", 1) + "client-id = \"x\"": "disconnect each other",
	} {
		c, err := Load(Inputs{File: write(t, "edged.toml", text)})
		if got := faults(t, err); len(got) != 1 || !strings.Contains(got[0], want) || strings.Contains(got[0]+c.TOML(), "hidden") {
			t.Errorf("%s\n%q, want %s", text, got, want)
		}
	}
}

func TestBridge_passwordOfAProxyIsNotShown(t *testing.T) {
	c, err := Load(Inputs{File: write(t, "edged.toml", cloudTable+`proxy = "http://u:hidden@p:3128"`)})
	if err != nil {
		t.Fatal(err)
	}
	if shown := c.TOML(); strings.Contains(shown, "hidden") || !strings.Contains(shown, "@p:3128") {
		t.Error(shown)
	}
}

func TestEdit_keepsSettingsAboveTheTablesOfBridges(t *testing.T) {
	text := Edit(cloudTable+"[bridge.mine]\naddress = \"m\"\nin = \"i\"\n", "zone", "z")
	text = Edit(Edit(text, "bridge.cloud", "cloud address=b out=x out=y"), "bridge.new", "new address=n in=#")
	c, err := Load(Inputs{File: write(t, "edged.toml", text)})
	want := []string{"cloud address=b out=x out=y", "mine address=m in=i", "new address=n in=#"}
	if err != nil || c.Zone != "z" || !slices.Equal(c.Bridges, want) {
		t.Errorf("%v:\n%s", err, text)
	}
}
