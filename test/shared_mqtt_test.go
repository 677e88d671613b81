// The shared address of these tests is in a file for 64 bits.

//go:build linux && (amd64 || arm64)

package test

import (
	"fmt"
	"testing"
)

// Only a serves MQTT at the shared address, by the name of its interface. Among equal ranks, c would keep the address.
func TestSharedAddress_prefersANodeThatServesMQTT(t *testing.T) {
	if !needSharing(t) {
		return
	}
	var boxes []box
	for i, name := range []string{"a", "b", "c"} {
		b := newBox(t, name, fmt.Sprint("10.77.0.", 11+i))
		b.args = []string{"--node-name", name, "--bootstrap-expect", "3", "--join", "10.77.0.11:7946"}
		b.args = append(b.args, "--mqtt-addr", b.ip+":1883")
		if name == "a" {
			b.args = append(b.args, "--mqtt-listener", "eth0:1884")
		}
		b.boot()
		boxes = append(boxes, b)
	}
	a, c := boxes[0], boxes[2]
	eventually(t, "the cluster is well", func() error { return c.well(3) })
	c.hold()
	c.awaitSharedOn("eth0")

	a.hold()
	a.awaitSharedOn("eth0")
	eventually(t, "doctor names the new holder", c.prints("doctor", "a holds "+sharedIP))

	t.Log("The last ready node that takes part holds the address without MQTT.")
	a.stop()
	c.awaitSharedOn("eth0")
}
