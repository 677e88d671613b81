package wiring

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/node/devices"
	"edged/node/history/summary"
	"edged/node/history/truetime"
	"edged/record"
	"edged/transport/kafka"
	"edged/transport/wire"
)

// clocklessBoard is a machine without a battery. The time of the test is the true time.
type clocklessBoard struct {
	behind atomic.Int64 // by how much the clock is wrong, as a time.Duration
	synced atomic.Bool
	booted time.Time
}

// bootBehind boots a machine whose clock is behind by a duration, and is not synchronised.
func bootBehind(d time.Duration) *clocklessBoard {
	b := &clocklessBoard{booted: time.Now()}
	b.behind.Store(int64(d))
	return b
}

func bootIn1970() *clocklessBoard { return bootBehind(time.Since(time.Unix(10, 0))) }

// set gives the board the true time, and waits until the cluster has dealt with that.
func (b *clocklessBoard) set() {
	b.behind.Store(0)
	b.synced.Store(true)
	time.Sleep(20 * time.Second)
}

func (b *clocklessBoard) options(_ *Config, o *Options) {
	o.Wall = func() time.Time { return time.Now().Add(-time.Duration(b.behind.Load())) }
	o.ClockSynced = func() (bool, string) { return b.synced.Load(), "for a test" }
	o.boot = machineBoot{id: b.booted.String(), uptime: func() time.Duration { return time.Since(b.booted) }}
}

func (b *clocklessBoard) start(t *testing.T, dir string) *testNode {
	t.Helper()
	n := startNodeWith(t, dir, b.options, 1)
	awaitSettled(t, []*testNode{n})
	return n
}

// reportTime publishes the true time as a reading, and then waits for a minute, count times.
func reportTime(t *testing.T, n *testNode, key string, qos byte, count int) {
	t.Helper()
	s := &sensor{id: key, qos: qos}
	await(t, "a connection", func() bool { return s.connect(n.mqtt.listeners[0].ln.Addr().String()) == nil })
	for i := range count {
		noErrors(t, s.publish(key, fmt.Sprint(time.Now().UnixMilli()), uint16(i+1), false))
		time.Sleep(time.Minute)
	}
	noErrors(t, s.nc.Close())
}

// timesIn describes the answer to a read of records whose values are their true times.
func timesIn(t *testing.T, n *testNode, path string) string {
	t.Helper()
	status, _, body := ask(t, n, "GET", path, "")
	var answer struct {
		Records []struct {
			Timestamp int64
			Value     string
		}
		Uncertain string
	}
	if err := json.Unmarshal([]byte(body), &answer); err != nil || status != 200 {
		t.Fatalf("%s: %d %s", path, status, body)
	}
	right := 0
	for _, r := range answer.Records {
		if ms, err := strconv.ParseInt(r.Value, 10, 64); err == nil && isNear(r.Timestamp, ms) {
			right++
		}
	}
	return fmt.Sprintf("%d of %d right, uncertain %t", right, len(answer.Records), answer.Uncertain != "")
}

func isNear(a, b int64) bool { return max(a-b, b-a) < 2000 }

func expectTimes(t *testing.T, n *testNode, path, want string) {
	t.Helper()
	expectText(t, path, timesIn(t, n, path), want)
}

func expectLastSeen(t *testing.T, n *testNode, id string, want time.Time) {
	t.Helper()
	_, _, body := ask(t, n, "GET", "/devices", "")
	var l devices.Listing
	noErrors(t, json.Unmarshal([]byte(body), &l))
	for _, d := range l.Devices {
		if d.ID == id && !d.Dead && isNear(d.LastSeen, want.UnixMilli()) {
			return
		}
	}
	t.Errorf("%s was last seen at %d, but the devices are %s", id, want.UnixMilli(), body)
}

// The wrong timestamps of the second boot overlap the right timestamps of the first boot.
func TestTrueTime_afterAPowerCut(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		dir := t.TempDir()
		began := time.Now()
		b := bootBehind(0)
		b.set()
		n := b.start(t, dir)
		reportTime(t, n, "meter", 1, 8)
		n.stop()
		time.Sleep(3 * time.Hour)

		b = bootBehind(time.Since(began))
		n = b.start(t, dir)
		reportTime(t, n, "meter", 1, 2)
		n.stop()
		n = b.start(t, dir) // Only edged restarts.
		reportTime(t, n, "meter", 2, 2)
		lastSeen := time.Now().Add(-time.Minute)
		expectTimes(t, n, "/topics/mqtt/records?from=earliest", "8 of 12 right, uncertain true")

		b.set()
		expectTimes(t, n, "/topics/mqtt/records?from=earliest", "12 of 12 right, uncertain false")
		expectTimes(t, n, "/topics/mqtt/records?from=-1h", "4 of 4 right, uncertain false")
		expectTimes(t, n, "/topics/mqtt/records?from=-4h&to=-1h&key=meter", "8 of 8 right, uncertain false")
		expectLastSeen(t, n, "meter", lastSeen)
		last, err := n.ports.lastValues.Keys(within(t), wire.KeysRequest{Topic: "mqtt"}, nil)
		if err != nil || len(last.Keys) != 1 || !isNear(last.Keys[0].Timestamp, lastSeen.UnixMilli()) {
			t.Errorf("the last values are %+v, %v", last, err)
		}
		found, err := n.serve.Kafka().Offset(within(t), kafka.OffsetRequest{
			Topic: "mqtt", Epoch: record.NoEpoch, At: lastSeen.Add(-time.Second).UnixMilli(),
		})
		if err != nil || found.Offset != 11 {
			t.Errorf("ListOffsets finds %+v, %v", found, err)
		}
		fetched, err := n.ports.router.FetchWith(within(t), wire.FetchRequest{Topic: "mqtt", Offset: 11, MaxBytes: 1})
		noErrors(t, err)
		if stored := record.Batch(fetched.Batches).MaxTimestamp(); stored > began.Add(time.Hour).UnixMilli() {
			t.Errorf("the stored timestamp has changed to %d", stored)
		}
		reportTime(t, n, "meter", 1, 5)
		if got := deviceEvents(n); got != 0 {
			t.Errorf("the step has caused %d alarms", got)
		}
	})
}

