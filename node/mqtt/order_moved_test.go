package mqtt_test

import (
	"fmt"
	"testing"
	"time"
)

// movingTopic changes its partition when the log topic gets a second one.
const movingTopic = "/state/a"

// retainTwice leaves movingTopic with the value "old", which still waits for the state log. The first value after a quiet
// time is stored at once.
func (w *liveWorld) retainTwice(node int, qos string) {
	w.change(func() { w.latency, w.sync = time.Millisecond, 100*time.Millisecond })
	pub := w.connect(node, "pub")
	for _, value := range []string{"first", "old"} {
		time.Sleep(500 * time.Millisecond)
		pub.says(w.t, "", "publish", movingTopic, value, "retain=1", qos)
	}
	if qos == "qos=1" {
		w.expect(pub, "puback id=1", "puback id=1")
	}
	time.Sleep(20 * time.Millisecond)
}

// renewLog deletes the log topic, and makes it again.
func (w *fakeWorld) renewLog() {
	w.changeTopics(func() { delete(w.topics, logTopic) })
	_ = w.createTopic(logTopic, 1) // A server may have been faster.
}

// afterEachMove gives movingTopic a waiting value, moves the topic to another log, and runs a test after a pause.
func afterEachMove(t *testing.T, pause time.Duration, test func(*liveWorld)) {
	moves := map[string]func(*fakeWorld){"grown": (*fakeWorld).growLog, "renewed": (*fakeWorld).renewLog}
	for name, move := range moves {
		for node := range 2 {
			for _, qos := range []string{"qos=0", "qos=1"} {
				title := fmt.Sprintf("old value with %s at node %d, log %s %v ago", qos, node, name, pause)
				t.Run(title, func(t *testing.T) {
					inLiveWorld(t, 3, func(w *liveWorld) {
						w.retainTwice(node, qos)
						move(w.fakeWorld)
						time.Sleep(pause)
						test(w)
					})
				})
			}
		}
	}
}

func TestOrder_aClientsValueWinsInAnotherLog(t *testing.T) {
	for _, pause := range []time.Duration{50 * time.Millisecond, 2 * time.Second} {
		for _, qos := range []string{"qos=0", "qos=1", "qos=2"} {
			afterEachMove(t, pause, func(w *liveWorld) {
				w.connect(1, "next").says(w.t, "", "publish", movingTopic, "new", "retain=1", qos)
				time.Sleep(time.Minute)
				w.expectAllRetained("after a value with "+qos, map[string]string{movingTopic: "new"})
			})
		}
	}
}

func TestOrder_aClearHoldsInAnotherLog(t *testing.T) {
	afterEachMove(t, 50*time.Millisecond, func(w *liveWorld) {
		w.connect(1, "next").says(w.t, "", "publish", movingTopic, "", "retain=1", "qos=1")
		time.Sleep(time.Minute)
		w.expectAllRetained("after the clear", nil)
	})
}

func TestOrder_aProducersValueWinsInAnotherLog(t *testing.T) {
	afterEachMove(t, 300*time.Millisecond, func(w *liveWorld) {
		want := map[string]string{movingTopic: "new"}
		must(w.t, w.produceRetained(want))
		time.Sleep(time.Minute)
		w.expectAllRetained("after the record", want)
	})
}
