package drift

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestDiffering_namesTheNodesWithAnotherPassword(t *testing.T) {
	sumWith := func(password string) []byte {
		file := filepath.Join(t.TempDir(), "password")
		if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
			t.Fatal(err)
		}
		return Sum([]string{"hub:1883", "site"}, []string{file})
	}
	own := Sums{"bridge hub": sumWith("old"), "upstream": sumWith("same")}
	got := differing(own, map[string]Sums{
		"pi1": {"bridge hub": sumWith("new"), "upstream": sumWith("same\n")},
		"pi2": {"bridge hub": sumWith("old")},
	})
	if want := "map[bridge hub:[pi1]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
