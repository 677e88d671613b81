package wiring

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"edged/node/history/summary"
	"edged/record"
	"edged/transport/wire"
)

// importHours writes six readings an hour of a meter, for 30 hours.
func importHours(t *testing.T, n *testNode, partition int32, key string, from int64) {
	t.Helper()
	b := record.NewBuilder(record.None, 1<<20)
	for i := range int64(180) {
		b.Append(from+i*summary.Hour/6, []byte(key), fmt.Append(nil, i%100+1), nil)
	}
	noErrors(t, errorOf(n.ports.router.Write(within(t), record.TopicPartition{Topic: "mqtt", Partition: partition}, b.Build(), waitTimeout)))
}

func createLogTopic(t *testing.T, n *testNode) (daysAgo int64) {
	t.Helper()
	noErrors(t, errorOf(n.ports.router.Admin().CreateTopic(within(t), wire.CreateTopicRequest{Name: "mqtt", Partitions: 2})))
	return time.Now().Truncate(24 * time.Hour).Add(-5 * 24 * time.Hour).UnixMilli()
}

// awaitSummaries waits until the records of the summary topic count exactly so many readings.
func awaitSummaries(t *testing.T, n *testNode, want int64) {
	t.Helper()
	var got int64
	for try := 0; try < 10 && got < want; try++ {
		<-time.After(31 * time.Second) // virtual
		if _, err := n.view.Topic("__hourly.mqtt"); err != nil {
			continue
		}
		got = 0
		for p := range int32(summary.Shards) {
			resp, err := n.ports.router.Read(within(t), record.TopicPartition{Topic: "__hourly.mqtt", Partition: p}, 0, 1<<20, 0)
			noErrors(t, err)
			for b, err := range record.SplitBatches(resp.Batches) {
				noErrors(t, err)
				for _, all := range summary.Decode(b, func([]byte) bool { return true }).Summaries {
					for _, s := range all {
						got += s.Fields["value"].Stat(s.Hour).Count
					}
				}
			}
		}
	}
	if got != want {
		t.Fatalf("the summaries count %d readings, want %d", got, want)
	}
}

// chartOf describes the chart of 30 hours.
func chartOf(t *testing.T, n *testNode, from int64, query string, header ...string) string {
	t.Helper()
	status, _, body := ask(t, n, "GET", fmt.Sprintf("/topics/mqtt/series?from=%d&to=%d&%s", from, from+30*summary.Hour, query), "", header...)
	var c struct {
		Done             bool
		Fields, Increase map[string][][5]float64
		Incomplete       string
	}
	if err := json.Unmarshal([]byte(body[strings.LastIndex(strings.TrimSpace(body), "\n")+1:]), &c); err != nil || !c.Done {
		t.Fatalf("%d %s", status, body)
	}
	var points, count, use float64
	for name, all := range c.Fields {
		for _, p := range all {
			points, count = points+1, count+p[4]
		}
		for _, p := range c.Increase[name] {
			use += p[1]
		}
	}
	return fmt.Sprintf("%v points, %v readings, use %v, complete %t", points, count, use, c.Incomplete == "")
}

