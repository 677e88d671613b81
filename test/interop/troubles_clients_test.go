//go:build linux && (amd64 || arm64)

package interop

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"edged/client"
	"edged/test/interop/driver"
)

// The programs of a meter write the lines of package driver. Those of MQTT also write these lines.
const (
	// connectedLine follows each CONNACK that accepts the client.
	connectedLine = "connected"
	// liveLine precedes a reading whose copy with QoS 0 has come back. Clean sessions of MQTT 5 send such copies.
	liveLine = "live "
)

// meterLibraries are the clients that startMeters needs, by their names in JUDGES.
var meterLibraries = []string{"paho", "mqttjs", "confluent", "java", "kafka-python", "kgo"}

// mqttVariant is all that an MQTT client is told, beside its node and its topic.
type mqttVariant struct{ version, session, qos string }

func (v mqttVariant) isPersistent() bool { return v.session == "persistent" }

func mqttVariants() (all []mqttVariant) {
	for _, version := range []string{"3.1.1", "5"} {
		for _, session := range []string{"clean", "persistent"} {
			all = append(all, mqttVariant{version, session, "1"}, mqttVariant{version, session, "2"})
		}
	}
	return all
}

func (s *troubledSite) startMeters() {
	libraries := installClients(s.t, meterLibraries...)
	s.startScripts("Paho", libraries["paho"], "meter.py")
	s.startScripts(mqttJS, libraries["mqttjs"], "meter.mjs")
	s.startMosquittoTools()
	bootstrap := strings.Join(s.knownHosts(), ":9092,") + ":9092"
	s.startKafkaMeter("librdkafka", libraries["confluent"], bootstrap, readingTopic)
	s.startKafkaMeter("Java", libraries["java"], bootstrap, readingTopic)
	python := libraries["kafka-python"]
	python.login = []string{"METADATA_FIRST=1"}
	s.startKafkaMeter("kafka-python", python, bootstrap, readingTopic)
	s.startKafkaMeter("franz-go", libraries["kgo"], bootstrap, readingTopic)
	s.startEdgectl()
	s.startGoClient()
	if !s.trouble.usesDHCP {
		return
	}
	s.startKafkaMeter("franz-go, proxied", libraries["kgo"], s.c.nodes[0].door, readingTopic)
	transactional := libraries["java"]
	transactional.login = []string{"PRODUCER_SETTINGS=transactional.id=meter", "ISOLATION_LEVEL=read_committed"}
	s.startKafkaMeter(javaTransactions, transactional, bootstrap, transactionTopic)
}

func (s *troubledSite) addMeter(m meter) *meter {
	m.prefix = fmt.Sprintf("m%02dk", len(s.meters))
	m.defect = defectOf(m.name, s.trouble.name)
	s.meters = append(s.meters, &m)
	return &m
}

func (s *troubledSite) addMQTTMeter(library string, v mqttVariant) *meter {
	return s.addMeter(meter{
		name:            fmt.Sprintf("%s %s, %s, QoS %s", library, v.version, v.session, v.qos),
		topic:           mqttLog,
		hasQoS2:         v.qos == "2",
		getsReasonCodes: v.version == "5" && !v.isPersistent(),
	})
}

// startScripts runs a script for each variant. The script publishes each line of its input to the topic NAME, and
// subscribes to that topic:
//
//	SCRIPT HOST NAME VERSION SESSION QOS
func (s *troubledSite) startScripts(library string, j testedClient, script string) {
	j.argv = []string{j.argv[0], script}
	for _, v := range mqttVariants() {
		s.connectScript(s.addMQTTMeter(library, v), j, v)
	}
}

// connectScript runs the script of a meter, and waits for its connection. Interpreters that start all at once would
// starve the nodes of the other troubles.
func (s *troubledSite) connectScript(m *meter, j testedClient, v mqttVariant) {
	m.sender = j.run(s.t, s.knownAs(s.c.nodes[0]), m.prefix, v.version, v.session, v.qos)
	m.receiver = m.sender
	eventually(s.t, m.name+" connects", func() error {
		if m.sender.timesSaid(connectedLine) == 0 {
			return errors.New("no CONNACK has accepted the client")
		}
		return nil
	})
}

// runTool runs a program that has no driver. translate gets each line of its stdout and stderr, and may be nil.
func (s *troubledSite) runTool(translate func(string) []string, line ...string) *program {
	j := testedClient{name: "tool", argv: []string{"sh", "-c", `exec stdbuf -oL "$@" 2>&1`, "sh"}, translate: translate}
	return j.run(s.t, line...)
}

