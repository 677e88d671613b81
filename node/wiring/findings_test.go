package wiring

import (
	"slices"
	"testing"

	"edged/client"
	"edged/internal/finding"
)

// diskProblems returns the lines of the findings about the node's disk.
func (n *Node) diskProblems() []string {
	var found findingList
	n.addDiskFindings(&found)
	return finding.Lines(found.all)
}

func TestFindings_reachAClientThroughAnotherNodeBesideTheSameTexts(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		const text = "something is wrong"
		id := nodes[1].view.Self()
		nodes[1].problems.add(text)
		admin := native(t, client.Config{Nodes: []string{nodes[0].Addrs().Native}}).Admin()
		await(t, "the finding", func() bool {
			d, err := admin.DescribeNode(within(t), id)
			if err != nil || len(d.Findings) == 0 {
				return false
			}
			f := d.Findings[0]
			isTyped := f.Code == finding.General && f.Node == id && f.Severity == finding.Failure && f.What == text
			return isTyped && slices.Equal(d.Problems, finding.Lines(d.Findings))
		})
	})
}
