package wiring

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/node/mqtt/queue"
	"edged/node/mqtt/queuekeeper"
	"edged/record"
	"edged/transport/mqtt"
)

// These tests delete the records of the log topic as a Kafka client does, while MQTT's readers have positions in that log.

// storedSession connects a client with a stored session, and subscribes with QoS 1.
func storedSession(t *testing.T, n *testNode, id, filter string) *sensor {
	t.Helper()
	s := resumeSession(t, n, id)
	header := []byte{0x82, byte(5 + len(filter)), 0, 1, 0, byte(len(filter))}
	noErrors(t, errorOf(s.nc.Write(append(header, filter+"\x01"...))))
	noErrors(t, errorOf(s.answer(mqtt.SUBACK)))
	return s
}

func resumeSession(t *testing.T, n *testNode, id string) *sensor {
	t.Helper()
	s := &sensor{id: id}
	await(t, id+" connects", func() bool { return s.connect(n.mqttAddr()) == nil })
	t.Cleanup(func() { _ = s.nc.Close() })
	return s
}

// leave disconnects, and waits until the session is stored.
func (s *sensor) leave(t *testing.T) {
	t.Helper()
	noErrors(t, errorOf(s.nc.Write([]byte{0xe0, 0})), s.nc.Close())
	time.Sleep(time.Second)
}

// take reads a message with QoS 1, which must have this text. It sends no acknowledgement.
func (s *sensor) take(t *testing.T, text string) {
	t.Helper()
	body, err := s.answer(mqtt.PUBLISH)
	noErrors(t, err)
	const lengthBytes, idBytes = 2, 2
	expectText(t, s.id, string(body[lengthBytes+body[1]+idBytes:]), text)
}

// deleteMessages deletes the records of the log topic before an offset, or all for -1.
func deleteMessages(t *testing.T, nodes []*testNode, before record.Offset) {
	t.Helper()
	await(t, "the records are deleted", func() bool {
		return slices.ContainsFunc(nodes, func(n *testNode) bool {
			return errorOf(n.serve.Kafka().DeleteRecords(within(t), "mqtt", 0, before)) == nil
		})
	})
}

// expectLosses compares the losses that the nodes show, in sorted order.
func expectLosses(t *testing.T, nodes []*testNode, want ...string) {
	t.Helper()
	time.Sleep(time.Second)
	var got []string
	for _, n := range nodes {
		for _, entry := range n.progress.Losses().Shown() {
			got = append(got, entry.String())
		}
	}
	slices.Sort(got)
	expectText(t, "losses", strings.Join(got, "\n"), strings.Join(want, "\n"))
}

func awaitQueues(t *testing.T, nodes []*testNode) {
	t.Helper()
	for _, n := range nodes {
		await(t, "the queues", func() bool { return n.view.Picture().Enabled(record.MQTTQueues) })
	}
}

const lostUpTo = "MQTT client %q lost up to %s of topic mqtt: they were deleted before they could be queued"

// With three nodes, each node leads the log topic in turn. So the state log has its leader on the same node and on another.
func TestDeleteRecords_messagesThatNobodyWaitsForAreNoLoss(t *testing.T) {
	onOneAndThreeNodes(t, func(t *testing.T, size int) {
		virtual(t, func(t *testing.T) {
			nodes := startCluster(t, size)
			awaitQueues(t, nodes)
			storedSession(t, nodes[0], "panel", "orders/panel").leave(t)
			for _, n := range nodes {
				await(t, "a new leader", func() bool {
					return n.serve.Kafka().TransferLeader(within(t), "mqtt", 0, n.view.Self()) == nil
				})
				writePlain(t, n, "mqtt", "meter/a=1")
				writePlain(t, n, "mqtt", "meter/b=2")
				deleteMessages(t, nodes, -1)
			}
			writePlain(t, nodes[0], "mqtt", "orders/panel=order")
			resumeSession(t, nodes[size-1], "panel").take(t, "order")
			expectLosses(t, nodes)
		})
	})
}

func TestDeleteRecords_theCheckOutlastsARestart(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		dir := t.TempDir()
		n := startNodeIn(t, dir, 0)
		awaitReady(t, n)
		awaitQueues(t, []*testNode{n})
		storedSession(t, n, "panel", "orders/panel").leave(t)
		writePlain(t, n, "mqtt", "meter/a=1")
		deleteMessages(t, []*testNode{n}, -1)
		n.stop()

		n = startNodeIn(t, dir, 0)
		awaitReady(t, n)
		writePlain(t, n, "mqtt", "orders/panel=order")
		resumeSession(t, n, "panel").take(t, "order")
		expectLosses(t, []*testNode{n})
	})
}

func TestDeleteRecords_aSessionReportsWhatItHasWaitedFor(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		awaitQueues(t, nodes)
		storedSession(t, nodes[0], "plc", "meter/a").leave(t)
		for _, pair := range []string{"meter/b=unwanted", "meter/a=deleted", "meter/b=unchecked", "meter/a=kept"} {
			writePlain(t, nodes[0], "mqtt", pair)
		}
		deleteMessages(t, nodes, 2)
		deleteMessages(t, nodes, 3) // The check of a later deletion must not hide the loss.
		resumeSession(t, nodes[0], "plc").take(t, "kept")
		expectLosses(t, nodes, fmt.Sprintf(lostUpTo, "plc", "2 messages"))
	})
}

