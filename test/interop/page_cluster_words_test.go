//go:build linux

package interop

import (
	"syscall"
	"testing"
)

func TestPage_hasNoWordsOfGoWhileNodesAreFrozen(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	c := startThreeWithAMessage(t)
	b.open("http://" + c.nodes[0].addr.HTTP + "/#view=topics")
	b.shows("#topics", "mqtt")
	for _, n := range c.nodes[1:] {
		if err := syscall.Kill(n.proc.PID(), syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
	}
	b.shows("#sentence", "n2 and n3 are away")
	b.do(`location.hash = "topic=mqtt&key=hall/door"`)
	b.shows("#key", "cannot be read", "no answer came in time")
	b.equals(`/context|deadline/.test(document.querySelector("main").innerText)`, "false")
}
