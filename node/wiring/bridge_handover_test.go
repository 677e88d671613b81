package wiring

import (
	"slices"
	"testing"

	"edged/transport/wire"
)

func TestBridge_repeatsNothingWhenItsHolderStopsOrIsRemoved(t *testing.T) {
	for _, end := range []string{"stops", "is removed"} {
		t.Run(end, func(t *testing.T) {
			slowTest(t)
			b := startBridged(t, 3, 3)
			awaitSettled(t, b.near)
			holder := nodeByID(b.near, b.state(b.near[0]).Holder)
			other := b.near[(slices.Index(b.near, holder)+1)%3]
			publishNumbers(t, other, "plant/temp", false, 0, 20)
			awaitNumbers(t, b.far, "plant/temp", 20)
			await(t, "all acknowledgements", func() bool { s, _ := holder.bridges.Stats("cloud"); return s.Sent >= 20 })
			if end == "stops" {
				holder.stop()
			} else {
				if res, err := remove(t, other, wire.RemoveNodeRequest{Node: holder.view.Self(), Force: true}); err != nil || !res.Removed {
					t.Fatalf("%+v, %v", res, err)
				}
				_ = holder.ended(t) // it ends with an error that says that it was removed
			}
			await(t, "another holder", func() bool { s := b.state(other); return s.Connected && s.Holder != holder.view.Self() })
			publishNumbers(t, other, "plant/temp", false, 20, 21)
			if got := awaitNumbers(t, b.far, "plant/temp", 21); len(got) != 21 {
				t.Errorf("the bridge has sent %v", got)
			}
		})
	}
}
