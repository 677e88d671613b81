// Package drift names a node whose link to the outside fails while its settings for that link differ from those of other
// nodes.
//
// For example, the owner changes the password of a bridge on all boards. A year later a spare with the first image
// takes the bridge over, and the hub refuses it. The stall says only that. This package adds that the other boards have
// other settings.
//
// Nodes compare only checksums, and only while a link fails. No checksum is stored or shown, because it would let
// somebody guess a password.
package drift

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"edged/internal/fanout"
	"edged/internal/finding"
	"edged/node/board"
	"edged/node/cluster"
	"edged/record"
	"edged/transport/rpc"
)

// callSums asks another node for its Sums.
const callSums = rpc.Call[rpc.Nothing, Sums](rpc.LinkSettings)

const (
	// askTimeout bounds the wait of a status for the other nodes.
	askTimeout = 500 * time.Millisecond
	// answersLast is how long the answers of the other nodes are used.
	answersLast = 30 * time.Second
)

// Sums has a checksum of the settings of each link, by its name, such as "upstream" or "bridge hub".
type Sums map[string][]byte

// Sum returns the checksum of some settings and of the contents of some files.
func Sum(settings, files []string) []byte {
	sum := sha256.New()
	for _, file := range files {
		text, _ := board.ReadFile(file, maxFileBytes) // A file that cannot be read differs from any other.
		settings = append(settings, strings.TrimSpace(string(text)))
	}
	_, _ = fmt.Fprintf(sum, "%q", settings) // A hash takes every write.
	return sum.Sum(nil)
}

// maxFileBytes bounds a file with a password or with authorities.
const maxFileBytes = 1 << 20

// Checker compares the links of this node with those of the others. It is safe for concurrent use.
type Checker struct {
	View  *cluster.View
	Peers rpc.Peers
	// Own returns the sums of this node.
	Own func() Sums
	// Failing returns the names of this node's links that fail.
	Failing func() []string

	last atomic.Pointer[comparison]
}

// comparison has the nodes whose settings differ, for each link of this node.
type comparison struct {
	at     time.Time
	differ map[string][]string
}

// Calls answers the Checkers of other nodes.
func (c *Checker) Calls() []rpc.Handler {
	return []rpc.Handler{callSums.Report(func(rpc.Nothing) Sums { return c.Own() })}
}

// Findings has each failing link whose settings differ on another node. It may wait for askTimeout.
func (c *Checker) Findings(ctx context.Context) (found []finding.Finding) {
	for _, link := range c.Failing() {
		if others := c.current(ctx).differ[link]; len(others) > 0 {
			what := fmt.Sprintf("%s fails on %s, whose settings for it differ from those on %s",
				link, c.View.NodeText(c.View.Self()), strings.Join(others, ", "))
			const do = "give this node the address, user, password and authority of the others; " +
				"flash spare boards again after such a change"
			found = append(found, finding.Failed(finding.Stalled, what, do))
		}
	}
	return found
}

func (c *Checker) current(ctx context.Context) *comparison {
	if last := c.last.Load(); last != nil && time.Since(last.at) < answersLast {
		return last
	}
	ask := func(ctx context.Context, node record.NodeID) (Sums, error) {
		return callSums.Send(ctx, c.Peers, node, rpc.Nothing{})
	}
	up := c.View.Up()
	delete(up, c.View.Self())
	theirs := map[string]Sums{}
	for _, answer := range fanout.Ask(ctx, askTimeout, slices.Collect(maps.Keys(up)), ask) {
		if answer.Err == nil && !c.View.Picture().IsWitness(answer.Node) {
			theirs[c.View.NodeText(answer.Node)] = answer.Value
		}
	}
	now := &comparison{at: time.Now(), differ: differing(c.Own(), theirs)}
	c.last.Store(now)
	return now
}

// differing returns for each link the nodes that have other settings for it, in order.
func differing(own Sums, theirs map[string]Sums) map[string][]string {
	differ := map[string][]string{}
	for _, node := range slices.Sorted(maps.Keys(theirs)) {
		for link, sum := range own {
			if other, hasLink := theirs[node][link]; hasLink && !bytes.Equal(sum, other) {
				differ[link] = append(differ[link], node)
			}
		}
	}
	return differ
}
