package kafka

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The table that users read is the one that clients get.
func TestDocument_namesWhatIsAdvertised(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/kafka.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{}
	for _, m := range regexp.MustCompile(`\| ([A-Z][A-Za-z]+) \| ([0-9]+(?:–[0-9]+)?) `).FindAllStringSubmatch(string(text), -1) {
		rows[strings.ToLower(m[1])] = m[2]
	}
	rows["alterpartitionassignments"] = rows["alterpartitionreassignments"] // kmsg has another name than Kafka
	delete(rows, "alterpartitionreassignments")
	all := maps.Clone(wantAdvertised)
	maps.Copy(all, wantOfTransactions)
	for _, key := range []int16{68, 69} { // the consumer protocol
		all[key] = [2]int16{apis[key].min, apis[key].max}
	}
	for key, v := range all {
		want := fmt.Sprintf("%d–%d", v[0], v[1])
		if v[0] == v[1] {
			want = fmt.Sprint(v[0])
		}
		if got := rows[strings.ToLower(kmsg.NameForKey(key))]; got != want {
			t.Errorf("docs/reference/kafka.md has %s %q, advertised is %s", kmsg.NameForKey(key), got, want)
		}
	}
	if len(rows) != len(all) {
		t.Errorf("docs/reference/kafka.md has %d rows, %d requests are advertised", len(rows), len(all))
	}
}
