//go:build linux

package promises

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/transport/wire"
)

// Each release reads the devices.json of the other release. The test renames the devices in that file, so a device
// with the new name cannot have come from the log.
func TestStored_devicesKeepTheirRhythmsThroughAnUpgradeAndARollback(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds the released commit")
	}
	t.Parallel()
	old, now := numbered("0.12").programs(t), programs(t)
	n := withMQTT([]*node{newNode(t, old, "n1", "--clock-trust", "always")})[0]
	start(n)
	storeNineDays(newSession(t, n), "home/meter0", `{"power":7,"energy":12}`)
	const rhythm = "learned from 8 days"
	awaitDevice(n, "home/meter0", rhythm)

	switchTo := func(programs, oldName, newName string) {
		renamed := bytes.ReplaceAll(stopWithDevicesSaved(n), []byte(oldName), []byte(newName))
		if err := os.WriteFile(filepath.Join(n.data, "devices.json"), renamed, 0o600); err != nil {
			t.Fatal(err)
		}
		n.programs = programs
		start(n)
	}
	switchTo(now, "meter0", "meter1")
	awaitDevice(n, "home/meter1", rhythm, `"text":"12"`)
	publishMQTT(t, n, "home/meter1", 1, `{"power":8}`)
	awaitDevice(n, "home/meter1", `"text":"8"`, `"text":"12"`)
	switchTo(now, "meter1", "meter2")
	awaitDevice(n, "home/meter2", rhythm, `"text":"8"`, `"text":"12"`)
	publishMQTT(t, n, "home/meter2", 1, `{"power":9}`)
	awaitDevice(n, "home/meter2", `"text":"9"`)
	switchTo(lastRelease.programs(t), "meter2", "meter3")
	awaitDevice(n, "home/meter3", rhythm, `"text":"9"`)
}

// stopWithDevicesSaved stops a node, and returns the devices.json that it has written. A node writes none before it
// has loaded the corrections of timestamps, and does not show when that is. So it runs again, each time for longer.
func stopWithDevicesSaved(n *node) []byte {
	n.t.Helper()
	file := filepath.Join(n.data, "devices.json")
	before, _ := os.ReadFile(file) // At first there is none.
	for runFor := time.Second; runFor < waitTimeout; runFor *= 2 {
		n.stop()
		if stored, err := os.ReadFile(file); err == nil && !bytes.Equal(stored, before) {
			return stored
		}
		start(n)
		time.Sleep(runFor)
		awaitDevice(n, "")
	}
	n.t.Fatal("the node does not write devices.json")
	return nil
}

// storeNineDays stores a message for each hour of the last nine days.
func storeNineDays(s *session, key, value string) {
	const hours = 9 * 24
	_, err := s.cl.Admin().CreateTopic(s.ctx(), wire.CreateTopicRequest{Name: "mqtt", Partitions: 1})
	s.must(err)
	p := s.cl.NewProducer(client.ProducerConfig{})
	defer func() { s.must(p.Close()) }()
	for age := hours - 1; age > 0; age-- {
		at := time.Now().Add(-time.Duration(age) * time.Hour).UnixMilli()
		r := client.Record{Topic: "mqtt", Key: []byte(key), Value: []byte(value), Timestamp: at}
		s.must(p.ProduceTo(s.ctx(), 0, r, func(a client.Ack) {
			if a.Err != nil {
				s.t.Error(a.Err)
			}
		}))
	}
	s.must(p.Flush(s.ctx()))
}

// awaitDevice waits until the node has read its logs, and its answer about a device has some texts.
func awaitDevice(n *node, id string, texts ...string) {
	n.t.Helper()
	eventually(n.t, "the node lists "+id, func() error {
		answer, err := n.get("/devices?id=" + id)
		for _, text := range append(texts, `"complete":true`) {
			if err == nil && !strings.Contains(answer, text) {
				err = fmt.Errorf("%s lacks %s", answer, text)
			}
		}
		return err
	})
}
