package edgectl

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/node/backup"
	"edged/node/backup/putback"
	"edged/node/backup/restore"
	"edged/node/datadir"
	"edged/node/history/truetime"
	"edged/node/wiring"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// startSite starts a node without users, and directs the commands at that node.
func startSite(t *testing.T, n *realNode) *realNode {
	t.Helper()
	if n.dir == "" {
		n.dir = filepath.Join(t.TempDir(), "data")
	}
	n.mqtt = "127.0.0.1:0"
	if _, err := n.start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stopSite(t, n) })
	t.Setenv(nodesVariable, filepath.Join(n.dir, wire.LocalSocket))
	return n
}

func stopSite(t *testing.T, n *realNode) {
	t.Helper()
	if err := n.stop(); err != nil {
		t.Error(err)
	}
}

// imageOf stops a node, copies its data directory, and starts the node again.
func imageOf(t *testing.T, n *realNode) (image string) {
	t.Helper()
	stopSite(t, n)
	image = filepath.Join(t.TempDir(), "image")
	if err := datadir.CopyData(n.dir, image); err != nil {
		t.Fatal(err)
	}
	startSite(t, n)
	return image
}

// trim deletes the records of a topic's first partition before an offset.
func trim(t *testing.T, n *realNode, topic string, before int64) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.addrs.Kafka))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{
		Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: before}},
	}}
	resp, err := req.RequestWith(t.Context(), cl)
	if err != nil || resp.Topics[0].Partitions[0].LowWatermark != before {
		t.Fatalf("the trim gives %+v, %v", resp, err)
	}
}

// awaitText repeats a command until its output contains a text.
func awaitText(t *testing.T, line, want string) {
	t.Helper()
	var got string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		got, _, _ = edgectl(t, "", line)
		if strings.Contains(got, want) {
			return
		}
	}
	t.Fatalf("%s prints %q, and not %q", line, got, want)
}

// wantHeadline checks the status, wherever the screen has broken its lines.
func wantHeadline(t *testing.T, wantCode int, want string) {
	t.Helper()
	out, _, code := edgectl(t, "", "top --once")
	if code != wantCode || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
		t.Errorf("top has the exit code %d, want %d and %q:\n%s", code, wantCode, want, out)
	}
}

func TestPutBack_comparesAnyCard(t *testing.T) {
	dead := startSite(t, &realNode{})
	mustRun(t, "", "topic create t --partitions 1")
	produceReadings(t, "t", reading{"k", "only on the card", 5})
	startSite(t, &realNode{})
	wantExit(t, "put-back "+dead.dir, exitRefused, "were not compared, because a node of another cluster runs there")

	stopSite(t, dead)
	wantPutBack(t, dead.dir, putback.Counts{Records: 1, Written: 1})
	forgetFinished(t, dead.dir)
	wantOutput(t, "put-back "+dead.dir, dead.dir+" holds nothing that the cluster lacks: 1 record compared\n")
}

func TestPutBack_revivesWhatTheClusterDeletedOnlyByName(t *testing.T) {
	n := startSite(t, &realNode{})
	mustRun(t, "", "topic create trimmed --partitions 1")
	equal := reading{"k", "same", 5}
	produceReadings(t, "trimmed", equal, equal)
	produceReadings(t, "trimmed", equal)
	mustRun(t, "", "topic create visitors --partitions 1")
	mustRun(t, "ann\n", "produce visitors")
	card := imageOf(t, n)
	mustRun(t, "", "topic delete visitors")
	mustRun(t, "", "topic create visitors --partitions 1")
	trim(t, n, "trimmed", 2)

	wantExit(t, "put-back "+card, 0, "holds nothing that the cluster lacks: 4 records compared")
	forgetFinished(t, card)
	wantExit(t, "put-back "+card, 0, "topic trimmed: 0 records put back, 1 already there, 2 deleted by the cluster")
	wantOutput(t, "consume visitors", "")
	wantOutput(t, "consume trimmed", "same\n")

	wantPutBack(t, "--topic visitors "+card, putback.Counts{Records: 1, Written: 1})
	wantPutBack(t, "--topic trimmed "+card, putback.Counts{Records: 3, Written: 2, Held: 1})
}

