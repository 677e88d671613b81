package mqtt_test

import (
	"testing"
	"time"
)

// The client sends both messages again. Had the second been written, it would be in the log before the first.
func TestAppender_writesNothingBehindAFailedMessageOfTheClient(t *testing.T) {
	onSlowLog(t, func(w *liveWorld) {
		pub, other := w.connect(0, "plc"), w.connect(0, "other")
		w.change(func() { w.nodes[0].log.full = true })
		pub.says(t, "plc", "publish", "t", "first", "qos=1", "id=1")
		time.Sleep(syncTime / 2)
		pub.says(t, "plc", "publish", "t", "second", "qos=1", "id=2")
		other.says(t, "other", "publish", "t", "unrelated", "qos=1", "id=1")
		time.Sleep(syncTime) // the first has failed, and the next batch is under way
		w.change(func() { w.nodes[0].log.full = false })
		w.expect(other, "puback id=1")
		w.expectLogged("unrelated")
	})
}
