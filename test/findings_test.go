//go:build linux

package test

import (
	"errors"
	"strings"
	"testing"
)

func TestFindings_differentHistoriesGetOneAdviceFromEveryCommand(t *testing.T) {
	notInShort(t)
	t.Parallel()
	unaware, informed := twoHistories(t)
	opposite := []string{"recover --dry-run", "firewall", "has been away", "Check the network"}
	for _, n := range []*node{unaware, informed} {
		for _, command := range []string{"status", "doctor"} {
			eventually(t, command+" on "+n.name+" advises only to give up a history", func() error {
				out, stderr, _ := ctl{nodes: []*node{n}}.run(t, command)
				isRight := strings.Contains(out, "edgectl node give-up")
				for _, advice := range opposite {
					isRight = isRight && !strings.Contains(out, advice)
				}
				if !isRight {
					return errors.New(out + stderr)
				}
				return nil
			})
		}
	}
}