func (s *troubledSite) startMosquittoTools() {
	for _, v := range mqttVariants() {
		m := s.addMQTTMeter("mosquitto", v)
		command := func(tool string, more ...string) []string {
			version := strings.ReplaceAll(v.version, ".", "")
			line := []string{tool, "-h", s.knownAs(s.c.nodes[0]), "-t", m.prefix, "-V", version, "-q", v.qos}
			if v.isPersistent() {
				line = append(line, "-c", "-i", m.prefix+tool)
			}
			return append(line, more...)
		}
		m.receiver = s.runTool(nil, command(mosquittoSub, "-F", "rec -1 -1 %p")...)
		// A mosquitto_pub that has given up spins, which must not slow the other clients.
		publish := append([]string{"nice"}, command(mosquittoPub, "-l", "-d")...)
		m.sender = s.runTool(m.translateMosquittoPub, publish...)
	}
}

var (
	// The reason code 16 is a success without subscribers.
	mosquittoAck     = regexp.MustCompile(`received PUB(?:ACK|COMP) \(Mid: (\d+), RC:(?:0|16)\)`)
	mosquittoRefusal = regexp.MustCompile(`Publish (\d+) failed`)
	edgectlSummary   = regexp.MustCompile(`records?, (\d+) acknowledged`)
)

// numberIn returns the number that the first group of a pattern matches.
func numberIn(line string, pattern *regexp.Regexp) (number int64, ok bool) {
	groups := pattern.FindStringSubmatch(line)
	if groups == nil {
		return 0, false
	}
	number, err := strconv.ParseInt(groups[1], 10, 64)
	return number, err == nil
}

// translateMosquittoPub reads the debug lines of mosquitto_pub, whose packet ids count the lines of its input from 1.
func (m *meter) translateMosquittoPub(line string) []string {
	if packetID, ok := numberIn(line, mosquittoAck); ok {
		return []string{"ack " + m.reading(packetID-1) + " -1 -1"}
	}
	if packetID, ok := numberIn(line, mosquittoRefusal); ok {
		return []string{"fail " + m.reading(packetID-1) + " " + line}
	}
	if strings.HasSuffix(line, "received CONNACK (0)") {
		return []string{connectedLine}
	}
	return []string{line}
}

// startKafkaMeter runs a producer, and the only member of a group.
func (s *troubledSite) startKafkaMeter(name string, j testedClient, bootstrap, topic string) {
	m := s.addMeter(meter{
		name: name, topic: topic, takesKeys: true, isIdempotent: j.modes[0].once, missesNothing: true,
	})
	m.sender = j.run(s.t, "produce", bootstrap, topic, driver.Default, "default")
	m.receiver = j.run(s.t, "consume", bootstrap, topic, m.prefix)
}

func (s *troubledSite) startEdgectl() {
	m := s.addMeter(meter{
		name: "edgectl", topic: readingTopic, answersAtEnd: true, isIdempotent: true, missesNothing: true,
		excuse: "`edgectl produce` has ended",
	})
	edgectl := []string{filepath.Join(filepath.Dir(edged(s.t)), "edgectl")}
	for _, n := range s.c.nodes {
		edgectl = append(edgectl, "--node", s.knownAs(n))
	}
	produce := []string{"produce", readingTopic, "--key", m.prefix}
	consume := []string{"consume", readingTopic, "--follow", "--format", `rec %p %o %v\n`}
	m.sender = s.runTool(m.translateEdgectl, slices.Concat(edgectl, produce)...)
	m.receiver = s.runTool(nil, slices.Concat(edgectl, consume)...)
}

// translateEdgectl reads the summary of edgectl produce. All readings go to one partition, so the acknowledged readings
// are the first readings.
func (m *meter) translateEdgectl(line string) []string {
	lines := []string{line}
	acked, _ := numberIn(line, edgectlSummary)
	for number := range acked {
		lines = append(lines, "ack "+m.reading(number)+" -1 -1")
	}
	return lines
}

func (s *troubledSite) startGoClient() {
	m := s.addMeter(meter{
		name: "Go client", topic: readingTopic, takesKeys: true, isIdempotent: true, missesNothing: true,
	})
	m.sender = goWriter(s.t, s.knownHosts()).program
	m.receiver = s.goReader(s.knownHosts())
}

// goReader follows the readings until its first error, or until the end of the test.
func (s *troubledSite) goReader(nodes []string) *program {
	cl, err := client.New(client.Config{Nodes: nodes})
	s.must(err)
	var starts []client.Start
	for partition := range int32(meterPartitions) {
		starts = append(starts, client.Start{Topic: readingTopic, Partition: partition})
	}
	consumer, err := cl.NewConsumer(client.ConsumerConfig{Partitions: starts})
	s.must(err)
	p := &program{t: s.t, ended: make(chan struct{}), recs: map[string][]at{}, heard: map[string]time.Time{}}
	go func() {
		defer close(p.ended)
		for p.err == nil {
			var messages []client.Message
			messages, p.err = consumer.Poll(s.t.Context())
			for _, m := range messages {
				p.line(fmt.Sprintf("rec %d %d %s", m.Partition, m.Offset, m.Value))
			}
		}
	}()
	s.t.Cleanup(func() {
		<-p.ended
		s.t.Logf("the Go client's consumer has ended with: %v", p.err)
		s.must(consumer.Close())
		s.must(cl.Close())
	})
	return p
}