func TestPutBack_keepsTheTrueTime(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "the node takes seconds to notice that its clock is set")
	var isSet atomic.Bool
	behind := time.Since(time.Unix(60, 0)) // The clock shows 1970 until it is set.
	dead := startSite(t, &realNode{options: wiring.Options{
		ClockSynced: func() (bool, string) { return isSet.Load(), "for a test" },
		Wall: func() time.Time {
			if isSet.Load() {
				return time.Now()
			}
			return time.Now().Add(-behind)
		},
	}})
	mustRun(t, "", "topic create t --partitions 1")
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := web.Post("http://"+dead.addrs.HTTP+"/topics/t", "text/plain", strings.NewReader("early"))
	if err != nil || resp.Body.Close() != nil || resp.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("the write gives %v, %v", resp, err)
	}
	sent := time.Now()
	isSet.Store(true)
	awaitText(t, "consume "+truetime.Topic, `"spans"`)
	card := imageOf(t, dead)
	wantPutBack(t, card, putback.Counts{Records: 1, Held: 1})

	startSite(t, &realNode{})
	wantPutBack(t, card, putback.Counts{Records: 1, Written: 1})
	stamp := edgectlJSON[struct{ Timestamp int64 }](t, "consume t").Timestamp
	if sent.Sub(time.UnixMilli(stamp)).Abs() > time.Minute {
		t.Errorf("a reading of %v is put back with the time %v", sent, time.UnixMilli(stamp))
	}
	forgetFinished(t, card)
	wantPutBack(t, card, putback.Counts{Records: 1, Held: 1})
}

func TestPutBack_sendsNothingUpstreamTwice(t *testing.T) {
	cloud := startSite(t, &realNode{})
	mustRun(t, "", "topic create far --partitions 1")
	inCloud := "--node " + cloud.addrs.Native + " consume far"
	n := startSite(t, &realNode{upstream: cloud.addrs.Kafka})
	mustRun(t, "", "topic create t --partitions 1 --config upstream=far")
	image := imageOf(t, n)
	mustRun(t, "sent\n", "produce t")
	awaitText(t, inCloud, "sent\n")
	awaitText(t, "--json upstream status", `"behind":0`)
	mustRun(t, "", "upstream pause t")
	mustRun(t, "waiting\n", "produce t")
	stopSite(t, n)

	startSite(t, &realNode{dir: image, upstream: cloud.addrs.Kafka})
	wantExit(t, "put-back "+n.dir, 0, "upstream does not get 1 record of topic t a second time")
	wantOutput(t, "consume t", "sent\nwaiting\n")
	awaitText(t, inCloud, "waiting")
	wantOutput(t, inCloud, "sent\nwaiting\n")
}

func TestPutBack_crossesABridgeOnlyIfAsked(t *testing.T) {
	hub := startSite(t, &realNode{})
	startSite(t, &realNode{bridges: []string{"hub out=plant/# address=" + hub.addrs.MQTT}})
	atHub := "--node " + hub.addrs.Native + " "
	awaitText(t, "--json upstream status", `"connected":true`)
	quiet, asked := t.TempDir(), t.TempDir()
	writeSet(t, quiet, "a", "mqtt", 0, reading{"plant/valve", "open", 5})
	writeSet(t, asked, "a", "mqtt", 0, reading{"plant/level", "7", 5})

	wantExit(t, "put-back "+quiet, 0, "the bridge hub do not get these records")
	wantPutBack(t, "--to-bridges "+asked, putback.Counts{Records: 1, Written: 1})
	awaitText(t, atHub+"consume plant/#", "7")
	wantOutput(t, atHub+"consume plant/#", "plant/level 7\n")
	wantOutput(t, atHub+"--json mqtt retained", "[]\n")
}

