//go:build linux

package test

import (
	"fmt"
	"strings"
	"testing"
)

// This file tests the nodes that return after a paired cluster has replaced its keys.

// pairedBoxes returns running boxes a, b, c and so on. Each has joined the first with its flags.
func pairedBoxes(t *testing.T, joinFlags ...[]string) []box {
	makeBridge(t)
	var all []box
	for i := range len(joinFlags) + 1 {
		b := newBox(t, string(rune('a'+i)), fmt.Sprint("10.77.0.", 11+i))
		b.args = []string{"--node-name", b.name}
		b.boot()
		all = append(all, b)
	}
	all[0].do("topic", "create", "work")
	for i, flags := range joinFlags {
		all[i+1].do(append(all[0].pair(), flags...)...)
		eventually(t, all[i+1].name+" has joined", func() error { return all[0].well(i + 2) })
	}
	return all
}

// changeRouter switches all boxes off, and gives each a new address.
func changeRouter(all ...box) {
	for i, b := range all {
		b.kill()
		b.lease(fmt.Sprint("10.77.0.", 101+i))
	}
}

// succeeds repeats a command until it ends with 0.
func (b box) succeeds(line string) { b.says("--timeout 1m " + line) }

// problems returns the lines of the status that are problems.
func (b box) problems() (lines []string) {
	out, _ := b.try("", "status") // Without an answer there are no lines.
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "problem") {
			lines = append(lines, line)
		}
	}
	return lines
}

func TestNewKeys_aWitnessReturnsAndARemovedNodeStopsAtNewAddresses(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	all := pairedBoxes(t, nil, []string{"--witness"}, nil)
	a, b, witness, removed := all[0], all[1], all[2], all[3]
	removed.kill()
	a.succeeds("node remove --yes d")
	eventually(t, "the witness votes", func() error { return a.well(3) })
	witness.kill()
	a.succeeds("cert secret")
	changeRouter(all...)
	for _, x := range []box{a, b, witness} {
		x.boot()
	}
	eventually(t, "the witness is back", func() error { return witness.well(3) })

	removed.bootToStop()
	a.says("status", `the former node "d"`)
	if got := a.problems(); len(got) != 1 {
		t.Errorf("the return of one node is not one problem: %q", got)
	}
}

func TestNewKeys_halvesThatHaveRemovedEachOtherSaySo(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	all := pairedBoxes(t, nil, nil)
	lone, b, c := all[0], all[1], all[2]
	lone.kill()
	b.says("--timeout 1m node remove --yes a", "has a new secret")
	b.kill()
	c.kill()
	lone.boot()
	lone.succeeds("node recover --yes")
	if _, err := lone.try("apart\n", "--timeout", "1m", "produce", "work"); err != nil {
		t.Fatal(err)
	}
	changeRouter(all...)
	for _, x := range all {
		x.boot()
	}
	for _, x := range all {
		x.says("status", "each has removed the other", "has taken 1 record", "node give-up")
	}
	lone.do("node", "give-up", "--yes")
	lone.awaitEnd()
	b.says("status", "holds 1 record that this cluster lacks")
}

func TestNewKeys_aNodeRemovesItselfAndAReplacementGetsItsName(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	all := pairedBoxes(t, nil, nil, nil)
	leaving := all[3]
	leaving.do("--timeout", "1m", "node", "remove", "--force", "--yes", "d")
	leaving.awaitEnd()
	if said := leaving.logTail(); !strings.Contains(said, "has taken no records that the cluster lacks") {
		t.Errorf("the node ends with:\n%s", said)
	}
	eventually(t, "the others are well", func() error { return all[0].well(3) })

	spare := newBox(t, "e", "10.77.0.15")
	spare.bootAs("d")
	spare.do(all[0].pair()...)
	eventually(t, "the replacement has joined", func() error { return all[0].well(4) })
	all[0].says("--json node list", `"name":"d"`)
}
