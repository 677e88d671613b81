package sim

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	lawOneOwner   = "a partition has one owner in a generation of its group"
	lawCommitKept = "a new owner starts at the last acknowledged commit or a later one, and fences the old owner"
)

const (
	memberGroup   = "members"
	memberSession = 6 * time.Second
)

// memberLedger is what the members of a classic consumer group were told. They compete for partition a/0.
type memberLedger struct {
	w *world

	mu      sync.Mutex
	offset  int64            // the last that was sent; each commit has a higher one
	owners  map[int32]string // by generation
	started map[int32]int64  // the offset that the owner of a generation fetched
	acked   map[int32]int64  // its last acknowledged commit
}

// groupMember joins, commits while it owns the partition, and now and then leaves without a word.
type groupMember struct {
	*memberLedger
	kafka      *kafkaClient
	id         string
	generation int32
	joined     bool
	owns       bool
}

func startMembers(w *world) {
	g := &memberLedger{w: w, owners: map[int32]string{}, started: map[int32]int64{}, acked: map[int32]int64{}}
	for i := range uint64(3) {
		m := &groupMember{memberLedger: g, kafka: newKafkaClient(w, 7200+i)}
		m.kafka.patience = memberSession + requestTimeout // a join waits for the other members
		w.clients.Go(m.run)
	}
}

func (m *groupMember) run() {
	defer m.kafka.close()
	for m.w.sleep(200 * time.Millisecond) {
		m.step()
		switch k := m.kafka.rng.IntN(200); {
		case k == 0:
			m.id, m.joined = "", false
		case k < 20:
			m.joined = false // a leader that joins again causes a rebalance
		}
	}
	if !m.w.await(settleWithin, m.step) {
		m.w.fail(lawCatchUp, "a member finds no stable generation of its group")
	}
}

// step joins if necessary, and reports whether a heartbeat or a commit then succeeded.
func (m *groupMember) step() bool {
	if !m.joined && !m.join() {
		return false
	}
	if m.owns {
		m.joined = m.commit()
	} else {
		_, m.joined = m.ask(&kmsg.HeartbeatRequest{Version: 1, Group: memberGroup, Generation: m.generation, MemberID: m.id})
	}
	return m.joined
}

func (m *groupMember) ask(req kmsg.Request) (kmsg.Response, bool) {
	resp, code := m.kafka.ask(coordinated{key: memberGroup}, req)
	if code == kerr.UnknownMemberID.Code {
		m.id = ""
	}
	return resp, code == 0
}

// join gets an assignment, which is the id of the owner. The owner then fetches its offset.
func (m *groupMember) join() bool {
	timeout := int32(memberSession.Milliseconds())
	resp, ok := m.ask(&kmsg.JoinGroupRequest{
		Version: 2, Group: memberGroup, SessionTimeoutMillis: timeout, RebalanceTimeoutMillis: timeout, MemberID: m.id,
		ProtocolType: "sim", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "any"}},
	})
	if !ok {
		return false
	}
	joined := resp.(*kmsg.JoinGroupResponse)
	m.id, m.generation = joined.MemberID, joined.Generation
	req := &kmsg.SyncGroupRequest{Version: 1, Group: memberGroup, Generation: m.generation, MemberID: m.id}
	k := m.kafka.rng.IntN(max(1, len(joined.Members)))
	for _, o := range joined.Members {
		req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: o.MemberID, MemberAssignment: []byte(joined.Members[k].MemberID)})
	}
	if resp, ok = m.ask(req); !ok {
		return false
	}
	owner := string(resp.(*kmsg.SyncGroupResponse).MemberAssignment)
	m.assigned(m.generation, owner)
	if m.owns = owner == m.id; !m.owns {
		return true
	}
	resp, ok = m.ask(&kmsg.OffsetFetchRequest{Version: 3, Group: memberGroup, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "a", Partitions: []int32{0}}}})
	if ok {
		m.note(m.started, m.generation, resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset)
	}
	return ok
}

func (m *groupMember) commit() bool {
	m.mu.Lock()
	m.offset++
	offset := m.offset
	m.mu.Unlock()
	resp, ok := m.ask(&kmsg.OffsetCommitRequest{
		Version: 5, Group: memberGroup, Generation: m.generation, MemberID: m.id,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "a", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}},
	})
	if ok {
		m.note(m.acked, m.generation, offset)
	} else if resp == nil {
		m.id = "" // the commit may still arrive; a new generation keeps it from overwriting a later one
	}
	return ok
}

func (g *memberLedger) assigned(generation int32, owner string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.w.story.tell(memberGroup, "generation %d: %s owns the partition; %d commits were sent", generation, owner, g.offset)
	if len(g.acked) == 0 { // an empty group without offsets may be deleted, and count its generations again
		clear(g.owners)
		clear(g.started)
	}
	if other, ok := g.owners[generation]; ok && other != owner {
		g.w.fail(lawOneOwner, "generation %d has the owners %q and %q", generation, other, owner)
	}
	g.owners[generation] = owner
}

// note adds an offset to started or acked, and compares the two.
func (g *memberLedger) note(to map[int32]int64, generation int32, offset int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	to[generation] = offset
	for later, start := range g.started {
		for earlier, commit := range g.acked {
			if earlier < later && start < commit {
				g.w.fail(lawCommitKept, "generation %d started at offset %d, but generation %d committed %d", later, start, earlier, commit)
			}
		}
	}
}
