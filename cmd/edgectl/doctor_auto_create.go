package main

import (
	"maps"
	"slices"
	"strings"
)

// checkAutoCreate warns if kafka-auto-create differs among the nodes. The node that a client happens to ask then
// decides whether its topic is created. A witness creates no topics, and an older node does not tell its setting, so
// both are left out.
func checkAutoCreate(f *findings, seen []nodeView, names nodeNames) {
	nodesWith := map[string][]string{}
	for _, v := range seen {
		if value := v.desc.KafkaAutoCreate; value != "" && !v.node.Witness {
			nodesWith[value] = append(nodesWith[value], names.of(v.node.ID))
		}
	}
	if len(nodesWith) < 2 {
		return
	}
	var groups []string
	for _, value := range slices.Sorted(maps.Keys(nodesWith)) {
		groups = append(groups, value+" on "+strings.Join(nodesWith[value], ", "))
	}
	f.add("settings", "cluster", verdictWarning,
		"kafka-auto-create differs among the nodes: "+strings.Join(groups, "; "),
		"set the same kafka-auto-create in /etc/edged/edged.toml on every node; "+
			"after a change, type there: sudo systemctl restart edged")
}
