package edgectl

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
)

func TestUserAdd_ofSeveralAtOnceOneWinsWithItsRules(t *testing.T) {
	newHouse(t)
	wantExit(t, "user add ann --generate-password --yes", 0, "may do everything")
	const scripts = 6
	codes := make([]int, scripts)
	var wg sync.WaitGroup
	for i := range scripts {
		wg.Go(func() {
			_, _, codes[i] = edgectl(t, "", fmt.Sprintf("user add plc --generate-password --write plant/%d", i))
		})
	}
	wg.Wait()
	winner := slices.Index(codes, 0)
	rules, _, _ := edgectl(t, "", "acl list")
	hasOwnRule := strings.Contains(rules, fmt.Sprint("plant/", winner))
	if winner < 0 || slices.Contains(codes[winner+1:], 0) || !hasOwnRule || strings.Count(rules, "plant/") != 1 {
		t.Errorf("the exit codes are %v, and the rules\n%s", codes, rules)
	}
}
