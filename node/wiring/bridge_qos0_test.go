package wiring

import (
	"slices"
	"strings"
	"testing"
)

func TestBridge_withQoS0SendsNoCommandOfAnOutage(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		near := b.near[0]
		b.cut(true)
		reloadBridges(t, near, b.line(`out="lamp qos 0" out="mode qos 0" out=meter`))
		// The first try of a node that has just started would send all that was published since the start.
		await(t, "the failure of the first try", func() bool {
			return strings.Contains(b.state(near).Problem, "cannot be reached")
		})
		publishNumbers(t, near, "mode", true, 0, 3)
		publishNumbers(t, near, "meter", false, 0, 3)
		button := connectDevice(t, near, "switch")
		button.send(1, "stale")
		button.ack()
		button.send(0, "not written yet")
		b.cut(false)
		awaitNumbers(t, b.far, "meter", 3)
		await(t, "the value", func() bool { return len(numbersOf(t, b.far, "mode")) > 0 })
		publishNumbers(t, near, lampTopic, false, 0, 1)
		if got := awaitNumbers(t, b.far, lampTopic, 1); len(got) != 1 {
			t.Errorf("the lamp gets %q", got)
		}
		if got := numbersOf(t, b.far, "mode"); !slices.Equal(got, []string{"2"}) {
			t.Errorf("the mode goes through %q", got)
		}
	})
}
