package wiring

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"edged/internal/finding"
	"edged/node/health/judge"
	"edged/node/health/sitehealth"
	"edged/record"
	"edged/transport/wire"
)

// healthTimeout bounds the questions to the other nodes for one health.
const healthTimeout = 5 * time.Second

// siteHealth is bridges.Config.Health. It has the codes of the findings and not their texts, which may name clients
// and topics. Once ctx has ended, it has only what this node knows.
func (n *Node) siteHealth(ctx context.Context, isSent func(topic string) bool) sitehealth.Health {
	dead, deadTopics := n.ports.devices.DeadForHub(isSent)
	found := n.findings()
	isHalted := ctx.Err() != nil && n.failure() == nil && !n.shutdown.stopping.Load()
	if isHalted && n.view.MetadataLeader() == record.NoNode { // A bridge halts without that leader.
		found = append(found, finding.Failed(finding.NoMetadataLeader, "", ""))
	}
	facts, err := n.clusterFacts(ctx)
	if err == nil {
		found = append(found, judge.Troubles(judge.Cluster(facts))...)
	}
	// Nodes from one image have the same name, so a node that seems replaced may just have failed.
	seemsReplaced := func(f finding.Finding) bool {
		return f.Code == finding.NodeReplaced && f.Severity == finding.Failure
	}
	if slices.ContainsFunc(found, seemsReplaced) {
		found = append(found, finding.Failed(finding.NodeAway, "", ""))
	}
	h := sitehealth.New(n.opts.Version, found, dead)
	h.DeadTopics = deadTopics
	if free, total, err := n.store.FreeSpace(); err == nil {
		h.NoteDisk(free, total)
	}
	for _, node := range facts.Metadata.Nodes {
		d := facts.Answers[node.ID].Description
		h.NoteDisk(d.DiskFree, d.Device.DiskTotal)
	}
	return h
}

// clusterFacts asks the cluster what edgectl status asks.
func (n *Node) clusterFacts(ctx context.Context) (judge.Facts, error) {
	if err := ctx.Err(); err != nil {
		return judge.Facts{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	cluster := n.ports.router.Admin()
	status, err := cluster.Status(ctx)
	if err != nil {
		return judge.Facts{}, err
	}
	md, err := cluster.Metadata(ctx, nil)
	if err != nil {
		return judge.Facts{}, err
	}
	alive := slices.DeleteFunc(slices.Clone(md.Nodes), func(node wire.Node) bool { return !node.Alive })
	answers := make([]judge.Answer, len(alive))
	var asked errgroup.Group
	for i, node := range alive {
		asked.Go(func() error {
			answers[i].Description, answers[i].Err = cluster.DescribeNode(ctx, node.ID)
			return nil
		})
	}
	_ = asked.Wait() // Each error is in its answer.
	facts := judge.Facts{Status: status, Metadata: md, Answers: map[record.NodeID]judge.Answer{}}
	for i, node := range alive {
		facts.Answers[node.ID] = answers[i]
	}
	return facts, nil
}