func TestSummaries_outliveTheirRecordsAndKeepTheRules(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		r := startRuled(t, smallBoard)
		r.user("bob", "allow read topic *", "deny read mqtt m/safe")
		n, from := r.testNode, createLogTopic(t, r.testNode)
		future := from + 9000*summary.Hour
		expect := func(from int64, query, want string) {
			t.Helper()
			expectText(t, query, chartOf(t, n, from, query, basicAuth("bob", "secret")...), want)
		}
		trim := func(before record.Offset) {
			await(t, "the deletion", func() bool {
				n.trimFirst("mqtt", before)
				o, err := n.ports.router.Offsets(within(t), "mqtt", 0, wire.AtStart)
				return err == nil && o.Offset == before
			})
		}
		const whole = " points, 180 readings, use 179, complete true"
		importHours(t, n, 0, "m/gas", future)
		importHours(t, n, 0, "m/gas", from)
		importHours(t, n, 1, "m/safe", from)
		expect(from, "key=m/gas", "180"+whole)
		awaitSummaries(t, n, 540)
		expect(from, "key=m/gas", "180"+whole)
		expect(from, "key=m/+&points=7", "7"+whole)
		trim(360)
		expect(from, "key=m/%23", "30"+whole)
		expect(future, "key=m/gas", "30"+whole)
		expect(from, "key=m/gas&step=day&tz=UTC", "2"+whole)

		if status, _, body := r.get("bob:secret", "/topics/__hourly.mqtt/records"); status != 403 {
			t.Errorf("* covers the summaries: %d %.200s", status, body)
		}
		r.must(r.rule("bob", "allow read topic __hourly.mqtt"))
		if _, _, body := r.get("bob:secret", "/topics/__hourly.mqtt/records?last=200"); !strings.Contains(body, "m/gas") || strings.Contains(body, "m/safe") {
			t.Errorf("the deny rule does not hold: %.500s", body)
		}

		later := from + 48*summary.Hour
		importHours(t, n, 0, "m/gas", later)
		trim(540)
		importHours(t, n, 0, "m/water", from)
		awaitSummaries(t, n, 720)
		expect(later, "key=m/gas", "0 points, 0 readings, use 0, complete false")

		r.must(n.ports.router.Admin().DeleteTopic(within(t), "mqtt"))
		const besideGap = " points, 180 readings, use 179, complete false" // the last trim may have hit that time too
		expect(from, "key=m/gas", "30"+besideGap)
		expect(from, "key=m/safe/%23", "0 points, 0 readings, use 0, complete false") // the deny rule holds
		r.user("eve", "allow read topic other")
		if status, _, body := r.get("eve:secret", "/topics/mqtt/series?key=m/gas"); status == 200 {
			t.Errorf("the charts of a deleted topic need no right: %.200s", body)
		}
		createLogTopic(t, n)
		importHours(t, n, 0, "m/gas", from) // the same readings again
		importHours(t, n, 0, "m/gas", later)
		for _, summarised := range []bool{false, true} {
			if summarised {
				awaitSummaries(t, n, 1080)
			}
			expect(from, "key=m/gas&points=1", "1"+besideGap)
			expect(future, "key=m/gas", "30"+whole)
			// The meter was reset since the earlier readings, so its first reading is use too.
			expect(later, "key=m/gas", "180 points, 180 readings, use 180, complete false")
		}
	})
}

func TestSummaries_countOnceWithTwoWritersAndANewLeader(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		from := createLogTopic(t, nodes[0])
		importHours(t, nodes[0], 0, "a", from)
		ctx, cancel := context.WithCancel(t.Context())
		var deposed sync.WaitGroup
		for _, n := range nodes {
			w := summary.Writer{Cluster: n.ports.router, Sources: []string{"mqtt"}, Wall: time.Now,
				Leads: func(string) bool { return true }, DiskBytes: func() int64 { return 0 }}
			deposed.Go(func() { w.Run(ctx) })
		}
		awaitSummaries(t, nodes[0], 180)
		cancel()
		deposed.Wait()
		importHours(t, nodes[0], 1, "b", from)
		leader := -1
		await(t, "a leader", func() bool {
			leader = slices.IndexFunc(nodes, func(n *testNode) bool { return n.leadsFirst("mqtt") })
			return leader >= 0
		})
		nodes[leader].stop()
		awaitSummaries(t, nodes[(leader+1)%3], 360)
		expectText(t, "chart", chartOf(t, nodes[(leader+1)%3], from, "key=%23&points=1"), "2 points, 360 readings, use 358, complete true")
	})
}

func TestSummaries_anHourIsWrittenWholeAfterItsEnd(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		<-time.After(time.Until(time.Now().Truncate(time.Hour).Add(time.Hour)))
		n := startCluster(t, 1)[0]
		createLogTopic(t, n)
		for range 14 {
			post(t, n, "/topics/mqtt?key=k", "1")
			if _, err := n.view.Topic("__hourly.mqtt"); err == nil {
				t.Fatal("the hour is written early")
			}
			<-time.After(5 * time.Minute)
		}
		awaitSummaries(t, n, 12)
		expectText(t, "chart", chartOf(t, n, time.Now().UnixMilli()-20*summary.Hour, "key=k&points=1"), "1 points, 14 readings, use 0, complete true")
	})
}

