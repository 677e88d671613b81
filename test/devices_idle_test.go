//go:build linux && (amd64 || arm64)

package test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"edged/transport/mqtt"
)

// quietSite is a node whose topics have each had a few retained messages.
type quietSite struct {
	name   string
	topics int
	// eachSecond, if set, is all that happens at the site.
	eachSecond func(s *quietSite)

	node   *node
	client *mqttClient
	before time.Duration
}

// The CPU time of a node with silent topics. The test prints figures, and sets no bound.
func TestSilentTopics_cpu(t *testing.T) {
	if !long {
		t.Skip("only in the long run")
	}
	// For two minutes a node still stores the retained values and the summaries of the messages.
	const settleSeconds, watchSeconds = 130, 120
	sites := []*quietSite{
		{name: "no topics"},
		{name: "1,000 silent topics", topics: 1000},
		{name: "10,000 silent topics", topics: 10_000},
		{name: "no other topics, and one talks", eachSecond: (*quietSite).talk},
		{name: "10,000, and one talks", topics: 10_000, eachSecond: (*quietSite).talk},
		{name: "no topics, status and metrics polled", eachSecond: (*quietSite).poll},
		{name: "10,000, status and metrics polled", topics: 10_000, eachSecond: (*quietSite).poll},
	}
	for i, s := range sites {
		s.start(t, fmt.Sprint("site", i))
	}
	live := func(seconds int) {
		for range seconds {
			pass(t, time.Second)
			for _, s := range sites {
				if s.eachSecond != nil {
					s.eachSecond(s)
				}
			}
		}
	}
	live(settleSeconds)
	began := time.Now()
	for _, s := range sites {
		s.before = s.runTime()
	}
	live(watchSeconds)
	for _, s := range sites {
		perSecond := (s.runTime() - s.before).Seconds() * 1000 / time.Since(began).Seconds()
		t.Logf("%-38s %5.2f ms of CPU a second, %.0f MiB", s.name, perSecond, mib(s.node))
	}
}

func (s *quietSite) start(t *testing.T, name string) {
	const messagesPerTopic, messagesInFlight = 3, 1000
	s.node = newNode(t, name)
	s.node.start()
	s.node.awaitReadyz()
	s.client = dialMQTT(t, s.node, connectClean)
	for i := range messagesPerTopic * s.topics {
		s.publish(fmt.Sprint("site/device", i%s.topics))
		if i%messagesInFlight == 0 {
			s.awaitStored()
		}
	}
	s.awaitStored()
}

// awaitStored sends a message with QoS 1, whose acknowledgement follows the earlier messages.
func (s *quietSite) awaitStored() {
	s.client.write([]byte("\x32\x08\x00\x03end\x00\x011"))
	s.client.read(mqtt.PUBACK)
}

// publish sends a retained reading with QoS 0.
func (s *quietSite) publish(topic string) {
	const retainedPublish = 0x31
	const reading = `{"battery":97,"humidity":45.12,"linkquality":150,"temperature":21.34,"voltage":2995}`
	header := []byte{retainedPublish, byte(2 + len(topic) + len(reading)), 0, byte(len(topic))}
	s.client.write(append(header, topic+reading...))
}

func (s *quietSite) talk() { s.publish("site/talker") }

func (s *quietSite) poll() {
	for _, path := range []string{"/api/cluster", "/metrics"} {
		if err := s.node.get(path, nil); err != nil {
			s.node.t.Fatal(err)
		}
	}
}

// runTime returns how long the node's threads have run. node.cpu counts only hundredths of a second.
func (s *quietSite) runTime() (sum time.Duration) {
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", s.node.addr.PID))
	if err != nil || len(files) == 0 {
		s.node.t.Fatalf("the kernel shows no run times: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			s.node.t.Fatal(err)
		}
		var ran time.Duration
		if _, err := fmt.Sscan(string(text), &ran); err != nil {
			s.node.t.Fatal(err)
		}
		sum += ran
	}
	return sum
}
