package wiring

import (
	"fmt"
	"strings"
	"testing"

	"edged/record"
)

func TestNodeText_callsANodeByItsName(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		started := 0
		nodes := startClusterWith(t, 3, func(cfg *Config, _ *Options) {
			started++
			cfg.NodeName = fmt.Sprint("pi", started)
		})
		if got := nodes[0].view.NodeText(nodes[1].view.Self()); got != "pi2" {
			t.Errorf("a stall calls pi2 %q", got)
		}
		nodes[1].stop()
		nodes[2].stop()
		await(t, "both are away", func() bool { return len(nodes[0].view.Up()) == 1 })
		text := nodes[0].nameNodes(nodes[0].view.NoLeader(record.MetadataGroup).Error())
		if !strings.Contains(text, "check that pi") || strings.Contains(text, "(pi") {
			t.Errorf("the page says: %s", text)
		}
	})
}
