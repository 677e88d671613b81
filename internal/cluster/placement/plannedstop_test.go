package placement

import "testing"

func TestWithoutAdvice_keepsTheFactsAboutTwoNodes(t *testing.T) {
	for facts, advice := range map[string]string{
		"b may fail: a goes on.":                                 " If a is lost, run on b: edgectl node recover",
		"a goes on without b. New records are on one disk only.": "",
		"b waits for a.":                                         " Check that a is running. If it is lost, run x",
		"b is not in sync.":                                      " Do not stop a.",
		"The metadata has no leader.":                            " Stop neither a nor b.",
	} {
		if got := withoutAdvice(facts + advice); got != facts {
			t.Errorf("got %q, want %q", got, facts)
		}
	}
}
