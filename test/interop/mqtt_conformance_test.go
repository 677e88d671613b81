//go:build linux

package interop

import (
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var conformanceClient = &testedClient{name: "conformance"}

// TestMQTTConformance runs Eclipse Paho's interoperability tests, if they are beside the checkout. Three of them demand
// what the standard leaves to the server; docs/reference/mqtt.md has the clauses.
func TestMQTTConformance(t *testing.T) {
	const runner = "../../../shared/mqtt-conformance/run.py"
	if !chosen(conformanceClient.name) {
		t.Skip("not chosen")
	}
	if _, err := os.Stat(runner); err != nil {
		t.Skip("NOT RUN: Paho's interoperability tests are missing:", err)
	}
	addr := freePort(t, "127.0.0.1")
	startNodes(t, 1, func(_ int, n *node) { n.mqtt = addr })
	_, port, _ := net.SplitHostPort(addr)
	out, err := exec.Command("python3", runner, port).CombinedOutput() // it fails for the three
	var failed []string
	for _, m := range regexp.MustCompile(`(\w+) *FAILS`).FindAllSubmatch(out, -1) {
		failed = append(failed, string(m[1]))
	}
	slices.Sort(failed)
	if !slices.Equal(failed, []string{"server_keep_alive", "subscribe_failure", "subscribe_failure"}) || !strings.Contains(string(out), "\n33 passed") {
		t.Errorf("%v\n%s", err, out)
	}
}
