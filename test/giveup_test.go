//go:build linux

package test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// onSocket runs edgectl on the node's socket, which needs no password.
func (n *node) onSocket(stdin string, args ...string) string {
	n.t.Helper()
	socket := filepath.Join(n.data, "edged.sock")
	return ctl{stdin: stdin}.must(n.t, append([]string{"--node", socket}, args...)...)
}

// awaitProblem waits until the description of a node has all parts.
func (n *node) awaitProblem(parts ...string) {
	n.t.Helper()
	eventually(n.t, n.name+" names the problem", func() error {
		said := n.onSocket("", "node", "describe")
		for _, part := range parts {
			if !strings.Contains(said, part) {
				return fmt.Errorf("%q is not in:\n%s", part, said)
			}
		}
		return nil
	})
}

// restoreBeside starts a copy of a node with the topic t. The original then takes 3 records, and the copy 2.
func restoreBeside(t *testing.T, original *node) *node {
	dir := filepath.Join(t.TempDir(), "backup")
	original.onSocket("", "topic", "create", "t")
	original.onSocket("shared\n", "produce", "t")
	original.onSocket("", "backup", dir)
	original.onSocket("a\nb\nc\n", "produce", "t")
	restored := newNode(t, "copy")
	if code, said := runEdged(t, "restore", dir, "--data-dir", restored.data); code != 0 {
		t.Fatal(said)
	}
	restored.start()
	restored.awaitReadyz()
	restored.onSocket("d\ne\n", "produce", "t")
	return restored
}

func (n *node) awaitEnd() {
	eventually(n.t, n.name+" stops", func() error {
		if n.running() {
			return errors.New("it runs")
		}
		return nil
	})
}

func TestGiveUp_theOriginalGoesOnBesideItsCopyUntilItIsTold(t *testing.T) {
	notInShort(t)
	t.Parallel()
	c := startCluster(t, 2)
	original := c.nodes[0]
	_, said, code := ctl{nodes: c.nodes[:1]}.run(t, "node", "give-up", "--yes")
	if code != 5 || !strings.Contains(said, "nothing to give up") {
		t.Errorf("without a copy, exit code %d: %s", code, said)
	}
	restored := restoreBeside(t, original)
	for _, n := range []*node{original, restored} {
		n.awaitProblem("the original has taken 3 records", "the restored copy has taken 2 records",
			restored.data+"/edged.sock node give-up")
	}
	if _, said, code := (ctl{nodes: c.nodes[:1]}).run(t, "node", "give-up"); code != 2 {
		t.Errorf("without --yes, exit code %d: %s", code, said)
	}
	mustName(t, original.onSocket("", "node", "give-up", "--yes"), "This is the original", "has given up")
	for _, n := range c.nodes {
		n.awaitEnd()
		putBack := fmt.Sprintf("--node %s put-back %s`", restored.addr.Native, n.data)
		mustName(t, n.logText(), "told to give up", "3 records that the cluster lacks", putBack)
		restored.awaitProblem("It holds 3 records", putBack)
	}
}

// A single node with users has no secret, so it refuses the calls of its copy.
func TestGiveUp_aCopyWithoutCredentialsIsNamedAndCanGiveUp(t *testing.T) {
	notInShort(t)
	t.Parallel()
	original := startCluster(t, 1).nodes[0]
	original.onSocket("a long password\n", "user", "add", "ann", "--yes", "--password-file", "-")
	restored := restoreBeside(t, original)
	for _, n := range []*node{original, restored} {
		n.awaitProblem("the restored copy has taken 2 records", "node give-up")
	}
	restored.onSocket("", "node", "give-up", "--yes")
	restored.awaitEnd()
	mustName(t, restored.logText(), "2 records that the cluster lacks")
	if strings.Contains(original.logText(), "peer refused") || original.ready() != nil {
		t.Errorf("the original is disturbed:\n%s", original.logTail())
	}
}
