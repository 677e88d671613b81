package meet

import (
	"slices"
	"testing"
	"time"

	"edged/gossip"
	"edged/node/metadata"
	"edged/node/security/pairing"
	"edged/record"
)

var cluster = record.ClusterID{1}

// threeNodes returns the site as node 1 sees it. Node 4 was removed.
func threeNodes() Site {
	s := Site{
		Self: 1, Cluster: cluster, HasSecret: true, HasCertificate: true,
		Connected: map[record.NodeID]bool{1: true, 2: true, 3: true},
		KeepsOut:  func(id record.NodeID) bool { return id == 4 },
		Roster: func() []pairing.Member {
			return []pairing.Member{{ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}, {ID: 4, Addr: "d", Removed: true}}
		},
	}
	for i, addr := range []string{"a", "b", "c"} {
		info := metadata.NodeInfo{ID: record.NodeID(i + 1), NativeAddr: addr}
		s.Nodes = append(s.Nodes, &metadata.Node{NodeInfo: info})
	}
	return s
}

func member(id record.NodeID, host string, isAlive bool) gossip.Member {
	return gossip.Member{Meta: gossip.Meta{Node: id, Cluster: cluster, NativePort: 7400}, Host: host, Alive: isAlive}
}

func TestMissing_looksOnlyForNodesThatMayHaveAnotherSecret(t *testing.T) {
	lose := func(s *Site) { delete(s.Connected, 3) }
	for name, c := range map[string]struct {
		change   func(*Site)
		gossiped []gossip.Member
		want     []string
	}{
		"a whole site":              {change: func(*Site) {}},
		"a silent member":           {change: lose, want: []string{"c"}},
		"a member that gossips":     {change: lose, gossiped: []gossip.Member{member(3, "c", true)}},
		"a member that is banned":   {change: func(s *Site) { s.Nodes[2].ID = 4 }},
		"a site without a secret":   {change: func(s *Site) { lose(s); s.HasSecret = false }},
		"an old disk":               {change: func(s *Site) { s.Nodes = nil }, want: []string{"b", "c"}},
		"a node without a cluster":  {change: func(s *Site) { s.Nodes = nil; s.Cluster = record.ClusterID{} }},
		"a site that was recovered": {change: func(s *Site) { s.Recovered = true }, want: []string{"d"}},
	} {
		site := threeNodes()
		c.change(&site)
		if got, isMissing := site.missing(c.gossiped); !slices.Equal(got, c.want) || isMissing != (c.want != nil) {
			t.Errorf("%s: %q, %v", name, got, isMissing)
		}
	}
}

func TestUnheard_leavesOutRepeatsAndLiveMembers(t *testing.T) {
	gossiped := []gossip.Member{member(2, "b", true), member(3, "c", false)}
	if got := unheard([]string{"c:7400", "b:7400", "c:7400"}, gossiped); !slices.Equal(got, []string{"c:7400"}) {
		t.Error(got)
	}
}

func TestMeetings_standInForGossipUntilItHearsTheNodeOrAMinuteHasPassed(t *testing.T) {
	now := time.Now()
	stranger := member(5, "new", true)
	stranger.Cluster = record.ClusterID{2}
	hosts := func(gossiped gossip.Member, after time.Duration) (all []string) {
		met := meetings{}
		others := []gossip.Member{member(1, "new", true), member(2, "new", true), member(3, "new", false),
			member(4, "new", true), stranger}
		met.note(threeNodes(), others, now)
		met.expire([]gossip.Member{gossiped}, now.Add(after))
		for _, m := range met.over([]gossip.Member{gossiped}) {
			all = append(all, m.Host)
		}
		return all
	}
	for want, got := range map[string][]string{
		"new":   hosts(member(2, "old", false), meetingLasts),
		"old":   hosts(member(2, "old", false), meetingLasts+time.Second),
		"newer": hosts(member(2, "newer", true), 0),
	} {
		if !slices.Equal(got, []string{want}) {
			t.Errorf("the nodes are at %q, want %q", got, want)
		}
	}
}
