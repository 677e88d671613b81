package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRestore_namesThePairingThatItHasSetAside(t *testing.T) {
	aside := t.TempDir()
	if got := pairingAdvice("/data", aside); !strings.Contains(got, "their saved directory") {
		t.Errorf("without a pairing: %s", got)
	}
	if err := os.Mkdir(filepath.Join(aside, "pairing"), 0o700); err != nil {
		t.Fatal(err)
	}
	if got := pairingAdvice("/data", aside); !strings.Contains(got, "cp -a "+aside+"/pairing /data`") {
		t.Errorf("with a pairing: %s", got)
	}
}
