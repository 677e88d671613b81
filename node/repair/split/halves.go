package split

import (
	"context"
	"slices"

	"edged/node/metadata"
	"edged/record"
)

// This file lets two halves of a paired cluster become rivals. Each half has removed the other and replaced its keys, so
// they can only inquire. Nothing vouches for what they say, so it stops no node.

// isOtherHalf reports whether the sender of an inquiry has removed a node of this side, and this side has removed one of
// the nodes that are known to be on the sender's side.
func (g *Guard) isOtherHalf(self Party, q inquiry, theirs ...Member) bool {
	return slices.ContainsFunc(q.Banned, self.hasNode) && g.hasRemovedAny(theirs)
}

func (g *Guard) hasRemovedAny(members []Member) bool {
	return slices.ContainsFunc(members, func(m Member) bool { return g.node.KeepsOut(m.Node) })
}

// asHalf returns what this node tells the other half. That has no paths, users or files.
func (g *Guard) asHalf(self Party) *Message {
	return &Message{
		From:    Party{Member: self.Member, Cluster: self.Cluster, Members: self.Members, Recoveries: self.Recoveries},
		History: slices.DeleteFunc(slices.Clone(g.ledger.Load().History), Split.isRestore),
	}
}

// answerHalf notes the other half, and returns the same about this half.
func (g *Guard) answerHalf(self Party, m Message) *Message {
	answer := g.asHalf(self)
	answer.Taken = g.meet(self, boundedHalf(m), false)
	return answer
}

// visitHalf introduces this half to a node of the other half. It inquires first, because the address may have gone to a
// machine that must not learn the cluster's id.
func (g *Guard) visitHalf(ctx context.Context, addr string) Party {
	self := g.self()
	q := g.newInquiry(self)
	a, err := g.inquireAt(ctx, addr, q)
	if err != nil || !a.isOfCluster(q, self.Cluster) {
		return Party{}
	}
	q = g.newInquiry(self)
	q.Rival = g.asHalf(self)
	for _, r := range g.currentRivals() {
		if r.Cluster == self.Cluster {
			q.Rival.Taken = r.ours.result()
		}
	}
	a, err = g.inquireAt(ctx, addr, q)
	if err == nil && a.Rival != nil && a.Rival.From.Cluster == self.Cluster && g.hasRemovedAny(a.Rival.From.Members) {
		g.meet(self, boundedHalf(*a.Rival), false)
	}
	return Party{}
}

// boundedHalf returns the part of the other half's message that this node keeps.
func boundedHalf(m Message) Message {
	from := Party{Member: m.From.bounded(), Cluster: m.From.Cluster, Recoveries: m.From.Recoveries}
	for _, member := range m.From.Members[:min(len(m.From.Members), metadata.MaxNodes)] {
		from.Members = append(from.Members, member.bounded())
	}
	return Message{From: from, History: m.History, Taken: m.Taken}
}

func (m Member) bounded() Member {
	m.Name = m.Name[:min(len(m.Name), maxInquiredText)]
	m.Addr = m.Addr[:min(len(m.Addr), maxInquiredText)]
	return m
}

// isUnprovenHalf reports whether a rival is a half of a cluster that can only inquire.
func (r rival) isUnprovenHalf(cluster record.ClusterID) bool {
	return !r.proven && r.Cluster == cluster
}