func TestSummaries_theLastHourOfADeletedTopicIsWritten(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		importHours(t, n, 0, "old", createLogTopic(t, n))
		awaitSummaries(t, n, 180)
		post(t, n, "/topics/mqtt?key=k", "1")
		<-time.After(90 * time.Second)
		noErrors(t, n.ports.router.Admin().DeleteTopic(within(t), "mqtt"))
		awaitSummaries(t, n, 181)
	})
}

func TestSummaries_aChartCountsARecordThatWasPutBackOnce(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		from, b := createLogTopic(t, n), record.NewBuilder(record.None, 1<<10)
		importHours(t, n, 0, "m/gas", from)
		awaitSummaries(t, n, 180)
		b.Append(from, []byte("m/gas"), []byte("1"), []record.Header{{Key: summary.CountedHeader}})
		log := record.TopicPartition{Topic: "mqtt"}
		noErrors(t, errorOf(n.ports.router.Write(within(t), log, b.Build(), waitTimeout)))
		expectText(t, "chart", chartOf(t, n, from, "key=m/gas"), "180 points, 180 readings, use 179, complete true")
	})
}

func TestSummaries_standInForRecordsThatAreMissingWithinTheLog(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		from := createLogTopic(t, n)
		importHours(t, n, 0, "m/gas", from)
		awaitSummaries(t, n, 180)
		compact := map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1000"}
		noErrors(t, n.ports.router.Admin().AlterTopic(within(t), wire.AlterTopicRequest{Name: "mqtt", Set: compact}))
		post(t, n, "/topics/mqtt?key=m/gas", "1") // compaction spares the last batch
		<-time.After(10 * time.Minute)
		expectText(t, "chart", chartOf(t, n, from, "key=m/gas"), "30 points, 180 readings, use 179, complete true")
	})
}

func TestSummaries_anIdleDoorACrowdedKeyAndAGlitchAreDrawn(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const hour = summary.Hour
		n := startCluster(t, 1)[0]
		from, b := createLogTopic(t, n), record.NewBuilder(record.None, 1<<20)
		put := func(at int64, key, value string) { b.Append(at, []byte(key), []byte(value), nil) }
		put(from-1000*hour, "door", "open")
		put(from-2000*hour, "door", "closed")
		put(from-hour, "air", "21")
		put(1000, "unset", "7")
		put(from-100*hour, "energy", "900")
		for i, v := range []string{"0", "0", "905", "906", "907"} {
			put(from+int64(i-1)*hour, "energy", v)
		}
		for i := range 410 {
			put(from, "rtl", fmt.Sprintf(`{"model":"M","id":%d,"p":1}`, min(i, 400)))
		}
		noErrors(t, errorOf(n.ports.router.Write(within(t), record.TopicPartition{Topic: "mqtt"}, b.Build(), waitTimeout)))
		for range 2 { // from the log, and from summaries
			_, _, body := ask(t, n, "GET", fmt.Sprintf("/topics/mqtt/series?key=door&from=%d", from), "")
			if !strings.Contains(body, fmt.Sprintf("[[%d,1,1,1,0]]", from)) || !strings.Contains(body, `"state"`) {
				t.Errorf("door: %s", body)
			}
			if _, _, body = ask(t, n, "GET", "/topics/mqtt/series?key=unset&from=1970-01-01&tz=UTC", ""); !strings.Contains(body, "[[0,7,7,7,1]]") {
				t.Errorf("unset clock: %s", body)
			}
			expectText(t, "air", chartOf(t, n, from, "key=air"), "0 points, 0 readings, use 0, complete true")
			expectText(t, "rtl", chartOf(t, n, from, "key=rtl"), "64 points, 73 readings, use 0, complete true")
			expectText(t, "energy", chartOf(t, n, from, "key=energy&step=day&tz=UTC"), "1 points, 4 readings, use 7, complete true")
			awaitSummaries(t, n, 10)
		}
	})
}
