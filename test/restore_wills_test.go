// The MQTT client of these tests is in a file for 64 bits.

//go:build linux && (amd64 || arm64)

package test

import (
	"path/filepath"
	"strings"
	"testing"

	"edged/transport/mqtt"
)

func TestRestore_publishesTheRetainedWillsOfTheBackup(t *testing.T) {
	notInShort(t)
	t.Parallel()
	// This clean session has no client id, and the retained will "offline" on the topic "state".
	const connectWithWill = "\x10\x1c\x00\x04MQTT\x04\x2e\x00\x00\x00\x00\x00\x05state\x00\x07offline"
	old, dir := newNode(t, "old"), filepath.Join(t.TempDir(), "backup")
	old.start()
	old.awaitReadyz()
	dialMQTT(t, old, connectWithWill).publish("state", "online", true)
	old.onSocket("", "backup", dir)
	old.kill()

	n := newNode(t, "new")
	if code, said := runEdged(t, "restore", dir, "--data-dir", n.data); code != 0 {
		t.Fatalf("exit code %d: %s", code, said)
	}
	n.start()
	n.awaitReadyz()
	panel := dialMQTT(t, n, connectClean)
	subscribe := func() string {
		panel.write([]byte("\x82\x0a\x00\x01\x00\x05state\x00"))
		panel.read(mqtt.SUBACK)
		return string(panel.read(mqtt.PUBLISH))
	}
	if isBeforeWill := strings.HasSuffix(subscribe(), "online"); isBeforeWill {
		panel.read(mqtt.PUBLISH)
	}
	mustName(t, subscribe(), "stateoffline")
}
