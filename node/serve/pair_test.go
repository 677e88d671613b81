package serve

import (
	"strings"
	"testing"

	"edged/node/metadata"
	"edged/record"
)

// twoNodes returns the metadata of the nodes a and b with one partition, and of the witness w.
func twoNodes(t *testing.T, secondStale bool, more ...metadata.Command) *metadata.Picture {
	c := metadata.New(record.KnownFeatures)
	apply := func(cmd metadata.Command) {
		data, err := c.Picture().Encode(cmd)
		if err == nil {
			err, _ = c.Apply(1, data).(error)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	apply(&metadata.InitCluster{Cluster: record.ClusterID{1}})
	apply(&metadata.EnableFeature{Feature: record.StaleMarks})
	apply(&metadata.EnableFeature{Feature: record.Witnesses})
	for i, name := range []string{"a", "b", "w"} {
		apply(&metadata.RegisterNode{NodeInfo: metadata.NodeInfo{
			ID: record.NodeID(i + 1), Instance: record.InstanceID{byte(i + 1)}, Name: name, Witness: name == "w",
		}})
	}
	apply(&metadata.CreateTopic{Name: "t", ID: record.TopicID{1}, Partitions: 1, Replication: 2, Assignments: [][]record.NodeID{{1, 2}}})
	if part := c.Picture().Topic("t").Partitions[0]; secondStale {
		mark := metadata.Mark{Winner: part.Replicas[0], Stale: part.Replicas[1], Number: 1}
		apply(&metadata.MarkStale{Marks: []metadata.GroupMark{{Group: part.Group, Mark: mark}}})
	}
	for _, cmd := range more {
		apply(cmd)
	}
	return c.Picture()
}

// seenBy returns the view of the first of the nodes that are up. Each letter is a node; the leader "-" is none.
func seenBy(p *metadata.Picture, voters, up string, leader rune) pairState {
	id := func(r rune) record.NodeID {
		if r == '-' {
			return record.NoNode
		}
		return record.NodeID(strings.IndexRune("abw", r) + 1)
	}
	s := pairState{p: p, up: map[record.NodeID]bool{}, self: id(rune(up[0])), leader: id(leader)}
	for _, r := range voters {
		s.voters = append(s.voters, id(r))
	}
	for _, r := range up {
		s.up[id(r)] = true
	}
	return s
}

func TestPair_saysWhichNodeMayFailAndWhatToDo(t *testing.T) {
	for _, x := range []struct {
		voters, up          string
		stale               bool
		first, second, well bool
		text                string
	}{
		{"a", "ab", false, false, true, true, "b may fail: a goes on. If a is lost, run on b: edgectl node recover"},
		{"b", "ab", false, false, true, true, "a may fail: b goes on."},
		{"a", "a", true, false, true, false, "a goes on without b. New records are on one disk only."},
		{"a", "b", false, false, false, false, "b waits for a. Check that a is running and reachable. If it is permanently lost, run on b: edgectl node recover"},
		{"ab", "ab", false, false, false, false, "Stop neither."},
		{"abw", "abw", false, true, true, true, "Either a or b may fail"},
		{"abw", "abw", true, false, true, false, "b is not in sync: some records are on the disk of a only. Do not stop a."},
		{"abw", "ab", false, false, false, false, "The witness w is away."},
		{"abw", "bw", true, false, false, false, "b waits for a, which may have newer records."},
		{"abw", "w", false, false, false, false, "a and b are away"},
	} {
		got, _ := describePair(seenBy(twoNodes(t, x.stale), x.voters, x.up, rune(x.up[0])))
		if got.FirstMayFail != x.first || got.SecondMayFail != x.second || got.Well != x.well || (got.OneDisk > 0) != x.stale ||
			!strings.Contains(got.Text, x.text) {
			t.Errorf("%+v: %+v", x, got)
		}
	}
}

func TestPair_promisesNothingWhileALentVoteReturns(t *testing.T) {
	p := twoNodes(t, false, &metadata.LendVote{Node: 1})
	if got, _ := describePair(seenBy(p, "b", "ab", 'b')); got.Well || got.FirstMayFail || got.SecondMayFail {
		t.Errorf("%+v", got)
	}
}

func TestPair_claimsOnlyWhatTheAnsweringNodeKnows(t *testing.T) {
	for _, x := range []struct {
		name, voters, up string
		leader           rune
		stale            bool
		text             string
	}{
		{"the loser of a split", "abw", "bw", '-', false, "b has no connection with a, and has not taken over."},
		{"the loser still names the old leader", "abw", "bw", 'a', false, "b has no connection with a, and has not taken over."},
		{"the winner of a split", "abw", "aw", 'a', true, "a goes on without b."},
		{"the witness lacks a follower", "abw", "wa", 'a', false, "The witness w has no connection with b."},
		{"the witness lacks the leader", "abw", "wb", '-', false, "The witness w has no connection with a."},
		{"the witness knows that b is behind", "abw", "wa", 'a', true, "a goes on without b."},
		{"the first is frozen", "a", "ba", '-', false, "The metadata has no leader. Stop neither a nor b."},
		{"the witness would do", "abw", "a", '-', false, "a waits for a second vote. Check that b or the witness w is running and reachable. If both are permanently lost"},
		{"b stopped after the witness", "abw", "a", '-', true, "Partitions that still have a leader write to one disk only."},
		{"the witness would not do", "abw", "b", '-', true, "b waits for a, which may have newer records. Check that a is running and reachable. If it is"},
	} {
		got, _ := describePair(seenBy(twoNodes(t, x.stale), x.voters, x.up, x.leader))
		if got.Well || !strings.Contains(got.Text, x.text) ||
			(x.leader == '-' && (got.FirstMayFail || got.SecondMayFail)) {
			t.Errorf("%s: %+v", x.name, got)
		}
	}
}

func TestPair_hasFieldsForWhatItsTextSays(t *testing.T) {
	for up, want := range map[string]struct {
		state   string
		toCheck [2]record.NodeID
	}{
		"abw": {state: "Either a or b may fail: the other goes on, with the vote of the witness."},
		"ab":  {"The witness w is away.", [2]record.NodeID{3}},
		"a":   {"a waits for a second vote.", [2]record.NodeID{2, 3}},
		"w":   {"a and b are away, and only they hold records.", [2]record.NodeID{1, 2}},
	} {
		pair, state := describePair(seenBy(twoNodes(t, false), "abw", up, rune(up[0])))
		toCheck := [2]record.NodeID{pair.ToCheck, pair.AlsoToCheck}
		if state != want.state || toCheck != want.toCheck || !strings.HasPrefix(pair.Text, state) {
			t.Errorf("with %s: %q, %+v", up, state, pair)
		}
	}
}

func TestPair_takesNoFounderThatIsNotRegisteredForAWitness(t *testing.T) {
	const founder = 4
	s := seenBy(twoNodes(t, false), "ab", "ab", 'a')
	s.voters = append(s.voters, founder)
	s.up[founder] = true
	if got, state := describePair(s); got.Text != "" || state != "" {
		t.Errorf("%+v", got)
	}
}
