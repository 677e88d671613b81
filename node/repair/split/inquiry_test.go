package split

import (
	"encoding/json"
	"net"
	"strings"
	"testing"

	"edged/internal/finding"
	"edged/node/metadata"
	"edged/record"
)

// inquiryAt returns a connection on which a node answers one inquiry.
func inquiryAt(t *testing.T, f *fakeNode, secrets ...metadata.SecretSum) net.Conn {
	near, far := net.Pipe()
	served := make(chan error, 1)
	go func() { served <- f.ServeInquiry(far, Door{Host: "10.0.0.2", Secrets: secrets}) }()
	t.Cleanup(func() { must(t, <-served) })
	return near
}

func TestInquiry_stopsANodeOnlyWithProofOfItsPresentSecret(t *testing.T) {
	old, present := metadata.SecretSum{1}, metadata.SecretSum{2}
	for name, c := range map[string]struct {
		cluster byte
		removed bool
		knows   []metadata.SecretSum
		has     metadata.SecretSum
		stops   bool
	}{
		"the cluster has replaced the secret": {1, true, []metadata.SecretSum{present, old}, old, true},
		"the node is still a member":          {1, false, []metadata.SecretSum{present, old}, old, false},
		"the other has only the old secret":   {1, true, []metadata.SecretSum{old}, present, false},
		"the other has no secret":             {1, true, nil, present, false},
		"the other is a restored copy":        {2, true, []metadata.SecretSum{old}, old, false},
	} {
		t.Run(name, func(t *testing.T) {
			asker, asked := open(t, 1, 2, 1), open(t, c.cluster, 1)
			asked.bans = map[record.NodeID]bool{2: c.removed}
			asker.AskRemoved(inquiryAt(t, asked, c.knows...), asked.party.Member, &c.has, false)
			if asker.halted != c.stops || asked.halted {
				t.Errorf("stopped: the asking node %v, the other %v", asker.halted, asked.halted)
			}
			if said := strings.Join(finding.Lines(asked.Findings()), ""); strings.Contains(said,
				"a removed node") != c.removed {
				t.Errorf("the other says %q", said)
			}
		})
	}
}

func TestInquiry_aNoticeFitsOnlyItsOwnQuestion(t *testing.T) {
	asker := open(t, 1, 2)
	self := asker.party
	first, second := asker.newInquiry(self), asker.newInquiry(self)
	secret := metadata.SecretSum{1}
	if string(first.notice(secret, self.Cluster, 1)) == string(second.notice(secret, self.Cluster, 1)) {
		t.Error("an answer can be replayed")
	}
}

func TestInquiry_aCopyWithoutCredentialsLearnsOnlyANameAndStopsNobody(t *testing.T) {
	original, restored := open(t, 1, 1), open(t, 2, 9).self()
	original.party.Dir = "/srv/private"
	q := open(t, 2, 9).newInquiry(restored)
	verdict := &Verdict{By: restored, Cluster: original.party.Cluster, Nodes: original.party.Members, GivenUpOn: 5}
	q.Rival = &Message{From: restored, Verdict: verdict}
	answer, err := q.send(inquiryAt(t, original))
	must(t, err)
	text, err := json.Marshal(answer)
	must(t, err)
	if original.halted || answer.Rival == nil || strings.Contains(string(text), "private") {
		t.Errorf("stopped: %v; the answer is %s", original.halted, text)
	}
	if said := strings.Join(finding.Lines(original.Findings()), ""); !strings.Contains(said, "neither can verify") {
		t.Errorf("the original says %q", said)
	}
}

func FuzzInquiry(f *testing.F) {
	f.Add([]byte(`{"node":2,"name":"pi2","copy":` +
		`{"From":{"node":9,"restored_from":["01000000000000000000000000000000"]}}}`))
	f.Fuzz(func(t *testing.T, question []byte) {
		var q inquiry
		if json.Unmarshal(question, &q) != nil {
			return
		}
		asked := open(t, 1, 1)
		asked.bans = map[record.NodeID]bool{2: true}
		asked.answerInquiry(q, Door{})
		if len(asked.Findings()) > 2 || asked.halted {
			t.Errorf("stopped: %v; it says %q", asked.halted, finding.Lines(asked.Findings()))
		}
	})
}
