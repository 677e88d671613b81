//go:build linux && (amd64 || arm64)

package interop

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// These names begin lines of the table of troubles.
const (
	mqttJS           = "MQTT.js"
	javaTransactions = "Java, transactions"
)

// clientDefect is a way in which a client ends by its own doing. The manual names each defect. The end is an expected
// result in the cells of one meter and some troubles, and a fault in each other cell.
type clientDefect struct {
	meter    string
	troubles []string
	// endsReceiver is true if the defect ends the meter's receiver. Otherwise the defect ends the sender.
	endsReceiver bool
	// lastWords matches what the program writes when the defect ends it.
	lastWords *regexp.Regexp
	// inNodeLog is what a node must have logged, if a fault of the nodes could cause the same last words.
	inNodeLog string
	// remark stands in the cell.
	remark string
	// inManual is a part of the defect's sentence in not-the-leader.md.
	inManual string
}

var (
	// mosquitto_sub counts a repeated message twice against its own Receive Maximum.
	countsRepeatTwice = &clientDefect{
		meter:        "mosquitto 5, persistent, QoS 2",
		troubles:     []string{"power cut", "DHCP: swap, restart", "DHCP: new subnet, restart"},
		endsReceiver: true,
		lastWords:    regexp.MustCompile(`Error: A network protocol error occurred`),
		remark:       "`mosquitto_sub` has ended with a protocol error",
		inManual:     "`mosquitto_sub -V 5 -c -q 2` of mosquitto 2.0.11 ends with a protocol error",
	}
	// Java waits at the nodes' former addresses until its open transaction has timed out.
	outwaitsTransaction = &clientDefect{
		meter:     javaTransactions,
		troubles:  []string{"DHCP: new subnet, running", "DHCP: new subnet, restart"},
		lastWords: regexp.MustCompile(`ProducerFencedException|InvalidProducerEpochException`),
		inNodeLog: "longer than its transaction.timeout.ms",
		remark:    "the producer was fenced",
		inManual:  "A transactional Java producer can be fenced if it reaches no node",
	}
	clientDefects = []*clientDefect{countsRepeatTwice, outwaitsTransaction}
)

// defectOf returns the defect that is expected in a cell, or nil.
func defectOf(meterName, troubleName string) *clientDefect {
	for _, d := range clientDefects {
		if d.meter == meterName && slices.Contains(d.troubles, troubleName) {
			return d
		}
	}
	return nil
}

// acceptDefect reports whether the defect of the meter's cell explains why a program has ended, and notes that.
func (m *meter) acceptDefect(ended *program) bool {
	if m.endedByDefect == ended {
		return true
	}
	if m.defect == nil || m.defect.endsReceiver != (ended == m.receiver) {
		return false
	}
	if ended.err == nil || !m.defect.lastWords.MatchString(ended.stderr.String()) {
		return false
	}
	m.endedByDefect = ended
	m.remarks = append(m.remarks, m.defect.remark)
	return true
}

// checkDefectsCause gives the meter a fault if the nodes' logs do not confirm an accepted defect.
func (m *meter) checkDefectsCause(nodeLogs string) {
	if m.endedByDefect != nil && !strings.Contains(nodeLogs, m.defect.inNodeLog) {
		m.fault(m.defect.remark + " without a cause in the nodes' logs")
	}
}

// isDroppedByMQTTJS reports whether MQTT.js has given up a new message, because a connection closed while the client
// repeated older messages. Each trouble may close a connection.
func (m *meter) isDroppedByMQTTJS(failure string) bool {
	return strings.HasPrefix(m.name, mqttJS) && strings.HasSuffix(failure, "Connection closed")
}

func TestClientDefects_areInTheManualAndNameRealTroubles(t *testing.T) {
	manual, err := os.ReadFile("../../docs/reference/not-the-leader.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range clientDefects {
		if !strings.Contains(string(manual), d.inManual) {
			t.Errorf("the manual does not say %q", d.inManual)
		}
		for _, name := range d.troubles {
			if !slices.ContainsFunc(troubles, func(tr trouble) bool { return tr.name == name }) {
				t.Errorf("there is no trouble %q", name)
			}
		}
	}
}

