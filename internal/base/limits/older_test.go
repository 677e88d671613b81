package limits

import (
	"testing"

	"edged/internal/base/finding"
)

func TestFullest_comparesTheSentencesOfRelease011WithTodaysFields(t *testing.T) {
	older := finding.Finding{What: "93 % of the room for the payloads of retained messages is in use " +
		"(60.0 of 64.0 MiB), and at 100 % new messages are not retained"}
	for percent, wantsOlder := range map[int32]bool{92: true, 94: false} {
		newer := finding.Finding{What: "in any other words", Limit: string(RetainedBytes), Percent: percent}
		got := Fullest([]finding.Finding{older, newer})
		if len(got) != 1 || (got[0].What == older.What) != wantsOlder {
			t.Errorf("beside %d %%: %+v", percent, got)
		}
	}
}