func TestDeleteRecords_aShortRequestSpendsNoTimeOnTheCheck(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		n := nodes[0]
		awaitQueues(t, nodes)
		storedSession(t, n, "panel", "orders/panel").leave(t)
		writePlain(t, n, "mqtt", "meter/a=1")
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		noErrors(t, errorOf(n.serve.Kafka().DeleteRecords(ctx, "mqtt", 0, -1)))
		writePlain(t, n, "mqtt", "orders/panel=order")
		resumeSession(t, n, "panel").take(t, "order")
		expectLosses(t, nodes, fmt.Sprintf(lostUpTo, "panel", "1 message"))
	})
}

// brokerWithSurvey starts a keeper with a survey of the test's.
type brokerWithSurvey struct {
	queuekeeper.Broker
	survey queue.Surveyor
}

func (b brokerWithSurvey) StartQueues(queue.Surveyor) queue.Keeper {
	return b.Broker.StartQueues(b.survey)
}

// stallKeepers gives each node a keeper that hangs in its first survey until the test ends. Only the survey is a fake, so
// callers wait in the keeper's own code. The result becomes true when a keeper hangs.
func stallKeepers(t *testing.T, nodes []*testNode) *atomic.Bool {
	var hangs atomic.Bool
	survey := func(context.Context, queue.Request) (queue.Survey, error) {
		hangs.Store(true)
		<-t.Context().Done()
		return queue.Survey{}, t.Context().Err()
	}
	for _, n := range nodes {
		n.openQueues(brokerWithSurvey{n.mqtt.server(), survey})
	}
	return &hangs
}

// With three nodes, each node leads the log topic in turn. So the keeper hangs on the same node and on another.
func TestDeleteRecords_aKeeperThatDoesNotAnswerCostsAtMostTwoSeconds(t *testing.T) {
	const documentedDelay = 2 * time.Second
	const deletionItself = 100 * time.Millisecond
	onOneAndThreeNodes(t, func(t *testing.T, size int) {
		virtual(t, func(t *testing.T) {
			nodes := startCluster(t, size)
			awaitQueues(t, nodes)
			storedSession(t, nodes[0], "panel", "orders/panel").leave(t)
			keeperHangs := stallKeepers(t, nodes)
			var end record.Offset
			for _, n := range nodes {
				await(t, "a new leader", func() bool {
					return n.serve.Kafka().TransferLeader(within(t), "mqtt", 0, n.view.Self()) == nil
				})
				writePlain(t, n, "mqtt", "meter/a=1")
				writePlain(t, n, "mqtt", "meter/b=2")
				end += 2

				began := time.Now()
				start, err := n.serve.Kafka().DeleteRecords(within(t), "mqtt", 0, -1)
				if took := time.Since(began); took > documentedDelay+deletionItself {
					t.Errorf("the deletion took %v", took)
				}
				noErrors(t, err)
				if start != end {
					t.Errorf("the log starts at %d, want %d", start, end)
				}
			}
			if !keeperHangs.Load() {
				t.Error("no deletion has asked the keeper")
			}
			writePlain(t, nodes[0], "mqtt", "orders/panel=order")
			resumeSession(t, nodes[0], "panel").take(t, "order")
			expectLosses(t, nodes, fmt.Sprintf(lostUpTo, "panel", fmt.Sprint(end, " messages")))
		})
	})
}

func TestDeleteRecords_aStalledClientNeitherHoldsItUpNorLosesSilently(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		awaitQueues(t, nodes)
		plc := storedSession(t, nodes[0], "plc", "meter/a")
		writePlain(t, nodes[0], "mqtt", "meter/a=1")
		plc.take(t, "1")
		began := time.Now()
		deleteMessages(t, nodes, -1)
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the deletion took %v", took)
		}
		expectLosses(t, nodes)

		plc.leave(t)
		writePlain(t, nodes[0], "mqtt", "meter/a=2")
		resumeSession(t, nodes[0], "plc").take(t, "2")
		expectLosses(t, nodes, fmt.Sprintf(lostUpTo, "plc", "1 message"))
	})
}

func TestDeleteRecords_aBridgeWithoutALinkLosesNothingThatItsRulesSkip(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		n := b.near[0]
		awaitQueues(t, b.near)
		writePlain(t, n, "mqtt", "plant/a=1")
		await(t, "the bridge has sent", func() bool { return slices.Contains(numbersOf(t, b.far, "plant/a"), "1") })
		time.Sleep(time.Second)
		b.cut(true)
		await(t, "the link is down", func() bool { return !b.state(n).Connected })
		writePlain(t, n, "mqtt", "camera/a=picture")
		deleteMessages(t, b.near, -1)
		writePlain(t, n, "mqtt", "plant/a=2")
		b.cut(false)
		await(t, "the bridge has sent", func() bool { return slices.Contains(numbersOf(t, b.far, "plant/a"), "2") })
		expectLosses(t, b.near)
	})
}
