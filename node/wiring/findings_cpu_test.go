package wiring

import (
	"testing"

	"edged/internal/finding"
)

func TestFindings_nameTheCPUOnlyBesideADelay(t *testing.T) {
	const hint = "; the node lacks CPU"
	for code, want := range map[finding.Code]string{
		finding.DiskStalled: "text" + hint, finding.LinkFlaps: "text" + hint, finding.DiskFull: "text",
	} {
		var l findingList
		l.fail(code, "text", "")
		l.addCPUHint(hint)
		if got := l.all[0].What; got != want {
			t.Errorf("%s: %q", code, got)
		}
	}
}
