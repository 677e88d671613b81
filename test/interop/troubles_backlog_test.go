//go:build linux && (amd64 || arm64)

package interop

import (
	"errors"
	"fmt"
	"time"
)

const (
	// wornFlush is how long a flush takes during the restarts.
	wornFlush = 80 * time.Millisecond
	// backlogReadings is twice what Paho has in flight. A node writes them one at a time, which outlasts its stop.
	backlogReadings = 40
)

// startBacklogMeters starts a persistent Paho session with QoS 2 for each version of MQTT.
func (s *troubledSite) startBacklogMeters() {
	paho := installClients(s.t, "paho")["paho"]
	paho.argv = []string{paho.argv[0], "meter.py"}
	for i, version := range []string{"3.1.1", "5"} {
		m := &meter{
			name:   fmt.Sprintf("Paho %s, persistent, QoS 2, backlog", version),
			prefix: fmt.Sprintf("b%02dk", i), topic: mqttLog, hasQoS2: true,
		}
		s.connectScript(m, paho, mqttVariant{version, "persistent", "2"})
		s.backlogs = append(s.backlogs, m)
	}
}

// sendBacklogs hands each meter its backlog for a restart. Restarts count from 0. It returns when the node has begun
// to acknowledge that backlog, and still has most of it to write.
func (s *troubledSite) sendBacklogs(restart int) {
	s.awaitBacklogs()
	before := restart * backlogReadings
	for _, m := range s.backlogs {
		for i := range backlogReadings {
			m.send(int64(before + i))
		}
	}
	s.backlogSent = before + backlogReadings
	for _, m := range s.backlogs {
		eventually(s.t, m.name+" has an acknowledgement", func() error { return m.hasAcknowledged(before + 1) })
	}
}

// awaitBacklogs waits until all backlogs are acknowledged, and returns how long each meter has taken.
func (s *troubledSite) awaitBacklogs() map[*meter]time.Duration {
	began := time.Now()
	waited := map[*meter]time.Duration{}
	for _, m := range s.backlogs {
		if err := await(recoversWithin, func() error { return m.hasAcknowledged(s.backlogSent) }); err != nil {
			m.fault(err.Error())
		}
		waited[m] = time.Since(began)
	}
	return waited
}

// hasAcknowledged returns an error until so many readings are acknowledged.
func (m *meter) hasAcknowledged(readings int) error {
	if len(m.answers().acked) < readings {
		return errors.New("has no answer to its backlog")
	}
	return nil
}
