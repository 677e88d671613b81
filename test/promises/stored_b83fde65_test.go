//go:build linux

package promises

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/node/config"
	edged "edged/node/wiring"
	"edged/test/kit/nodeproc"
)

const (
	// freezer is the MQTT topic of a device whose first reading was stamped before the clock was set.
	freezer = "home/freezer"
	// clockBehind is how wrong that clock was.
	clockBehind = 3 * time.Hour
)

// Release 0.5 has added corrections of the clock and choices for devices. Its data directory and its backup keep both.
// TestImage_strandedRecordsOfTheFifthReleaseArePutBack has its stranded records.
func TestStored_additionsOfTheFifthReleaseAreKept(t *testing.T) {
	if *update {
		fifth.write(t, "^TestStored_additionsOfTheFifthReleaseAreKept$", "additions")
	}
	files := filepath.Join("testdata", fifth.commit, "additions", "killed")
	if writing {
		writeFifthAdditions(t, files)
		return
	}
	want := readLines(t, files+".txt")
	t.Run("data directory", func(t *testing.T) {
		t.Parallel()
		n := newMQTTNode(t)
		unpack(t, files+"-n1.tar.gz", filepath.Dir(n.data))
		start(n)
		awaitFreezer(t, n, want)
	})
	t.Run("backup", func(t *testing.T) {
		t.Parallel()
		n, unpacked := newMQTTNode(t), t.TempDir()
		unpack(t, files+"-n1.tar.gz", unpacked)
		restore(t, n, filepath.Join(unpacked, "backup"))
		awaitFreezer(t, n, want)
	})
}

func awaitFreezer(t *testing.T, n *node, want []string) {
	t.Helper()
	eventually(t, "the freezer has its true time and its choices", func() error {
		have, err := describeFreezer(t, n)
		if err == nil && !slices.Equal(have, want) {
			err = fmt.Errorf("got %q, want %q", have, want)
		}
		return err
	})
}

// describeFreezer returns the true time of the freezer's reading, and the owner's choices for the freezer.
func describeFreezer(t *testing.T, n *node) ([]string, error) {
	at, _, err := freezerReading(n)
	if err != nil {
		return nil, err
	}
	var listing struct {
		Devices []struct {
			ID      string
			Choices struct {
				ExpectMs   int64 `json:"expect_ms"`
				Name, Room string
				Pinned     bool
			}
		}
	}
	if err := json.Unmarshal([]byte(mustManage(t, n, "--json", "devices")), &listing); err != nil {
		return nil, err
	}
	lines := []string{fmt.Sprint("the reading is of ", at)}
	for _, d := range listing.Devices {
		lines = append(lines, fmt.Sprintf("device %s has the choices %+v", d.ID, d.Choices))
	}
	return lines, nil
}

// freezerReading returns the time that the node gives the only reading, and its value: the time when it was published.
func freezerReading(n *node) (at, publishedAt int64, err error) {
	page, err := n.get("/topics/mqtt/records?from=earliest")
	if err != nil {
		return 0, 0, err
	}
	var answer struct {
		Records []struct {
			Timestamp int64
			Value     string
		}
	}
	if err := json.Unmarshal([]byte(page), &answer); err != nil || len(answer.Records) != 1 {
		return 0, 0, errors.Join(err, errors.New(page))
	}
	publishedAt, err = strconv.ParseInt(answer.Records[0].Value, 10, 64)
	return answer.Records[0].Timestamp, publishedAt, err
}

// writeFifthAdditions fills a node, backs it up, kills it, and packs its directory with the backup.
func writeFifthAdditions(t *testing.T, files string) {
	n := newMQTTNode(t)
	publishBeforeTheClockIsSet(t, n)
	start(n)
	eventually(t, "the owner's choices are taken", func() error {
		args := strings.Fields("devices set " + freezer + " --expect 4h --name Freezer --room Cellar --pin")
		if got := n.manage(n.programs, "", args...); got.code != 0 {
			return errors.New(got.err)
		}
		return nil
	})
	awaitTrueTime(t, n) // After a start, release 0.5 gives the stored time for a moment.
	lines, err := describeFreezer(t, n)
	if err != nil {
		t.Fatal(err)
	}
	mustManage(t, n, "backup", filepath.Join(filepath.Dir(n.data), "backup"))
	n.kill()
	pack(t, []*node{n}, files, lines, "backup")
}

// publishBeforeTheClockIsSet runs a node inside the test, because only there its clock can be wrong. The node takes a
// reading, gets the right time, and stores the correction.
func publishBeforeTheClockIsSet(t *testing.T, n *node) {
	var isSet atomic.Bool
	wall := func() time.Time {
		if isSet.Load() {
			return time.Now()
		}
		return time.Now().Add(-clockBehind)
	}
	synced := func() (bool, string) { return isSet.Load(), "the test says so" }
	stop := runInside(t, n, edged.Options{Wall: wall, ClockSynced: synced})
	defer stop()

	mustManage(t, n, "topic", "create", "mqtt", "--partitions", "1", "--config", "retention.ms=-1")
	publishMQTT(t, n, freezer, 1, fmt.Sprint(time.Now().UnixMilli()))
	isSet.Store(true)
	awaitTrueTime(t, n)
}

func awaitTrueTime(t *testing.T, n *node) {
	t.Helper()
	eventually(t, "the reading has its true time", func() error {
		at, publishedAt, err := freezerReading(n)
		if wrongBy := time.Duration(at-publishedAt) * time.Millisecond; err == nil && wrongBy.Abs() > time.Minute {
			err = fmt.Errorf("its time is wrong by %v", wrongBy)
		}
		return err
	})
}

// runInside runs a node in the test's process until stop is called.
func runInside(t *testing.T, n *node, options edged.Options) (stop func()) {
	anyPort := n.ip + ":0"
	cfg := config.Default()
	cfg.DataDir = n.data
	cfg.NodeName = n.name
	cfg.Cluster = "promises"
	for _, addr := range []*string{&cfg.NativeAddr, &cfg.GossipAddr, &cfg.KafkaAddr, &cfg.HTTPAddr, &cfg.MQTTAddr} {
		*addr = anyPort
	}
	inside, err := edged.New(cfg, options)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- inside.Run(ctx) }()
	a := inside.Addrs()
	n.addr = nodeproc.Addresses{Native: a.Native, Gossip: a.Gossip, Kafka: a.Kafka, HTTP: a.HTTP, MQTT: a.MQTT}
	eventually(t, "the node is ready", func() error { _, err := n.get("/readyz"); return err })
	return func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}
