package node

import (
	"context"
	"slices"

	"edged/internal/history/summary"
	"edged/record"
	"edged/rights"
)

// runSummaries writes the hourly summaries of the MQTT log topics whose first partition this node leads.
func (n *Node) runSummaries(ctx context.Context) {
	rules, _ := n.cfg.MQTTRules() // the node does not start with invalid rules
	w := summary.Writer{
		Cluster: n.ports.router, Sources: rules.Topics(), Wall: n.opts.Wall, Times: n.timesOf,
		Leads: func(topic string) bool { return n.notReady() == nil && n.leadsFirst(topic) && n.guardsSummaries() },
		DiskBytes: func() int64 {
			_, total, _ := n.store.FreeSpace() // 0 if the file system does not tell
			return total
		},
	}
	w.Run(ctx)
}

// guardsSummaries reports whether no node shows summaries to a user who is denied their source. An older release lets
// the rule for all topics cover them.
func (n *Node) guardsSummaries() bool {
	p := n.view.Picture()
	return p.Enabled(record.SummaryTopics) ||
		!slices.ContainsFunc(p.Policy().Rules, func(r rights.Rule) bool { return r.Deny && r.Kind == rights.Topic })
}
