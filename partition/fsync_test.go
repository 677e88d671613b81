package partition

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Law 5. A power cut would take back what an earlier message had promised.
func TestSave_votesAndAppendResponsesWaitForTheDisk(t *testing.T) {
	for _, promise := range []pb.MessageType{pb.MsgAppResp, pb.MsgVoteResp} {
		t.Run(promise.String(), func(t *testing.T) {
			s, leader := settledTrio(t, 1)
			for _, n := range s.nodes {
				n.slow = 50 * time.Millisecond
			}
			sent := false
			s.faults.tap = func(f simFrame) bool {
				m := raftIn(f, promise)
				if m == nil || m.GetReject() {
					return false
				}
				sent = true
				stored := s.nodes[f.from].store.groups[1]
				if stored.state.HardState.Term < m.GetTerm() || stored.last() < m.GetIndex() {
					s.fail("%v of term %d with entry %d left before its save", promise, m.GetTerm(), m.GetIndex())
				}
				return false
			}
			s.put(1, 1)
			s.crash(leader, true)
			s.await("a new leader", 2*time.Second, s.led(1))
			if !sent {
				t.Errorf("no %v was sent", promise)
			}
		})
	}
}
