//go:build linux && (amd64 || arm64)

package interop

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// meter is a client that sends numbered readings and receives them again. It is a line of the table of troubles.
type meter struct {
	name string
	// prefix begins the readings of this meter and of no other meter. It is also its MQTT topic, or its group.
	prefix string
	// topic stores the readings.
	topic string
	// sender and receiver are the same program if one connection does both.
	sender, receiver *program

	// takesKeys is true if the sender's lines are "KEY VALUE".
	takesKeys bool
	// answersAtEnd is true if the sender reports its acknowledgements only when it ends.
	answersAtEnd bool
	// isIdempotent is true if each reading is stored once and in order, whatever happens.
	isIdempotent bool
	hasQoS2      bool
	// getsReasonCodes is true for a clean session of MQTT 5.
	getsReasonCodes bool
	// missesNothing is true if the receiver gets all acknowledged readings, also those from while it was away.
	missesNothing bool
	// excuse is empty unless the sender ends with an error when its broker is off for long. It then names the sender.
	excuse string
	// defect is the client's own defect that this trouble may bring out, or nil.
	defect *clientDefect

	// endedByDefect is the sender or the receiver once that defect has ended the program.
	endedByDefect *program
	// faults fail the test, and remarks do not. The table shows both.
	faults, remarks []string
}

// meterAnswers is what a sender has told its application.
type meterAnswers struct {
	acked  map[string]at
	failed []string
}

func (m *meter) fault(text string) { m.faults = append(m.faults, text) }

func (m *meter) key(number int64) string { return fmt.Sprintf("%s%02d", m.prefix, number%keys) }

func (m *meter) reading(number int64) string { return fmt.Sprintf("%s-%06d", m.key(number), number) }

// isFrom reports whether a reading of any meter has at least the number first.
func isFrom(first int64, reading string) bool {
	_, number, _ := strings.Cut(reading, "-")
	return number >= fmt.Sprintf("%06d", first)
}

// send never waits, because a pipe holds all readings of a test.
func (m *meter) send(number int64) {
	line := m.reading(number)
	if m.takesKeys {
		line = m.key(number) + " " + line
	}
	_, _ = fmt.Fprintln(m.sender.stdin, line) // checkRuns reports a sender that has ended.
}

func (m *meter) answers() meterAnswers {
	m.sender.mu.Lock()
	defer m.sender.mu.Unlock()
	return meterAnswers{acked: maps.Clone(m.sender.acked), failed: slices.Clone(m.sender.failed)}
}

// finalAnswers is answers, but first ends a sender that only answers at its end.
func (m *meter) finalAnswers() meterAnswers {
	if m.answersAtEnd && len(m.faults) == 0 && !m.sender.hasEnded() {
		m.sender.finish()
	}
	return m.answers()
}

// checkRuns gives the meter a fault for each of its programs that has ended without an excuse.
func (m *meter) checkRuns(writesHaveStopped bool) {
	if m.receiver != m.sender && m.receiver.hasEnded() && !m.acceptDefect(m.receiver) {
		m.fault("its receiver has ended")
	}
	if !m.sender.hasEnded() || m.acceptDefect(m.sender) {
		return
	}
	isExcused := m.excuse != "" && writesHaveStopped && m.sender.err != nil
	if !isExcused {
		m.fault("its sender has ended")
	} else if !slices.Contains(m.remarks, m.excuse) {
		m.remarks = append(m.remarks, m.excuse)
	}
}