func TestTrueTime_isSummarisedAndRetained(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := bootIn1970()
		n := b.start(t, t.TempDir())
		noErrors(t, errorOf(n.ports.router.Admin().CreateTopic(within(t), wire.CreateTopicRequest{
			Name: "mqtt", Partitions: 1, Configs: map[string]string{"retention.ms": fmt.Sprint(5 * summary.Hour)},
		})))
		from := time.Now().Truncate(time.Hour).UnixMilli()
		reportTime(t, n, "meter", 1, 75) // By the wrong clock, the first hour is due meanwhile.
		expectText(t, "the chart", chartOf(t, n, from, "key=meter"), "0 points, 0 readings, use 0, complete false")
		b.set()
		time.Sleep(75 * time.Minute)
		expectTimes(t, n, "/topics/mqtt/records?from=earliest&count=100", "75 of 75 right, uncertain false")
		awaitSummaries(t, n, 75)
		noErrors(t, errorOf(n.serve.Kafka().DeleteRecords(within(t), "mqtt", 0, 75)))
		got := chartOf(t, n, from, "key=meter")
		if !strings.Contains(got, " 75 readings") || !strings.HasSuffix(got, "complete true") {
			t.Errorf("the summaries give %s", got)
		}
	})
}

func TestTrueTime_staysUncertainIfThePowerFailsFirst(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		dir := t.TempDir()
		n := bootIn1970().start(t, dir)
		reportTime(t, n, "meter", 1, 2)
		n.stop()
		b := bootIn1970()
		n = b.start(t, dir)
		reportTime(t, n, "meter", 1, 3)
		b.set()
		expectTimes(t, n, "/topics/mqtt/records?from=-1h", "3 of 3 right, uncertain true")
		expectTimes(t, n, "/topics/mqtt/records?from=-2m", "1 of 1 right, uncertain false")
		expectTimes(t, n, "/topics/mqtt/records?from=earliest", "3 of 5 right, uncertain true")
	})
}

func TestTrueTime_leavesASiteWithoutTimeServerAlone(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := bootBehind(0).start(t, t.TempDir())
		reportTime(t, n, "meter", 1, 2)
		expectTimes(t, n, "/topics/mqtt/records?from=-1h", "2 of 2 right, uncertain false")
		if n.view.Picture().Topic(truetime.Topic) != nil {
			t.Error("the topic of corrections exists")
		}
	})
}

// Each node has another wrong time, and their records alternate with those of a client.
func TestTrueTime_ofThreeNodes(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		boards := []*clocklessBoard{bootIn1970(), bootBehind(48 * time.Hour), bootBehind(-48 * time.Hour)}
		started := 0
		nodes := startClusterWith(t, len(boards), func(c *Config, o *Options) {
			boards[started].options(c, o)
			started++
		})
		for name, kind := range map[string]string{"own": "CreateTime", "appended": "LogAppendTime"} {
			noErrors(t, errorOf(nodes[0].ports.router.Admin().CreateTopic(within(t), wire.CreateTopicRequest{
				Name: name, Partitions: 1, Configs: map[string]string{"message.timestamp.type": kind},
			})))
		}
		awaitSettled(t, nodes)
		var lastSeen time.Time
		for i, n := range append(nodes, nodes...) {
			for _, topic := range []string{"own", "appended"} {
				now := time.Now().UnixMilli()
				if status, _, body := ask(t, n, "POST", "/topics/"+topic, fmt.Sprint(now)); status != 200 {
					t.Fatalf("%d %s", status, body)
				}
				// The client's timestamp is meant, although it equals that of the node.
				meant := n.opts.Wall().UnixMilli()
				if topic == "appended" {
					meant = now
				}
				batch := record.NewBuilder(record.None, 1<<10)
				batch.Append(meant, nil, fmt.Append(nil, meant), nil)
				tp := record.TopicPartition{Topic: topic}
				noErrors(t, errorOf(n.ports.router.Write(within(t), tp, batch.Build(), waitTimeout)))
			}
			lastSeen = time.Now()
			reportTime(t, n, fmt.Sprint("meter", i%len(nodes)), 1, 1)
		}
		for _, b := range boards {
			b.set()
		}
		for _, n := range nodes {
			expectTimes(t, n, "/topics/own/records?from=earliest", "12 of 12 right, uncertain false")
			expectTimes(t, n, "/topics/appended/records?from=-1h", "12 of 12 right, uncertain false")
			expectTimes(t, n, "/topics/mqtt/records?from=-1h", "6 of 6 right, uncertain false")
			expectTimes(t, n, "/topics/mqtt/records?from=-150s", "1 of 1 right, uncertain false")
			expectLastSeen(t, n, "meter2", lastSeen)
		}
		if _, _, body := ask(t, nodes[0], "POST", "/topics/__clock", "{}"); !strings.Contains(body, "cannot write") {
			t.Errorf("a client has written a correction: %s", body)
		}
	})
}
