package partition

import (
	"errors"
	"testing"
	"time"

	"edged/record"
)

// A client without idempotence repeats a record whose outcome is unknown, and may so double it.
func TestResign_leavesNoOutcomeUnknownOnSlowDisks(t *testing.T) {
	const step, stepsBetweenRecords = 20 * time.Millisecond, 5
	for syncTakes := 100 * time.Millisecond; syncTakes <= 700*time.Millisecond; syncTakes += 50 * time.Millisecond {
		s := newSim(t, 7, 3)
		s.ready(1)
		s.put(1, 1)
		old := s.leader(1)
		epoch := s.epoch(old, 1)
		for i := range s.nodes {
			s.nodes[i].slow = syncTakes
		}
		var sent []*simRecord
		write := func(lasts Time, each func()) {
			for i := range int(lasts / step) {
				if i%stepsBetweenRecords == 0 {
					sent = append(sent, s.newRecord(1, AcksAll))
					s.produce(old, sent[len(sent)-1])
				}
				each()
				s.run(step)
			}
		}
		write(3*time.Second, func() {})
		s.step(old, Resign{})
		write(8*syncTakes+time.Second, func() { s.nodes[old].core.Transferring() })

		for _, r := range sent {
			if errors.Is(r.err, record.ErrInterrupted) {
				t.Errorf("with syncs of %v, the outcome of %s is unknown", syncTakes, r.value)
				break
			}
		}
		if next := s.leader(1); next < 0 || next == old {
			t.Errorf("with syncs of %v, node %d leads", syncTakes, next)
		} else if elections := s.epoch(next, 1) - epoch; elections != 1 {
			t.Errorf("with syncs of %v, the handover has taken %d elections", syncTakes, elections)
		}
	}
}