// goesOnFrom returns an error until the meter has sent and received a reading with at least the number first, and has
// caught up with the earlier readings. If a defect has ended one program, the other program still has to do its part.
func (m *meter) goesOnFrom(first int64) error {
	// The receiver of an excused sender still gets the readings of the other meters.
	isOwnOrAny := func(reading string) bool { return strings.HasPrefix(reading, m.prefix) || m.sender.hasEnded() }
	isNew := func(reading string) bool { return isFrom(first, reading) && isOwnOrAny(reading) }
	answers := m.answers()
	if m.endedByDefect == m.sender {
		return m.hasReceivedAll(answers.acked)
	}
	if !m.answersAtEnd && !slices.ContainsFunc(slices.Collect(maps.Keys(answers.acked)), isNew) {
		return errors.New("sends no more")
	}
	if m.endedByDefect == m.receiver {
		return nil
	}
	received := consumed(m.receiver)
	if !slices.ContainsFunc(slices.Collect(maps.Keys(received)), isNew) {
		return errors.New("receives no more")
	}
	if !m.missesNothing {
		return nil
	}
	for number := range first {
		reading := m.reading(number)
		_, isAcked := answers.acked[reading]
		if isAcked && received[reading] == 0 {
			return fmt.Errorf("has not received reading %d", number)
		}
		namesReading := func(failure string) bool { return strings.HasPrefix(failure, reading) }
		if !isAcked && !m.answersAtEnd && !slices.ContainsFunc(answers.failed, namesReading) {
			return fmt.Errorf("has no answer to reading %d", number)
		}
	}
	return nil
}

// hasReceivedAll returns an error until the receiver has got these readings.
func (m *meter) hasReceivedAll(readings map[string]at) error {
	received := consumed(m.receiver)
	for reading := range readings {
		if received[reading] == 0 {
			return fmt.Errorf("has not received %s", reading)
		}
	}
	return nil
}

// checkLive checks that the copies with QoS 0 of the readings from first to before end have come back.
func (m *meter) checkLive(first, end int64) {
	if m.sender != m.receiver { // mosquitto_pub has one QoS for all its messages.
		return
	}
	missing := 0
	for number := first; number < end; number++ {
		if m.receiver.timesSaid(liveLine+m.reading(number)) == 0 {
			missing++
		}
	}
	m.count(missing, "with QoS 0 missed", true)
}

// checkStored compares the sender's answers with the log.
func (m *meter) checkStored(tr trouble, answers meterAnswers, log storedTopic) {
	if len(answers.acked) == 0 && len(m.faults) == 0 {
		m.fault("has no acknowledgement")
	}
	v := compare(answers.acked, m.prefix, log)
	m.count(len(v.lost), "lost", true)
	m.count(v.twice, "twice", m.isIdempotent || (m.hasQoS2 && tr.isPlanned))
	m.count(v.disordered, "out of order", m.isIdempotent)
	isNodesDoing := func(failure string) bool { return !m.isDroppedByMQTTJS(failure) }
	m.count(len(answers.failed), "given up", !tr.failsReadings && slices.ContainsFunc(answers.failed, isNodesDoing))
	if len(m.faults) > 0 {
		m.sender.t.Logf("%s: lost %q, given up %q", m.name, v.lost, answers.failed)
	}
}

// checkGivesNothingUpFrom finds a sender that has gone on with only some of its partitions.
func (m *meter) checkGivesNothingUpFrom(first int64, answers meterAnswers) {
	if m.topic == mqttLog {
		return
	}
	late := 0
	for _, failure := range answers.failed {
		if isFrom(first, failure) {
			late++
		}
	}
	m.count(late, "given up after the trouble", true)
}

// count notes what has happened to some readings, if to any.
func (m *meter) count(readings int, what string, isFault bool) {
	if readings == 0 {
		return
	}
	text := fmt.Sprint(readings, " ", what)
	if isFault {
		m.fault(text)
	} else {
		m.remarks = append(m.remarks, text)
	}
}

func (m *meter) cell(waited time.Duration) string {
	if len(m.faults) > 0 {
		return "FAILED: " + strings.Join(m.faults, ", ")
	}
	seconds := fmt.Sprintf("%.0f", waited.Seconds())
	if len(m.remarks) == 0 {
		return seconds
	}
	return seconds + " (" + strings.Join(m.remarks, ", ") + ")"
}
