package partition

import (
	"strings"
	"testing"
	"time"
)

// leaderChanges collects from now on the changes of leader that each node sees.
func (s *sim) leaderChanges() [][]LeaderChange {
	seen := make([][]LeaderChange, len(s.nodes))
	for i, n := range s.nodes {
		n.core.cfg.OnLeader = func(c LeaderChange) { seen[i] = append(seen[i], c) }
	}
	return seen
}

func TestHandover_eachNodeNamesItsCause(t *testing.T) {
	for cause, begin := range map[string]func(*sim){
		"leadership was transferred": func(s *sim) { s.transfer(1) },
		"the leader is stopping":     func(s *sim) { s.nodes[0].core.resign() },
		"the disk of node 1 is full": func(s *sim) { s.nodes[0].core.transferAll(causeFullDisk) },
	} {
		s := newSim(t, 1, 3)
		s.ready(1)
		s.put(1, 1)
		seen := s.leaderChanges()
		begin(s)
		s.flush(0)
		s.run(time.Second)
		for node, changes := range seen {
			if len(changes) == 0 {
				t.Errorf("%s: node %d has seen no change", cause, node)
			}
			for _, c := range changes {
				if !c.Handover || c.Silence != 0 || !strings.HasSuffix(c.Reason, cause) {
					t.Errorf("%s: node %d has seen %+v", cause, node, c)
				}
			}
		}
	}
}

func TestLeaderChange_saysHowLongTheLeaderWasSilent(t *testing.T) {
	for name, c := range map[string]struct {
		fail        func(*sim)
		least, most Time
	}{
		"frozen": {func(s *sim) { s.pause(0) }, 2 * time.Second, 4 * time.Second},
		"killed": {func(s *sim) { s.crash(0, true) }, 0, 0},
	} {
		s := newSim(t, 1, 3)
		s.ready(1)
		s.run(10 * time.Second)
		seen := s.leaderChanges()
		c.fail(s)
		s.run(5 * time.Second)
		for _, changes := range seen[1:] {
			lost, elected := changes[0], changes[len(changes)-1]
			if lost.Silence < c.least || lost.Silence > c.most || elected.Silence != 0 || elected.Handover {
				t.Errorf("%s: %+v", name, changes)
			}
		}
	}
}
