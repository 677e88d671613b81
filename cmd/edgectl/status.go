package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"edged/client"
	"edged/internal/cluster/upgrade"
	"edged/internal/data/keep"
	"edged/internal/data/lastbackup"
	"edged/internal/history/devices"
	"edged/record"
	"edged/site"
	"edged/transport/wire"
	"edged/units"

	"github.com/urfave/cli/v2"
)

const statusHelp = `Memory, disk and clock are those of the node that answers. The other live
nodes add their problems, such as a full disk or a stalled task. edgectl
doctor checks everything.`

func statusCommand() *cli.Command {
	return described(leaf("status", "", "summarize the state of the cluster", nil, status), statusHelp)
}

// statusReport is the shape of status --json.
type statusReport struct {
	wire.Status
	Node      record.NodeID     `json:"answered_by"`
	DataBytes int64             `json:"data_bytes"`      // of that node; -1: not known
	DiskFree  int64             `json:"disk_free_bytes"` // of that node; -1: not known
	Device    wire.DeviceStatus `json:"device"`
	Disks     []diskProblem     `json:"disk_troubles"`  // of all nodes that answer
	Problems  []string          `json:"problems"`       // of the node that answered
	Others    []nodeProblem     `json:"other_problems"` // of the other nodes that answer
	// Upgrade is there while an upgrade is not finished.
	Upgrade *upgrade.State `json:"upgrade,omitempty"`
	// Backup is missing if the nodes run an older release.
	Backup *lastbackup.State `json:"last_backup,omitempty"`
	// Retention says how far back each topic reaches.
	Retention []keep.Line      `json:"retention,omitempty"`
	Dead      []devices.Device `json:"dead_devices,omitempty"`
}

// nodeProblem is a problem of one node.
type nodeProblem struct {
	Node record.NodeID `json:"node"`
	Text string        `json:"text"`
}

// otherProblems returns the problems of all nodes but one. A live node that is not among the described has one too.
func otherProblems(nodes []wire.Node, described []wire.NodeDescription, except record.NodeID) []nodeProblem {
	problems := []nodeProblem{}
	for _, n := range nodes {
		if n.Alive && n.ID != except && !slices.ContainsFunc(described, func(d wire.NodeDescription) bool { return d.ID == n.ID }) {
			problems = append(problems, nodeProblem{n.ID, "it did not report its state in time; run: edgectl doctor"})
		}
	}
	for _, d := range described {
		for _, text := range d.Problems {
			if d.ID != except {
				problems = append(problems, nodeProblem{d.ID, text})
			}
		}
	}
	return append(problems, brokenLinks(described)...)
}

// brokenLinks returns a problem for each pair of nodes that both answer, and have no connection with each other.
func brokenLinks(described []wire.NodeDescription) (problems []nodeProblem) {
	lacks := func(d wire.NodeDescription, id record.NodeID) bool {
		return slices.ContainsFunc(d.Peers, func(p wire.PeerStatus) bool { return p.ID == id && !p.Up })
	}
	for i, a := range described {
		for _, b := range described[i+1:] {
			if lacks(a, b.ID) && lacks(b, a.ID) {
				problems = append(problems, nodeProblem{a.ID, fmt.Sprintf(
					"it has no connection with node %d, although both run; check the network and the firewalls between the two", b.ID)})
			}
		}
	}
	return problems
}

