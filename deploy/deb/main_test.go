package main

import (
	"slices"
	"testing"

	"github.com/goreleaser/nfpm/v2/files"
)

func TestContents_haveEdgectlAsALink(t *testing.T) {
	isTheLink := func(c *files.Content) bool {
		return c.Destination == "/usr/bin/edgectl" && c.Type == files.TypeSymlink && c.Source == "edged"
	}
	if !slices.ContainsFunc(new(packing).contents("armhf"), isTheLink) {
		t.Error("the package has no link from edgectl to edged")
	}
}

func TestDebianVersion(t *testing.T) {
	for in, want := range map[string]string{
		"v1.2.3":                   "1.2.3",
		"0.1.0":                    "0.1.0",
		"v1.2.3-4-gabcdef":         "1.2.3+4+gabcdef",
		"v2.0.0-rc1":               "2.0.0~rc1",
		"v2.0.0-beta2-dirty":       "2.0.0~beta2+dirty",
		"0.0.0-373-g1e2e9b4-dirty": "0.0.0+373+g1e2e9b4+dirty",
		"devel":                    "0.0.0~devel",
		"":                         "0.0.0~",
	} {
		if got := debianVersion(in); got != want {
			t.Errorf("%q becomes %q, want %q", in, got, want)
		}
	}
}
