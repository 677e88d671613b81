//go:build linux

package interop

import "testing"

func TestPage_headlineFitsTheNumberOfNodes(t *testing.T) {
	b := openBrowser(t, 390, 844, false)
	for sent, shown := range map[string]string{
		"All is well: 1 node, 2 topics.":   "The node is well: 2 topics.",
		"All is well: 11 nodes, 2 topics.": "The nodes are well: 11 nodes, 2 topics.",
	} {
		url, _ := pageOf(t, func(c object) { c["sentence"] = sent })
		b.open(url)
		b.equals(`document.getElementById("sentence").textContent`, shown)
	}
}
