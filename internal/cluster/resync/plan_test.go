package resync

import (
	"fmt"
	"testing"

	"edged/internal/cluster/lineage"
	"edged/internal/cluster/split"
	"edged/metadata"
	"edged/record"
)

// site is a survey by node 1, whose disk is old. There is one partition. Old logs have 20 entries, healthy ones 30.
type site struct {
	*survey
	part *metadata.Partition
}

type nodes = []record.NodeID

func newSite(t *testing.T, count record.NodeID, voters, holders nodes) site {
	t.Helper()
	c, cmds := metadata.New(), []metadata.Command{&metadata.InitCluster{Cluster: record.ClusterID{1}, Name: "edge"}}
	for id := record.NodeID(1); id <= count; id++ {
		cmds = append(cmds, &metadata.RegisterNode{NodeInfo: metadata.NodeInfo{ID: id, Instance: record.InstanceID{byte(id)}, Name: fmt.Sprint("pi", id)}})
	}
	for i, cmd := range append(cmds, &metadata.CreateTopic{Name: "t", ID: record.TopicID{1}, Partitions: 1, Assignments: []nodes{holders}}) {
		b, err := c.Picture().Encode(cmd)
		if err == nil {
			err, _ = c.Apply(uint64(i+1), b).(error)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	s := site{&survey{self: 1, picture: c.Picture(), reports: map[record.NodeID]report{}, unshared: []lineage.Run{{ID: 9, Start: 100}}},
		c.Picture().Topic("t").Partitions[0]}
	log := replica{Term: 3, End: lineage.Position{Term: 3, Index: 30}}
	for _, id := range voters {
		log.Voters = append(log.Voters, metadata.MetadataReplica(id))
	}
	for id := record.NodeID(1); id <= count; id++ {
		log.ID = metadata.MetadataReplica(id)
		s.reports[id] = report{Replicas: map[record.GroupID]replica{record.MetadataGroup: log}, History: lineage.Table{Nodes: map[record.NodeID]lineage.Lineage{}}}
	}
	for _, log.ID = range s.part.Replicas {
		log.Voters = s.part.Replicas
		s.reports[log.ID.Node()].Replicas[s.part.Group] = log
	}
	s.makeOld(1)
	return s
}

func (s site) makeOld(id record.NodeID) {
	r := s.reports[id]
	for g, log := range r.Replicas {
		r.Replicas[g] = replica{ID: log.ID, Term: 2, End: lineage.Position{Term: 2, Index: 20}, Old: true}
	}
	r.Old = true
	s.reports[id] = r
}

func (s site) change(id record.NodeID, f func(*replica)) {
	r := s.reports[id].Replicas[s.part.Group]
	f(&r)
	s.reports[id].Replicas[s.part.Group] = r
}

func (s site) wentOn(records int64) {
	s.change(1, func(r *replica) { r.Changed = true })
	s.taken = map[split.Range]int64{{Group: s.part.Group}: records}
}

// replacedAt says that an image has taken the node's place, and that a recovery has followed.
func (s site) replacedAt(sequence uint64) {
	s.reports[2].History.Nodes[1] = lineage.Lineage{Incarnation: 1, Reached: []uint64{sequence}}
	s.change(2, func(r *replica) { r.End.Term += metadata.TermSkip })
}

func (s site) outcome() string {
	p, err := s.plan()
	if err != nil {
		return err.Error()
	}
	var text string
	if p.fork != nil {
		text = fmt.Sprintf("stops with %d records", p.fork.Records)
	} else {
		own := p.replicas[1]
		text = fmt.Sprintf("%s, term %d, floor %v", map[bool]string{false: "keeps", true: "empties"}[own.empty], own.term, own.floor)
	}
	if p.takeover.Term > 0 {
		text += fmt.Sprintf(", metadata to %d", p.coordinator)
	}
	for _, r := range p.takeover.Partitions {
		text += fmt.Sprintf(", partition to %d", r.Node)
	}
	return text
}

func TestPlan(t *testing.T) {
	three, two, nothing := nodes{1, 2, 3}, nodes{1, 2}, func(site) {}
	const catchesUp = "keeps, term 4, floor {3 30}"
	for _, c := range []struct {
		name            string
		count           record.NodeID
		voters, holders nodes
		change          func(site)
		want            string
	}{
		{"one of three", 3, three, three, nothing, catchesUp},
		{"the second of two", 2, nodes{2}, two, nothing, catchesUp},
		{"one of two with a witness", 3, three, two, nothing, catchesUp},
		{"a bystander is away", 4, three, three, func(s site) { delete(s.reports, 4) }, catchesUp},
		{"the first of two", 2, nodes{1}, two, nothing, "keeps, term 4, floor {50003 0}, metadata to 2, partition to 2"},
		{"two of three", 3, three, three, func(s site) { s.makeOld(2) }, "keeps, term 4, floor {50003 0}, metadata to 3, partition to 3"},
		{"the winner of a mark", 3, three, two, func(s site) {
			s.part.Mark = metadata.Mark{Winner: s.part.Replicas[0], Stale: s.part.Replicas[1], Number: 1}
		}, "keeps, term 4, floor {50003 0}, partition to 2"},
		{"the image is ahead of its partner", 2, nodes{1}, two, func(s site) {
			s.wentOn(0)
			s.change(2, func(r *replica) { r.End = lineage.Position{Term: 2, Index: 15} })
		}, "keeps, term 4, floor {50002 0}, metadata to 2, partition to 1"},
		{"the only replica", 3, three, nodes{1}, func(s site) { s.wentOn(5) }, "keeps, term 3, floor {50002 0}, partition to 1"},
		{"a replica from after the image", 3, three, three, func(s site) { delete(s.reports[1].Replicas, s.part.Group) }, "empties, term 4, floor {3 30}"},
		{"went on without records", 3, three, three, func(s site) { s.wentOn(0) }, "empties, term 4, floor {3 30}"},
		{"went on with records", 3, three, three, func(s site) { s.wentOn(5) }, "stops with 5 records"},
		{"the first of two went on with records", 2, nodes{1}, two, func(s site) { s.wentOn(5) }, "stops with 5 records, metadata to 2, partition to 2"},
		{"went on with a healthy node", 3, three, three, func(s site) {
			s.wentOn(0)
			s.reports[3].History.Nodes[1] = lineage.Lineage{Runs: s.unshared}
		}, "stops with 0 records"},
		{"the same image again", 2, nodes{2}, two, func(s site) { s.replacedAt(150) }, "keeps, term 4, floor {100003 30}"},
		{"the card that the image has replaced", 2, nodes{2}, two, func(s site) { s.replacedAt(100) }, "stops with 0 records"},
		{"a voter is away", 3, three, three, func(s site) { delete(s.reports, 3) }, "it waits for pi3, which may have newer records"},
		{"the partner is damaged", 3, three, two, func(s site) { s.change(2, func(r *replica) { r.Damaged = true }) },
			"pi2 has a damaged replica, which may have newer records"},
		{"half of the voters are healthy", 2, two, two, nothing, "keeps, term 4, floor {50003 0}, metadata to 2, partition to 2"},
		{"its own log is the longest", 3, three, three, func(s site) { s.change(1, func(r *replica) { r.End.Term = 4 }) }, catchesUp},
		{"a removed replica has the longest log", 3, nodes{1}, two, func(s site) {
			s.reports[3].Replicas[s.part.Group] = replica{ID: record.MakeReplicaID(3, 1), End: lineage.Position{Term: 3, Index: 99}}
		}, "keeps, term 4, floor {50003 0}, metadata to 2, partition to 2"},
		{"the only replica is damaged", 3, three, nodes{1}, func(s site) { s.change(1, func(r *replica) { r.Damaged = true }) },
			"the only replica of t/0 is damaged; save it with `edgectl dump`, and delete the topic"},
		{"the first of two is damaged", 2, nodes{1}, two, func(s site) { s.change(1, func(r *replica) { r.Damaged = true }) },
			"empties, term 4, floor {50003 0}, metadata to 2, partition to 2"},
		{"the only replica has lost its new records", 3, three, nodes{1}, func(s site) {
			s.wentOn(5)
			s.change(1, func(r *replica) { r.End = lineage.Position{} })
		}, "stops with 5 records"},
		{"a misled node takes nothing over", 2, nodes{1}, two, func(s site) {
			s.wentOn(0)
			s.reports[2].History.Nodes[1] = lineage.Lineage{Runs: s.unshared}
		}, "stops with 0 records"},
		{"another old disk", 3, three, three, func(s site) { s.reports[3].History.Nodes[2] = lineage.Lineage{Incarnation: 1} },
			"pi2 has an old disk too, and has not noticed yet"},
	} {
		s := newSite(t, c.count, c.voters, c.holders)
		if c.change(s); s.outcome() != c.want {
			t.Errorf("%s: %s\nwant: %s", c.name, s.outcome(), c.want)
		}
	}
}

func TestPlan_discardsOldMetadataAndUnknownReplicas(t *testing.T) {
	s := newSite(t, 2, nodes{2}, nodes{1, 2})
	s.reports[1].Replicas[999] = replica{ID: record.MakeReplicaID(1, 1)}
	if p, err := s.plan(); err != nil || !p.replicas[0].empty || len(p.remove) != 1 || p.remove[0] != 999 {
		t.Errorf("%+v, %v", p, err)
	}
}

func TestPlan_trustsOnlyTheOffsetsOfAHealthyLog(t *testing.T) {
	for name, c := range map[string]struct {
		change   func(*replica)
		outdated bool
	}{
		"healthy":    {func(*replica) {}, false},
		"old":        {func(r *replica) { r.Old = true }, true},
		"unfinished": {func(r *replica) { r.Unfinished = true }, true},
		"empty":      {func(r *replica) { r.End.Index = 0 }, true},
	} {
		s := newSite(t, 2, nodes{1}, nodes{1, 2})
		s.change(2, c.change)
		if p, err := s.plan(); err != nil || p.takeover.Partitions[0].Outdated != c.outdated {
			t.Errorf("%s: %+v, %v", name, p.takeover, err)
		}
	}
}
