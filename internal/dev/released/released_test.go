package released

import (
	"os"
	"regexp"
	"slices"
	"testing"
)

var (
	tableRow     = regexp.MustCompile(`(?m)^\| ([0-9]+\.[0-9]+) \|([^|]*)\|`)
	quotedCommit = regexp.MustCompile("`([0-9a-f]+)`")
)

// A commit cannot name its own hash. So in the commit of a release, its row has no hash and the list has no line.
func TestAll_equalsTheTableOfTheManual(t *testing.T) {
	const page = "docs/reference/upgrade.md"
	text, err := os.ReadFile("../../../" + page)
	if err != nil {
		t.Fatal(err)
	}
	var table []Release
	for _, row := range tableRow.FindAllStringSubmatch(string(text), -1) {
		for _, commit := range quotedCommit.FindAllStringSubmatch(row[2], -1) {
			table = append(table, Release{Number: row[1], Commit: commit[1]})
		}
	}
	if !slices.Equal(table, All()) {
		t.Errorf("%s has the releases\n%v\nbut list.txt has\n%v", page, table, All())
	}
}