// meterWithEnd returns the meter of a cell, one of whose programs has ended with an error after these words.
func meterWithEnd(name, troubleName string, endsReceiver bool, words string) *meter {
	newProgram := func() *program {
		return &program{ended: make(chan struct{}), acked: map[string]at{}, recs: map[string][]at{}}
	}
	s := &troubledSite{trouble: trouble{name: troubleName}}
	m := s.addMeter(meter{name: name, sender: newProgram(), receiver: newProgram()})
	ended := m.sender
	if endsReceiver {
		ended = m.receiver
	}
	ended.line(words)
	ended.err = errors.New("exit status 1")
	close(ended.ended)
	return m
}

const (
	protocolError = "Error: A network protocol error occurred when communicating with the broker."
	fencedError   = "Caused by: org.apache.kafka.common.errors.ProducerFencedException: There is a newer producer"
)

func TestClientDefects_areExpectedOnlyInTheirCells(t *testing.T) {
	mosquitto := countsRepeatTwice.meter
	for _, c := range []struct {
		meter, trouble string
		endsReceiver   bool
		words          string
		isExpected     bool
	}{
		{mosquitto, "power cut", true, protocolError, true},
		{mosquitto, "power cut", true, "Error: The connection was lost.", false},
		{mosquitto, "power cut", false, protocolError, false},
		{mosquitto, "restart, single", true, protocolError, false},
		{"mosquitto 5, persistent, QoS 1", "power cut", true, protocolError, false},
		{javaTransactions, "DHCP: new subnet, restart", false, fencedError, true},
		{javaTransactions, "DHCP: new subnet, restart", false, "InvalidTxnStateException", false},
		{javaTransactions, "DHCP: swap, restart", false, fencedError, false},
		{"Java", "DHCP: new subnet, restart", false, fencedError, false},
	} {
		m := meterWithEnd(c.meter, c.trouble, c.endsReceiver, c.words)
		m.checkRuns(true)
		if isExpected := len(m.faults) == 0; isExpected != c.isExpected {
			t.Errorf("%+v has the cell %q", c, m.cell(0))
		}
	}
}

func TestClientDefects_excuseAFenceOnlyAfterATimeout(t *testing.T) {
	for log, wantFaults := range map[string]int{"": 1, "it was open for 1m1s, " + outwaitsTransaction.inNodeLog: 0} {
		m := meterWithEnd(javaTransactions, "DHCP: new subnet, restart", false, fencedError)
		m.checkRuns(true)
		m.checkDefectsCause(log)
		if len(m.faults) != wantFaults {
			t.Errorf("with the log %q the cell is %q", log, m.cell(0))
		}
	}
}

func TestClientDefects_doNotExcuseTheOtherProgram(t *testing.T) {
	m := meterWithEnd(countsRepeatTwice.meter, "power cut", true, protocolError)
	m.checkRuns(true)
	if m.goesOnFrom(1) == nil {
		t.Error("a sender without a new acknowledgement goes on")
	}
	m.sender.acked[m.reading(1)] = at{}
	if err := m.goesOnFrom(1); err != nil {
		t.Errorf("a sender with a new acknowledgement %v", err)
	}

	m = meterWithEnd(javaTransactions, "DHCP: new subnet, restart", false, fencedError)
	m.sender.acked[m.reading(0)] = at{}
	m.checkRuns(true)
	if m.goesOnFrom(1) == nil {
		t.Error("a receiver that lacks an acknowledged reading goes on")
	}
	m.receiver.recs[m.reading(0)] = []at{{}}
	if err := m.goesOnFrom(1); err != nil {
		t.Errorf("a receiver with all acknowledged readings %v", err)
	}
}
