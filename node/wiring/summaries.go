package wiring

import (
	"context"

	"edged/node/history/summary"
)

// runSummaries writes the hourly summaries of the MQTT log topics whose first partition this node leads.
func (n *Node) runSummaries(ctx context.Context) {
	rules, _ := n.cfg.MQTTRules() // the node does not start with invalid rules
	w := summary.Writer{
		Cluster: n.ports.router, Sources: rules.Topics(), Wall: n.opts.Wall, Times: n.timesOf,
		Leads: func(topic string) bool { return n.notReady() == nil && n.leadsFirst(topic) },
		DiskBytes: func() int64 {
			_, total, _ := n.store.FreeSpace() // 0 if the file system does not tell
			return total
		},
	}
	w.Run(ctx)
}
