package wiring

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/internal/finding"
	"edged/internal/loss"
	"edged/node/metadata"
	"edged/node/retention"
	"edged/record"
	"edged/transport/mqtt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestBridge_passesAnOpenTransaction(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b := startBridged(t, 1, 1)
		n, far := b.near[0], subscribeTo(t, b.far, "far", "plant/#")
		aborted, open := transactByHand(t, n, "mqtt", 9001).write("plant/a=666"), transactByHand(t, n, "mqtt", 9002).write()
		build := record.NewBuilder(record.None, 1<<10)
		build.SetProducer(open.producer, 0, 0)
		build.Append(time.Now().UnixMilli(), []byte("plant/a"), []byte("older"),
			[]record.Header{{Key: mqtt.OriginHeader, Value: []byte("qos=1 retain client=a")}})
		batch := build.Build()
		batch.SetTransactional(true)
		noErrors(t, errorOf(n.ports.router.Write(within(t), record.TopicPartition{Topic: "mqtt"}, batch, time.Minute)))
		publishNumbers(t, n, "plant/a", true, 0, 2)
		expectText(t, "meanwhile", nextPayloads(t, far, 2), "0 1")
		await(t, "the acknowledgements", func() bool { return metricsDeps{n.Node}.Bridges()[0].Sent == 2 })
		b.change("pause")
		await(t, "the pause", func() bool { return !b.state(n).Connected })
		b.change("resume")
		publishNumbers(t, n, "plant/a", true, 2, 3)
		expectText(t, "from the checkpoint", nextPayloads(t, far, 1), "2")
		aborted.abort()
		open.commit()
		expectText(t, "committed", nextPayloads(t, far, 1), "older")
		expectText(t, "retained", nextPayloads(t, subscribeTo(t, b.far, "late", "plant/#"), 1), "2")
		expectText(t, "all", fmt.Sprint(numbersOf(t, b.far, "plant/a")), "[0 1 2 older]")
	})
}

func TestBridge_relaysWhatAnotherBringsInAlsoFromItsQueue(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b, hall := startBridged(t, 1, 1), startCluster(t, 1)[0]
		n := b.near[0]
		publishNumbers(t, n, "plant/first", false, 0, 1)
		awaitNumbers(t, b.far, "plant/first", 1)
		publishNumbers(t, hall, "plant/temp", true, 0, 1)
		b.cut(true)
		reloadBridges(t, n, b.line("relay=true out=plant/#"), "hall relay=true in=plant/# out=plant/# address="+hall.mqttAddr())
		awaitNumbers(t, n, "plant/temp", 1)
		publishNumbers(t, hall, "plant/temp", false, 1, 3)
		awaitNumbers(t, n, "plant/temp", 3)
		publishNumbers(t, n, "plant/last", false, 0, 1) // behind any echo
		awaitNumbers(t, hall, "plant/last", 1)
		expectText(t, "hall", fmt.Sprint(numbersOf(t, hall, "plant/temp")), "[0 1 2]")
		alterTopic(t, n, "mqtt", map[string]string{metadata.RetentionMs: "1", metadata.RetentionBytes: "1"})
		awaitRetention(t, b.near, func() bool { return logStart(t, n, "mqtt") >= 5 })
		b.change("pause") // it forgets what it has read ahead
		pause(t, 5*time.Second)
		b.change("resume")
		b.cut(false)
		awaitNumbers(t, b.far, "plant/temp", 3)
	})
}

// tinyQueuesFS has a size that gives a bridge a queue of 256 KiB. It has plenty of room until it is low.
type tinyQueuesFS struct {
	vfs.FS
	isLow *atomic.Bool
}

func (f tinyQueuesFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	const total = 8 << 20
	if f.isLow.Load() {
		return vfs.DiskUsage{TotalBytes: total, AvailBytes: uint64(retention.MinFree + total/24)}, nil
	}
	return vfs.DiskUsage{TotalBytes: total, AvailBytes: 1 << 40}, nil
}

func TestBridge_losesItsBacklogOnlyWhenTheDiskOfAnyNodeIsLow(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		const count = 600
		b, topic := &bridged{t: t, far: startCluster(t, 1)[0]}, "plant/"+strings.Repeat("x", 900)
		var disks []*atomic.Bool
		b.near = startClusterWith(t, 2, func(c *Config, o *Options) {
			b.configure(c, o)
			c.NodeName = fmt.Sprint("pi", len(disks))
			disks = append(disks, new(atomic.Bool))
			o.FS = tinyQueuesFS{vfs.Default, disks[len(disks)-1]}
		})
		n := b.near[0]
		await(t, "a connected bridge", func() bool { return b.state(n).Connected })
		awaitSettled(t, b.near)
		lost := func() int64 {
			return n.progress.Losses().Total(loss.Bridge) + b.near[1].progress.Losses().Total(loss.Bridge)
		}
		b.change("pause")
		publishNumbers(t, n, topic, false, 0, count)
		alterTopic(t, n, "mqtt", map[string]string{metadata.RetentionMs: "1"})
		awaitRetention(t, b.near, func() bool { return logStart(t, n, "mqtt") > 0 })
		pause(t, time.Minute)
		if start := logStart(t, n, "mqtt"); start > count/2 || lost() > 0 {
			t.Fatalf("with room on all disks the log starts at %d, and %d messages are lost", start, lost())
		}

		low := 0
		if leader, _ := n.view.Leader(n.view.Picture().Topic("mqtt").Partitions[0].Group); leader == n.view.Self() {
			low = 1
		}
		follower := disks[low]
		follower.Store(true)
		awaitRetention(t, b.near, func() bool { return lost() > 0 })
		follower.Store(false)
		b.change("resume")
		await(t, "the rest", func() bool { return int64(len(numbersOf(t, b.far, topic)))+lost() == count })
		found := append(n.progress.Losses().Findings(), b.near[1].progress.Losses().Findings()...)
		want := fmt.Sprintf("the disk of pi%d needed their space", low)
		if got := fmt.Sprint(finding.Lines(found)); !strings.Contains(got, want) {
			t.Errorf("the status says %s", got)
		}
	})
}
