package split

import (
	"net"
	"strings"
	"testing"

	"edged/internal/finding"
	"edged/node/metadata"
	"edged/record"
)

// half returns a named node of cluster 1 that has removed another node.
func half(t *testing.T, name string, removed record.NodeID, members ...record.NodeID) *fakeNode {
	f := open(t, 1, members...)
	f.party.Member = Member{Node: members[0], Name: name, Addr: name + ":7400"}
	f.party.Members[0] = f.party.Member
	f.party.Dir = "/srv/private"
	f.bans = map[record.NodeID]bool{removed: true}
	return f
}

// inquire lets a node ask another node, and then make the visit that its Run would make. The other node knows the
// secret of the asking node.
func inquire(t *testing.T, asker, asked *fakeNode) {
	secret := metadata.SecretSum{1}
	asker.dial = func(string) net.Conn { return inquiryAt(t, asked, secret) }
	if asker.AskRemoved(asker.dial(""), asked.party.Member, &secret, false) {
		t.Error("the other half counts as a member")
	}
	for len(asker.suspects) > 0 {
		asker.exchangeAll(t.Context(), []Peer{<-asker.suspects})
	}
}

func TestHalves_withOtherKeysNameEachOtherAndTheRemedy(t *testing.T) {
	a, b := half(t, "pi1", 2, 1), half(t, "pi2", 1, 2)
	inquire(t, a, b)
	for _, f := range []*fakeNode{a, b} {
		said := strings.Join(finding.Lines(f.Findings()), "\n")
		parts := []string{"each has removed the other", `"pi1" at pi1:7400`, `"pi2" at pi2:7400`, "give-up"}
		for _, want := range parts {
			if !strings.Contains(said, want) || len(f.Findings()) != 1 || f.halted {
				t.Errorf("%s lacks %q, or has stopped: %s", f.party.Name, want, said)
			}
		}
	}
	if r := b.currentRivals()[0]; r.Dir != "" || r.Socket != "" {
		t.Errorf("a half without credentials learns paths: %+v", r.Party)
	}
	giveUp(t, b)
	if a.halted || !b.halted {
		t.Errorf("stopped: %v and %v", a.halted, b.halted)
	}
}

func TestHalves_aNodeThatHasJoinedOnlyOneHalfStopsNobody(t *testing.T) {
	a, later := half(t, "pi1", 2, 1), half(t, "pi3", 1, 3, 2)
	inquire(t, a, later)
	if a.halted || later.halted || len(a.currentRivals()) != 1 || len(later.currentRivals()) != 1 {
		t.Errorf("stopped: %v and %v; the rivals are %v and %v", a.halted, later.halted, a.rivals, later.rivals)
	}
}

func TestHalves_aNodeThatHasRemovedOnlyOthersStops(t *testing.T) {
	removed, cluster := half(t, "pi1", 7, 1, 2), half(t, "pi2", 1, 2)
	inquire(t, removed, cluster)
	if !removed.halted || len(cluster.currentRivals()) > 0 {
		t.Errorf("stopped: %v; the rivals are %v", removed.halted, cluster.rivals)
	}
}

func TestIsOtherHalf_needsARemovalOnEachSide(t *testing.T) {
	f := half(t, "pi1", 2, 1)
	for _, c := range []struct {
		asker, hasRemoved record.NodeID
		want              bool
	}{{asker: 2, hasRemoved: 1, want: true}, {asker: 3, hasRemoved: 1}, {asker: 2, hasRemoved: 7}} {
		q := inquiry{Banned: []record.NodeID{c.hasRemoved}}
		if got := f.isOtherHalf(f.party, q, Member{Node: c.asker}); got != c.want {
			t.Errorf("%+v is the other half: %v", c, got)
		}
	}
}
