package test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

const (
	weekSeconds = 7 * 24 * 3600
	weekRate    = 20 // messages a second, which QoS 0 stores as one batch
	weekKeys    = 50
)

// TestWeek measures last values and one key's day in a week of readings. It keeps the week in the directory EDGED_WEEK.
func TestWeek(t *testing.T) {
	dir := os.Getenv("EDGED_WEEK")
	if dir == "" {
		t.Skip("make bench-week runs it")
	}
	n := newNode(t, "week", "--memory-limit", "64MiB")
	n.data = dir
	n.start()
	eventually(t, "ready", n.ready)
	cl := newClient(t, n)
	began := fillWeek(t, cl)
	if err := cl.Admin().AlterTopic(t.Context(), wire.AlterTopicRequest{Name: "week", Unset: []string{"durability"}}); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "last-values")); err != nil {
		t.Fatal(err)
	}
	var writer *client.Producer
	restart := func() {
		n.stop()
		n.start()
		n.awaitCharts("week")
		writer = newClient(t, n).NewProducer(client.ProducerConfig{})
	}
	restart()
	measure := func(what string, work func() string) {
		cpu, at, stop, delays := n.cpu(), time.Now(), make(chan struct{}), make(chan []time.Duration)
		go func() { delays <- writeUntil(t, writer, stop) }()
		result := work()
		took := time.Since(at)
		close(stop)
		d := <-delays
		t.Logf("%s: %.2f s, node CPU %.2f s, peak RSS %d MiB; %d writes, p50 %v, p99 %v; %s",
			what, took.Seconds(), (n.cpu() - cpu).Seconds(), n.peakRSS()>>20, len(d), d[len(d)/2], d[len(d)*99/100], result)
	}
	lastValues := func() (count int, complete bool) {
		var answer struct {
			Keys     []struct{}
			Complete bool
		}
		if err := json.Unmarshal([]byte(getAll(t, n, "/topics/week/keys")), &answer); err != nil {
			t.Error(err)
			return 0, true
		}
		return len(answer.Keys), answer.Complete
	}
	once := func() string {
		count, complete := lastValues()
		return fmt.Sprintf("%d keys, complete %t", count, complete)
	}
	measure("writes alone", func() string { <-time.After(4 * time.Second); return "" })
	measure("last values, first answer", once)
	measure("last values, the rest of the week", func() string {
		for {
			if count, complete := lastValues(); complete {
				if count != weekKeys+1 {
					t.Errorf("%d keys, want %d and the door", count, weekKeys)
				}
				return fmt.Sprint(count, " keys")
			}
		}
	})
	restart()
	measure("last values after a restart", once)
	day := func(i int) string { return began.Add(time.Duration(i) * 24 * time.Hour).UTC().Format(time.RFC3339) }
	measure("one key's day as CSV", func() string {
		csv := getAll(t, n, "/topics/week/records?format=csv&key=plant/7/climate&from="+day(2)+"&to="+day(3))
		return fmt.Sprint(strings.Count(csv, "\n"), " lines")
	})
	measure("one key's day as a chart", func() string {
		return fmt.Sprint(len(getAll(t, n, "/topics/week/series?key=plant/7/climate&from="+day(4)+"&to="+day(5))), " bytes")
	})
	measure("one key's week as a chart", func() string {
		return fmt.Sprint(len(getAll(t, n, "/topics/week/series?key=plant/7/climate&from="+day(0)+"&to="+day(7))), " bytes")
	})
	n.stop()
}

func getAll(t *testing.T, n *node, path string) string {
	resp, err := http.Get("http://" + n.addr.HTTP + path)
	if err != nil {
		t.Error(err)
		return ""
	}
	body, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("%s: %s %.200s %v", path, resp.Status, body, err)
	}
	return string(body)
}

// writeUntil writes a record every 5 ms, and returns the sorted times until their acknowledgements.
func writeUntil(t *testing.T, p *client.Producer, stop <-chan struct{}) (delays []time.Duration) {
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		b, at, done := record.NewBuilder(record.None, 1<<10), time.Now(), make(chan error, 1)
		b.Append(at.UnixMilli(), []byte("plant/0/climate"), []byte(`{"temperature":4.5}`), nil)
		p.Forward(client.Forward{Topic: "week", Batch: b.Build(), Done: func(f client.Forwarded) { done <- f.Err }})
		if err := <-done; err != nil {
			t.Error(err)
		}
		delays = append(delays, time.Since(at))
		select {
		case <-tick.C:
		case <-stop:
			slices.Sort(delays)
			return delays
		}
	}
}

// fillWeek writes the week unless it is there, and returns when it begins. A door reports once, three days before the end.
func fillWeek(t *testing.T, cl *client.Client) time.Time {
	configs := map[string]string{"retention.ms": "-1", "durability": "relaxed"} // only to fill it faster
	_, err := cl.Admin().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "week", Partitions: 1, Configs: configs})
	if errors.Is(err, record.ErrTopicExists) {
		first, err := cl.Offsets(t.Context(), "week", 0, 1)
		if err != nil || first.HighWatermark-first.LogStart < weekSeconds*weekRate {
			t.Fatalf("the week is not whole; remove its directory: %+v %v", first, err)
		}
		return time.UnixMilli(first.Timestamp)
	} else if err != nil {
		t.Fatal(err)
	}
	began := time.Now().Add(-weekSeconds * time.Second).Truncate(time.Second)
	p, window := cl.NewProducer(client.ProducerConfig{}), make(chan struct{}, 512)
	for second := range int64(weekSeconds) {
		b := record.NewBuilder(record.None, 8<<10)
		for i := second * weekRate; i < (second+1)*weekRate; i++ {
			key := fmt.Appendf(nil, "plant/%d/climate", i%weekKeys)
			if i == weekSeconds*weekRate/7*4 {
				key = []byte("plant/door")
			}
			value := fmt.Appendf(nil, `{"temperature":%d.%d,"humidity":%d,"pressure":%d,"battery":%d,"linkquality":%d,"state":"ON"}`,
				rand.IntN(5)+18, rand.IntN(100), rand.IntN(20)+40, rand.IntN(30)+990, 100-second/10_000, rand.IntN(256))
			b.Append(began.UnixMilli()+i*1000/weekRate, key, value, []record.Header{
				{Key: "mqtt", Value: []byte("qos=0 client=gateway")}, {Key: "mqtt.live", Value: fmt.Appendf(nil, "2k9x1q7c4m0zt %d %d 0", i, second*weekRate)},
			})
		}
		window <- struct{}{}
		p.Forward(client.Forward{Topic: "week", Batch: b.Build(), Done: func(f client.Forwarded) {
			if <-window; f.Err != nil && !t.Failed() {
				t.Error(f.Err)
			}
		}})
		if t.Failed() {
			break
		}
	}
	for range cap(window) {
		window <- struct{}{}
	}
	return began
}
