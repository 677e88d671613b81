package main

import "testing"

func TestWithDataDir_keepsTheOtherSettings(t *testing.T) {
	const line = `data-dir = "/mnt/ssd/edged"`
	for settings, want := range map[string]string{
		"# data-dir = \"x\"\nzone = \"a\"\n":    line + "\n# data-dir = \"x\"\nzone = \"a\"\n",
		"zone = \"a\"\r\n  data-dir='/old'\r\n": "zone = \"a\"\r\n" + line + "\r\n",
		"\xef\xbb\xbfdata-dir = \"/old\"\n":     line + "\n",
		"\xff\xfez\x00=\x001\x00\n\x00":         line + "\nz=1\n",
	} {
		if got, err := withDataDir([]byte(settings), "/mnt/ssd/edged"); err != nil || string(got) != want {
			t.Errorf("%q becomes %q, want %q: %v", settings, got, want, err)
		}
	}
}

func TestMountUnit_isEscapedAsSystemdDoes(t *testing.T) {
	if got := mountUnit("/mnt/my-ssd"); got != `mnt-my\x2dssd.mount` {
		t.Errorf("the unit is %s", got)
	}
}
