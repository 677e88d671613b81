package deptest

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
)

const (
	// maxManualWords and maxPageWords count as wc -w does. A new fact has to displace a less useful one.
	maxManualWords = 67_000
	maxPageWords   = 3_100
)

// manualPages returns the README, CONTRIBUTING, the changelog and all pages below docs.
func manualPages(t *testing.T) []string {
	t.Helper()
	pages := []string{"README.md", "CONTRIBUTING.md", "CHANGELOG.md"}
	for _, pattern := range []string{"docs/*.md", "docs/*/*.md"} {
		found, err := fs.Glob(os.DirFS("../.."), pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("%s matches %d pages, error %v", pattern, len(found), err)
		}
		pages = append(pages, found...)
	}
	return pages
}

func TestManual_staysShort(t *testing.T) {
	total := 0
	for _, page := range manualPages(t) {
		words := len(strings.Fields(readFromRoot(t, page)))
		if words > maxPageWords {
			t.Errorf("%s has %d words, want at most %d", page, words, maxPageWords)
		}
		total += words
	}
	if total > maxManualWords {
		t.Errorf("the manual has %d words, want at most %d", total, maxManualWords)
	}
}

func TestManual_givesEachGlossOnlyOnThePageThatOwnsIt(t *testing.T) {
	owners := map[string]string{
		"virtual IP":        "docs/reference/operate.md",
		"ACL":               "docs/reference/security.md",
		"store and forward": "docs/guides/forward.md",
		"high availability": "docs/guides/three-pis.md",
	}
	for _, page := range manualPages(t) {
		text := readFromRoot(t, page)
		for gloss, owner := range owners {
			mayHaveIt := slices.Contains([]string{"README.md", "docs/reference/README.md", owner}, page)
			if strings.Contains(text, gloss) && !mayHaveIt {
				t.Errorf("%s says %q, which belongs to %s", page, gloss, owner)
			}
		}
	}
}
