package test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCrashLoop_isToldThroughAnotherNode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	asked, crashing := c.nodes[0], c.nodes[2]
	const gauge = `edged_findings{code="crash_loop"`
	restart := func(end func()) {
		end()
		crashing.start()
		crashing.awaitReadyz()
	}
	restart(crashing.kill)
	restart(func() { crashing.stop() })
	restart(crashing.kill)
	var metrics string
	if err := crashing.get("/metrics", &metrics); err != nil || strings.Contains(metrics, gauge) {
		t.Fatalf("two kills and a stop are a finding, or there is an error: %v", err)
	}

	report := filepath.Join(crashing.data, "crash.txt")
	if err := os.WriteFile(report, []byte("a report"), 0o600); err != nil {
		t.Fatal(err)
	}
	restart(crashing.kill)
	shows := func(where string, read func() string) {
		eventually(t, where+" has the finding", func() error {
			text := read()
			for _, part := range []string{"ended uncleanly 3 times", "read the last crash report, " + report} {
				if !strings.Contains(strings.Join(strings.Fields(text), " "), part) {
					return fmt.Errorf("%q is not in:\n%s", part, text)
				}
			}
			return nil
		})
	}
	for _, command := range []string{"status", "top --once", "doctor"} {
		shows(command, func() string {
			out, _, _ := ctl{nodes: []*node{asked}}.run(t, strings.Fields(command)...)
			return out
		})
	}
	shows("the page", func() (page string) {
		_ = asked.get("/api/cluster", &page) // After an error the page is empty, and is read again.
		return page
	})
	if err := crashing.get("/metrics", &metrics); err != nil || !strings.Contains(metrics, gauge) {
		t.Errorf("the metrics lack the finding, or there is an error: %v", err)
	}
}
