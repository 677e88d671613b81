package bridge

import (
	"testing"
	"time"

	"edged/transport/mqtt"
)

func TestOutbox_everyFailureCodeKeepsTheMessage(t *testing.T) {
	for _, code := range []mqtt.Code{mqtt.Unspecified, mqtt.Refused, mqtt.NotAuthorized, mqtt.BadTopic, mqtt.Quota, 0xff} {
		w := newWorld(t, 1, nil)
		w.byCode, w.code, w.denies = true, code, true
		w.boot()
		w.publish("plant/a", "1", "2")
		w.run(time.Minute)
		if w.m.stats.Sent != 0 || w.stored.Offset > 0 {
			t.Errorf("code %#x: %d count as sent, and the checkpoint is at %d", byte(code), w.m.stats.Sent, w.stored.Offset)
		}
		w.denies = false
		w.run(5 * time.Minute)
		w.want("arrived", w.payloads(), "1", "2")
	}
}
