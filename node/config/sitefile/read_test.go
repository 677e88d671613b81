package sitefile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const example = `revision = 4

[user.ann]
password-file = "ann.password"
admin = true

[user.plc7]
password = "hunter2"
allow = ["Write plant/+/temp", "read history:"]
deny = ["read plant/secret"]
write-quota = "100 KB"

[topic."plant.frames"]
partitions = 3
retention.ms = "1d"
accept-loss = ["retention.ms = 1d"]
`

func read(t *testing.T, text string) (Site, error) {
	dir := t.TempDir()
	path := filepath.Join(dir, "site.toml")
	err := errors.Join(os.WriteFile(path, []byte(text), 0o600),
		os.WriteFile(filepath.Join(dir, "ann.password"), []byte("\ufeffsecret\r\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return Read(path)
}

func TestRead_takesAFileAsWindowsSavesIt(t *testing.T) {
	site, err := read(t, "\ufeff"+strings.ReplaceAll(example, "\n", "\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	ann, plc, topic := site.Users[0], site.Users[1], site.Topics[0]
	if site.Revision != 4 || ann.Password != "secret" || !ann.Admin || plc.Write != 100_000 || len(plc.Rules) != 3 {
		t.Errorf("%+v", site)
	}
	const day = "86400000"
	if topic.Partitions != 3 || topic.Settings["retention.ms"] != day || topic.AcceptLoss["retention.ms"] != day {
		t.Errorf("%+v", topic)
	}
	if advice := site.Advice(); advice != nil || site.Warnings != nil {
		t.Errorf("%q, %q", advice, site.Warnings)
	}
}

func TestRead_namesTheLineOfEachFaultAndNoPassword(t *testing.T) {
	for _, c := range []struct {
		old, now string
		line     int
	}{
		{"revision = 4", "", 1},
		{"revision = 4", `revision = "4"`, 1},
		{`"ann.password"`, `"hunter2"`, 4},
		{"admin = true", `admin = "yes"`, 5},
		{`password = "hunter2"`, `password = hunter2`, 8},
		{`password = "hunter2"`, `pasword = "hunter2"`, 8},
		{`password = "hunter2"`, `password = ["hunter2"]`, 8},
		{`password = "hunter2"`, `password-hash = "hunter2"`, 8},
		{`password = "hunter2"`, "", 7},
		{"Write plant", "wrote plant", 9},
		{"plant/secret", "plant/#/secret", 10},
		{"100 KB", "fast", 11},
		{"partitions = 3", "partitions = 0", 14},
		{`retention.ms = "1d"`, `retention.ms = "soon"`, 15},
		{`retention.ms = "1d"`, `retension.ms = "1d"`, 15},
		{`retention.ms = "1d"`, `cleanup.policy = "never"`, 13},
		{`"plant.frames"`, "__groups", 13},
		{"[user.plc7]", "[user]\nplc7 = 1\n[user.other]", 8},
	} {
		_, err := read(t, strings.Replace(example, c.old, c.now, 1))
		if !strings.Contains(fmt.Sprint(err), fmt.Sprintf("site.toml:%d:", c.line)) ||
			strings.Contains(err.Error(), "hunter2") {
			t.Errorf("with %s: %v", c.now, err)
		}
	}
}

func TestAdvice_warnsOfNoAdminAndOfTooManyUsers(t *testing.T) {
	site := Site{Users: slices.Repeat([]User{{Password: "secret"}}, MaxNewUsers+1)}
	if got := strings.Join(site.Advice(), "\n"); !strings.Contains(got, "no admin") || !strings.Contains(got, "800") {
		t.Error(got)
	}
}

func TestTOML_isReadAsTheSameSite(t *testing.T) {
	site, err := read(t, example)
	if err := errors.Join(err, site.Derive(nil)); err != nil {
		t.Fatal(err)
	}
	for i := range site.Users {
		site.Users[i].Password = ""
		site.Users[i].Probe = nil
	}
	site.Topics[0].AcceptLoss = map[string]string{}
	site.Undeclared = []string{"a client id with\na line end"}
	text := site.TOML(func(_, value string) string { return value })
	site.Undeclared = nil
	again, err := read(t, text)
	if err != nil || !reflect.DeepEqual(again, site) || strings.Contains(text, "hunter2") {
		t.Errorf("%v: the text is\n%s\nand gives %+v", err, text, again)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(example)
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(strings.ReplaceAll(text, `file = "ann.password"`, ""), "file") {
			t.Skip("the file could name any other file")
		}
		if site, err := read(t, text); err == nil && site.Check() != nil {
			t.Errorf("a node refuses what was read: %v", site.Check())
		}
	})
}
