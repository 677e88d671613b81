package site

import (
	"testing"

	"edged/transport/wire"
)

func TestSummarize_advisesNoStartOfANodeThatHasStoppedPermanently(t *testing.T) {
	const why = "b has stopped permanently"
	s := &Site{Nodes: []Node{{ID: 1, Name: "a", Up: true, Problems: []string{why}}, {ID: 2, Name: "b"}}}
	s.summarize(wire.Status{}, wire.Metadata{}, []wire.NodeDescription{{Problems: []string{why}, Peers: []wire.PeerStatus{{ID: 2, Problem: why}}}})
	if s.Sentence != "a: "+why {
		t.Errorf("the headline is %q", s.Sentence)
	}
}