func status(c *cli.Context) error {
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		node, err := cl.DescribeNode(ctx, record.NoNode)
		if err != nil {
			return err
		}
		md, err := cl.Metadata(ctx, topicsIfShort(st))
		if err != nil {
			return err
		}
		described := describeAll(ctx, cl, md.Nodes)
		st.Pair = site.CheckPair(st.Pair, md.Nodes, described)
		disks, others := diskProblems(described), otherProblems(md.Nodes, described, node.ID)
		unfinished, backedUp := unfinishedUpgrade(ctx, cl), lastBackup(ctx, cl, md.Nodes)
		reaches, dead := keep.Lines(ctx, cl), deadDevices(ctx, cl)
		if c.Bool("json") {
			return printJSON(c.App.Writer, statusReport{st, node.ID, node.DataBytes, node.DiskFree, node.Device,
				disks, append([]string{}, node.Problems...), others, unfinished, backedUp, reaches, dead.Devices})
		}
		names := namesOf(md.Nodes)
		t := newTable("cluster", fmt.Sprintf("%s (%s)", orDash(st.Cluster), orDash(st.ClusterID)))
		t.row("nodes", fmt.Sprintf("%d, %d alive", st.Nodes, st.NodesAlive))
		for _, n := range md.Nodes {
			if n.Witness {
				t.row("witness", names.of(n.ID))
			}
			if !n.Alive {
				t.row("away", names.of(n.ID))
			}
		}
		if st.Pair.Text != "" {
			t.row("two nodes", st.Pair.Text)
		}
		if unfinished != nil {
			t.row("upgrade", unfinished.Summary())
		}
		t.row("metadata leader", names.of(st.MetadataLeader))
		t.row("topics", st.Topics)
		t.row("partitions", fmt.Sprintf("%d, %d without a leader, %d under-replicated", st.Partitions, st.Leaderless, st.UnderReplicated))
		if st.InternalUnwell > 0 {
			t.row("internal partitions", fmt.Sprintf("%d, %d without a leader or under-replicated", st.Internal, st.InternalUnwell))
		}
		if backedUp != nil {
			t.row("last backup", lastBackupText(backedUp))
		}
		t.row("answered by", names.of(node.ID))
		deviceRows(t, node)
		retentionRows(t, reaches)
		for _, d := range disks {
			if d.Node != node.ID {
				t.row("disk of "+names.of(d.Node), d.text())
			}
		}
		clusterProblemRows(t, md, st.Leaderless > 0)
		for _, p := range node.Problems {
			t.row("problem", names.text(p))
		}
		for _, p := range others {
			t.row("problem of "+names.of(p.Node), names.text(p.Text))
		}
		deadDeviceRows(t, dead)
		return t.print(c.App.Writer)
	})
}

func clusterProblemRows(t *table, md wire.Metadata, leaderless bool) {
	if leaderless {
		t.row("problem", "partitions without a leader cannot be read or written; check the nodes that are away, "+
			"or after a permanent loss see `edgectl node recover --dry-run`")
	}
	if _, text, do := site.TooFewNodes(md); text != "" {
		t.row("problem", text+"; "+do)
	}
	for _, text := range replacedNodes(md.Nodes) {
		t.row("problem", text)
	}
}

// topicsIfShort returns the topics to ask for: all if a partition lacks replicas, else none.
func topicsIfShort(st wire.Status) []string {
	if st.UnderReplicated > 0 {
		return nil
	}
	return []string{}
}

// deviceRows adds what a node says of its machine.
func deviceRows(t *table, n wire.NodeDescription) {
	d := n.Device
	if d.MemoryBudget == 0 { // an older node
		t.row("data", fmt.Sprintf("%s, %s free", bytesText(n.DataBytes), bytesText(n.DiskFree)))
		return
	}
	t.row("memory", fmt.Sprintf("%s of %s (%s)", bytesText(d.MemoryUsed), bytesText(d.MemoryBudget), d.MemoryFrom))
	disk := fmt.Sprintf("%s of records and logs, %s of %s free", bytesText(n.DataBytes), bytesText(n.DiskFree), bytesText(d.DiskTotal))
	switch {
	case d.DiskLow:
		disk += "; FULL: no records are accepted"
	case d.DiskStalledMs > 0:
		disk += fmt.Sprintf("; STUCK: no answer for %v", time.Duration(d.DiskStalledMs)*time.Millisecond)
	}
	t.row("disk", disk)
	t.row("wear", wearText(d))
	if d.Amplification > 0 {
		t.row("write amplification", fmt.Sprintf("%.1f bytes for each byte of records", float64(d.Amplification)/100))
	}
	t.row("clock", d.Clock)
}

// wearText says how much is written to the card, and how long the card lasts if that is known.
func wearText(d wire.DeviceStatus) string {
	text := bytesText(d.Written) + " written"
	if d.WrittenPerDay >= 0 {
		text += ", " + bytesText(d.WrittenPerDay) + " a day"
	}
	if d.WearDays >= 0 {
		text += "; the card lasts " + units.Count(d.WearDays, "day") + " more"
	}
	return text
}
