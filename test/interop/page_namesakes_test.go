//go:build linux

package interop

import "testing"

func TestPage_tellsNodesWithEqualNamesApart(t *testing.T) {
	b := openBrowser(t, 1000, 900, false)
	url, _ := pageOf(t, func(c object) {
		nodes := nodesNamed("pi%d", 3)
		nodes[2]["name"] = "pi2"
		c["nodes"] = nodes
	})
	b.open(url + "#view=cluster")
	b.shows("#nodes", "pi1 alive", "pi2 (1)", "pi2 (2)")
}
