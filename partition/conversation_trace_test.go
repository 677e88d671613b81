package partition

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"edged/record"

	pb "go.etcd.io/raft/v3/raftpb"
)

// trace lets time pass, and prints each Raft message of the partition when a node sends it. The times count from the
// start of the command. The heartbeats between nodes belong to no partition, and are left out.
func (c *conversation) trace(d time.Duration) {
	began := c.now
	note := func(text string) { c.say("%4d ms  %s", (c.now - began).Milliseconds(), text) }
	c.onMessage = func(g record.GroupID, m *pb.Message) {
		if g == spoken {
			from, to := record.ReplicaID(m.GetFrom()).Node(), record.ReplicaID(m.GetTo()).Node()
			note(fmt.Sprintf("%d->%d %s, epoch %d%s", from, to, m.GetType(), m.GetTerm(), detailsOf(m)))
		}
	}
	defer func() { c.onMessage = nil }()

	for c.now < began+d {
		before := c.leader(spoken)
		c.run(time.Millisecond)
		if leader := c.leader(spoken); leader >= 0 && leader != before {
			note(fmt.Sprintf("node %d serves", leader+1))
		}
	}
}

// detailsOf words the fields that matter in a message of its type.
func detailsOf(m *pb.Message) string {
	if m.GetReject() {
		return ": refused"
	}
	switch m.GetType() {
	case pb.MsgPreVote, pb.MsgVote:
		return fmt.Sprintf(": my log ends with entry %d of epoch %d", m.GetIndex(), m.GetLogTerm())
	case pb.MsgPreVoteResp, pb.MsgVoteResp:
		return ": granted"
	case pb.MsgApp:
		entries := ""
		for _, e := range m.GetEntries() {
			entries += fmt.Sprintf("entry %d, ", e.GetIndex())
		}
		return fmt.Sprintf(": %scommit index %d", entries, m.GetCommit())
	case pb.MsgAppResp:
		return fmt.Sprintf(": I have entry %d", m.GetIndex())
	}
	return ""
}

func TestConversations_theDesignShowsARealElection(t *testing.T) {
	script, err := os.ReadFile("testdata/election.txt")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../docs/design/election.md")
	if err != nil {
		t.Fatal(err)
	}
	if played := converse(t, string(script)); !strings.Contains(string(page), "```text\n"+played+"```") {
		t.Errorf("the example of docs/design/election.md is not this:\n%s", played)
	}
}
