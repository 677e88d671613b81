package wiring

import (
	"bytes"
	"context"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"edged/client"
	"edged/node/devices"
	"edged/record"
	"edged/test/kit/testrun"
)

const (
	// Computing takes no virtual time, so a slow network stands in for a long log. With backlogLatency, the backlog
	// takes under two minutes to read, and over ten minutes with a pause after each round.
	backlogLatency     = 100 * time.Millisecond
	backlogRecords     = 150
	backlogRecordBytes = 140 << 10
)

var howFar = regexp.MustCompile(`its list of devices is behind: the node has read [1-9][0-9]% of`)

// storeBacklog stores an old and a new value of a freezer, with many bytes between the two.
func storeBacklog(t *testing.T, nodes []*testNode) {
	t.Helper()
	freezer := &reporter{sensor: sensor{id: "freezer"}}
	freezer.moveTo(t, nodes[0])
	freezer.report(t)
	c := kafkaClient(t, nodes, kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer c.Close()
	filler := bytes.Repeat([]byte("x"), backlogRecordBytes)
	for range backlogRecords {
		noErrors(t, c.ProduceSync(within(t), &kgo.Record{Topic: "mqtt", Value: filler}).FirstErr())
	}
	freezer.report(t)
}

func expectFreezer(t *testing.T, n *testNode, text string, isOld bool) {
	t.Helper()
	l, err := devices.List.Call(within(t), nativeAs(t, n, "", ""), devices.Request{})
	if err != nil || len(l.Devices) != 1 || l.Complete == isOld {
		t.Fatalf("the list is %+v, %v", l, err)
	}
	if d := l.Devices[0]; d.Old != isOld || d.Values[0].Old != isOld || d.Values[0].Text != text {
		t.Errorf("got %+v, want the value %s, and old: %v", d, text, isOld)
	}
}

func expectNotBehind(t *testing.T, w *devices.Watcher) {
	t.Helper()
	if found := w.Findings(); len(found) > 0 {
		t.Fatalf("the findings are %+v", found)
	}
}

func TestDevices_aJoinedNodeCatchesUpWithoutPausesAndSaysHowFarItIs(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it takes seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		storeBacklog(t, nodes)
		time.Sleep(10 * time.Second)
		virtualNetwork.SetLatency(backlogLatency)
		joined := startNode(t, 0, nodes[0].Addrs().Gossip)
		await(t, "the metadata", joined.view.CaughtUp)
		time.Sleep(25 * time.Second)
		expectNotBehind(t, joined.ports.devices)
		expectFreezer(t, joined, "1", true)

		time.Sleep(10 * time.Second)
		for _, n := range []*testNode{nodes[0], joined} {
			_, _, page := ask(t, n, "GET", "/api/cluster", "")
			headline, _, _ := strings.Cut(page, `"more"`)
			if !howFar.MatchString(headline) || strings.Contains(headline, "no alarm") {
				t.Errorf("the headline is %s", headline)
			}
		}

		time.Sleep(90 * time.Second)
		expectNotBehind(t, joined.ports.devices)
		expectFreezer(t, joined, "2", false)
	})
}

// watchAsLeader runs a watcher that leads the log, but reads through the network. A node would read its own replica,
// which takes no virtual time.
func watchAsLeader(t *testing.T, n *testNode) *devices.Watcher {
	t.Helper()
	w := devices.Open(devices.Config{
		Client: native(t, client.Config{Nodes: []string{n.Addrs().Native}}), MaxBytes: mib, Wall: time.Now,
		Cluster: func() ([]devices.Log, map[record.NodeID]record.BootID, error) {
			return n.deviceLogs([]string{"mqtt"})
		},
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.Run(ctx) })
	t.Cleanup(running.Wait)
	t.Cleanup(cancel)
	return w
}

func TestDevices_aLeaderThatIsBehindSaysThatAlarmsWait(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "it takes seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		w := watchAsLeader(t, nodes[0])
		time.Sleep(time.Second)
		storeBacklog(t, nodes)
		virtualNetwork.SetLatency(backlogLatency)
		time.Sleep(2 * time.Minute) // The watcher had caught up before the backlog came, so it keeps its pauses.
		found := w.Findings()
		if len(found) != 1 || !howFar.MatchString(found[0].What) || !strings.Contains(found[0].What, "no alarm") {
			t.Fatalf("the findings are %+v", found)
		}
		if about, summary := found[0].Code.Subjects(); about == nil || summary != "" {
			t.Errorf("a user with few rights sees only %q", summary)
		}
		virtualNetwork.SetLatency(0)
		time.Sleep(10 * time.Second)
		expectNotBehind(t, w)
	})
}

func TestDevices_anOpenTransactionAndARestartLeaveNoNodeBehind(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startForTransactions(t, 1)
		startReporter(t, nodes[0], "freezer")
		open := transactor(t, nodes, "open")
		noErrors(t, open.ProduceSync(within(t), &kgo.Record{Topic: "mqtt", Value: []byte("1")}).FirstErr())
		open.Close()
		nodes[0].stop()
		n := restartAlone(t, nodes[0].cfg.DataDir)[0]
		for range 60 {
			time.Sleep(time.Second)
			expectNotBehind(t, n.ports.devices)
		}
		expectFreezer(t, n, "1", false)
	})
}