// age renames the earlier generations of a backup, so that their time is over.
func age(t *testing.T, dir string) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "before-*"))
	for _, name := range names {
		old := "before-20250101" + filepath.Base(name)[len("before-20250101"):]
		if err == nil {
			err = os.Rename(name, filepath.Join(dir, old))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

func wantGenerations(t *testing.T, dir string, want int) {
	t.Helper()
	if names, err := backup.Earlier(dir); err != nil || len(names) != want {
		t.Fatalf("the earlier generations are %v, want %d: %v", names, want, err)
	}
}

func TestBackup_isNotReplacedByAnOldImage(t *testing.T) {
	n := startSite(t, &realNode{})
	stick := filepath.Join(t.TempDir(), "stick")
	mustRun(t, "", "topic create t --partitions 1")
	image := imageOf(t, n)
	mustRun(t, "later\n", "produce t")
	mustRun(t, "", "topic create new --partitions 1")
	mustRun(t, "topic\n", "produce new")
	mustRun(t, "", "backup "+stick)
	stopSite(t, n)

	old := startSite(t, &realNode{dir: image})
	wantExit(t, "backup "+stick, exitRefused, "holds 2 records that the cluster lacks")
	wantHeadline(t, exitFailed, "put-back "+stick+" --lacking")

	// The cluster uses the same offset for another record, and deletes that record.
	mustRun(t, "other\n", "produce t")
	trim(t, old, "t", 1)
	wantExit(t, "backup "+stick, exitRefused, "holds 2 records that the cluster lacks")

	wantExit(t, "put-back --lacking "+stick, 0, "the cluster now lacks no record of the backup")
	wantOutput(t, "consume t", "later\n")
	wantOutput(t, "consume new", "topic\n")
	mustRun(t, "", "backup "+stick)
	wantHeadline(t, 0, "All is well")
}

func TestBackup_goesOnAfterARestoreAndHoldsWhatThatLeftOut(t *testing.T) {
	n := startSite(t, &realNode{})
	stick, older := filepath.Join(t.TempDir(), "stick"), filepath.Join(t.TempDir(), "older")
	mustRun(t, "", "topic create t --partitions 1")
	mustRun(t, "first\n", "produce t")
	mustRun(t, "", "backup "+older)
	mustRun(t, "second\n", "produce t")
	mustRun(t, "", "backup "+stick)
	stopSite(t, n)
	restored := filepath.Join(t.TempDir(), "restored")
	if _, err := restore.Run(t.Context(), older, restore.Options{DataDir: restored}); err != nil {
		t.Fatal(err)
	}

	startSite(t, &realNode{dir: restored})
	mustRun(t, "", "backup --scheduled "+older)
	wantExit(t, "backup --scheduled "+stick, 0, "the cluster was restored")
	age(t, stick)
	wantExit(t, "backup "+stick, 0, "holds 1 record that the cluster lacks")
	wantHeadline(t, exitFailed, "holds 1 record that the cluster lacks")
	wantGenerations(t, stick, 1)

	wantExit(t, "put-back --discard "+stick, 0, "1 record discarded")
	mustRun(t, "", "backup "+stick)
	wantGenerations(t, stick, 0)
	wantOutput(t, "consume t", "first\n")
}

func TestBackup_aFailedRunIsAFinding(t *testing.T) {
	startSite(t, &realNode{})
	missing := filepath.Join(t.TempDir(), "usb", "edged")
	wantExit(t, "backup "+missing, exitFailed, "mount its disk")
	wantHeadline(t, 0, "All is well") // The site has never made a backup.

	wantExit(t, "backup --scheduled "+missing, exitFailed, "is missing")
	wantHeadline(t, exitFailed, "has failed")
	if out, _, _ := edgectl(t, "", "--json doctor"); !strings.Contains(out, `"check":"backup"`) {
		t.Errorf("doctor has no check of the backup: %s", out)
	}
	mustRun(t, "", "backup --forget "+missing)
	wantHeadline(t, 0, "All is well")
}
