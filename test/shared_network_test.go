// The shared address of these tests is in a file for 64 bits.

//go:build linux && (amd64 || arm64)

package test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"edged/internal/nodeproc"
)

// addCable connects a further interface of a box to the bridge.
func (b box) addCable(name, ip string) {
	port := b.name + "-" + name
	run(b.t, "ip", "link", "add", port, "type", "veth", "peer", "name", name, "netns", b.name)
	run(b.t, "ip", "link", "set", port, "master", "br0", "up")
	run(b.t, "ip", "-n", b.name, "addr", "add", ip+"/24", "dev", name)
	run(b.t, "ip", "-n", b.name, "link", "set", name, "up")
}

// awaitSharedOn waits until a box has the shared address on one interface, and on no other.
func (b box) awaitSharedOn(name string) {
	b.t.Helper()
	eventually(b.t, name+" has the shared address", func() error {
		out, err := exec.Command("ip", "-n", b.name, "-brief", "addr", "show", "to", sharedIP).Output()
		if err != nil || strings.Count(string(out), "\n") != 1 || !strings.HasPrefix(string(out), name+"@") {
			return fmt.Errorf("it is on %q: %v", out, err)
		}
		return nil
	})
}

func TestSharedAddress_followsTheNetwork(t *testing.T) {
	notInShort(t)
	for _, name := range []string{"keepalived", "setpriv"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%s is not installed", name)
		}
	}
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	makeBridge(t)
	a := newBox(t, "a", "10.77.0.11")
	a.boot()
	a.addCable("wlan0", "10.77.0.12")
	run(t, "ip", "link", "set", "v-a", "down")
	a.hold()
	a.awaitSharedOn("wlan0")

	t.Log("The cable returns, and Wi-Fi fails.")
	run(t, "ip", "link", "set", "v-a", "up")
	run(t, "ip", "link", "set", "a-wlan0", "down")
	a.awaitSharedOn("eth0")

	t.Log("The switch reboots.")
	run(t, "ip", "link", "set", "v-a", "down")
	eventually(t, "the address is given up", func() error {
		if out, _ := exec.Command("ip", "-n", "a", "addr", "show", "to", sharedIP).Output(); len(out) > 0 {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	run(t, "ip", "link", "set", "v-a", "up")
	a.awaitSharedOn("eth0")

	t.Log("The interface gets another name, and is then replaced.")
	run(t, "ip", "-n", "a", "link", "set", "eth0", "down")
	run(t, "ip", "-n", "a", "link", "set", "eth0", "name", "end0", "up")
	a.awaitSharedOn("end0")
	run(t, "ip", "-n", "a", "link", "delete", "end0")
	a.addCable("end0", "10.77.0.11")
	a.awaitSharedOn("end0")

	log := nodeproc.ReadLog(filepath.Join(a.dir, "holder.log"))
	if changes := strings.Count(log, "choosing again"); changes != 3 {
		t.Errorf("the holder has chosen again %d times, want 3:\n%s", changes, log)
	}
}
