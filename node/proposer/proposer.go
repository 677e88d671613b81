package proposer

import (
	"context"
	"errors"
	"time"

	"edged/internal/rights"
	"edged/node/cluster"
	"edged/node/config"
	"edged/node/membership/witnesses"
	"edged/node/metadata"
	"edged/node/security/users"
	"edged/node/upgrade/features"
	"edged/partition"
	"edged/record"
	"edged/transport/givenup"
	"edged/transport/peer"
	"edged/transport/rpc"
)

// proposeRetry is the pause before a proposal is tried again while the metadata has no leader.
const proposeRetry = 50 * time.Millisecond

// noQuorumTimeout is how long a proposal waits for a leader while the connected nodes are no majority.
const noQuorumTimeout = time.Second

// Config is the parts that a Proposer needs.
type Config struct {
	View      *cluster.View
	Peers     rpc.Peers
	Features  *features.Gate
	Witnesses witnesses.Rules
	Users     *users.Registry
	// IsWitness is true if this node is a witness.
	IsWitness bool
	// Settings returns the settings with what reloads have changed.
	Settings func() *config.Config
	// CheckSize returns an error if a command allows larger messages than the cluster can take.
	CheckSize func(context.Context, metadata.Command) error
	// Stop is closed when the node stops.
	Stop <-chan struct{}
}

// Proposer proposes the commands of one node. It is safe for concurrent use after Connect.
type Proposer struct {
	cfg       Config
	forwarded givenup.Awaited // proposals that wait for the leader
}

// Connect gives the Proposer its parts, once, before the first proposal. Some of those parts propose too, so they take
// the methods of the zero Proposer.
func (pr *Proposer) Connect(cfg Config) { pr.cfg = cfg }

func (pr *Proposer) hasStopped() bool {
	select {
	case <-pr.cfg.Stop:
		return true
	default:
		return false
	}
}

// Propose changes the metadata: here if this node leads it, else through the leader. It tries until ctx ends; all
// commands may be repeated. ids is the result of metadata.AllocProducerIDs; no other command has one.
func (pr *Proposer) Propose(ctx context.Context, cmd metadata.Command) (ids metadata.ProducerIDBlock, err error) {
	// This comes first, because a feature stays enabled after a refusal.
	if err := pr.CheckRequester(ctx, cmd); err != nil {
		return ids, err
	}
	if pr.needsBaseline(ctx, cmd) {
		if err := pr.awaitBaseline(ctx); err != nil {
			return ids, err
		}
	}
	if f := metadata.FeatureOf(cmd); f != nil {
		if err := pr.cfg.Features.EnableOnUse(ctx, *f); err != nil {
			return ids, err
		}
	}
	if err := pr.cfg.CheckSize(ctx, cmd); err != nil {
		return ids, err
	}
	data, err := encodeRequested(ctx, pr.cfg.View.Picture(), cmd)
	if err != nil {
		return ids, err
	}
	return pr.ProposeEncoded(ctx, data)
}

// needsBaseline reports whether metadata without record.Baseline could refuse a command, or fail to encode it.
func (pr *Proposer) needsBaseline(ctx context.Context, cmd metadata.Command) bool {
	if f := metadata.FeatureOf(cmd); f != nil && !pr.cfg.View.Picture().Enabled(*f) {
		return true
	}
	if pr.cfg.IsWitness { // A witness that follows cannot enable the baseline, so it could wait in vain.
		return false
	}
	switch cmd.(type) {
	case *metadata.CreateTopic, *metadata.AlterTopic:
		return true
	}
	_, isRequested := rights.RequesterOf(ctx)
	return isRequested
}

// awaitBaseline waits until the reconciler has enabled record.Baseline, which happens once in a cluster's life. Like a
// proposal, it gives up early while no majority is connected.
func (pr *Proposer) awaitBaseline(ctx context.Context) error {
	for !pr.cfg.View.Picture().HasBaseline() {
		wait, cancel := context.WithTimeout(ctx, noQuorumTimeout)
		err := pr.cfg.View.Await(wait, (*metadata.Picture).HasBaseline)
		cancel()
		switch {
		case err == nil:
		case pr.hasStopped():
			return record.ErrShuttingDown
		case ctx.Err() != nil:
			return errors.Join(record.ErrNotReady, ctx.Err())
		case pr.lacksMetadataMajority():
			return pr.cfg.View.NoLeader(record.MetadataGroup)
		}
	}
	return nil
}

// lacksMetadataMajority reports whether the metadata has no leader, and the connected nodes cannot elect one.
func (pr *Proposer) lacksMetadataMajority() bool {
	isLeaderless := pr.cfg.View.Host() != nil && pr.cfg.View.MetadataLeader() == record.NoNode
	return isLeaderless && !pr.cfg.View.MayElect(record.MetadataGroup)
}

// ProposeEncoded is Propose for a command that is encoded and needs no checks.
func (pr *Proposer) ProposeEncoded(ctx context.Context, data []byte) (ids metadata.ProducerIDBlock, err error) {
	var last error = record.ErrNotReady
	began := time.Now()
	for {
		if ctx.Err() != nil { // its caller has left, perhaps while this process was frozen
			return ids, errors.Join(last, ctx.Err())
		}
		if h := pr.cfg.View.Host(); h != nil {
			v := h.Partition(record.MetadataGroup).View()
			switch {
			case v.Role == partition.RoleLeader:
				ids, last = proposeLocal(ctx, h, data)
			case v.Leader != record.NoNode:
				ids, last = pr.proposeRemote(ctx, v.Leader, data)
			default:
				last = pr.cfg.View.NoLeader(record.MetadataGroup)
				if time.Since(began) > noQuorumTimeout && !pr.cfg.View.MayElect(record.MetadataGroup) {
					return ids, last
				}
			}
			if last == nil || !MayRetry(last) {
				return ids, last
			}
		}
		select {
		case <-time.After(proposeRetry):
		case <-ctx.Done():
		case <-pr.cfg.Stop:
			return ids, record.ErrShuttingDown
		}
	}
}

// MayRetry reports whether a failed proposal is worth another try.
func MayRetry(err error) bool {
	return record.Retriable(err) || errors.Is(err, peer.ErrNotConnected) || errors.Is(err, peer.ErrConnectionLost)
}

func proposeLocal(ctx context.Context, h *partition.Host, data []byte) (ids metadata.ProducerIDBlock, err error) {
	type outcome struct {
		result any
		err    error
	}
	c := make(chan outcome, 1)
	h.Propose(record.MetadataGroup, data, func(result any, err error) { c <- outcome{result, err} })
	select {
	case o := <-c:
		ids, _ = o.result.(metadata.ProducerIDBlock)
		return ids, o.err
	case <-ctx.Done():
		return ids, ctx.Err()
	}
}

// ProposeFeatures commits commands in their order. The metadata's leader appends them together, so that they share
// their syncs. Another node forwards them one by one, because concurrent calls could overtake each other.
func (pr *Proposer) ProposeFeatures(ctx context.Context, commands []*metadata.EnableFeature) error {
	if pr.proposeTogether(ctx, commands) == nil {
		return nil
	}
	// The commands are idempotent, so it does not matter which of them are committed already.
	for _, command := range commands {
		if _, err := pr.Propose(ctx, command); err != nil {
			return err
		}
	}
	return nil
}

// proposeTogether gives commands to this node's replica of the metadata, which refuses them unless it leads.
func (pr *Proposer) proposeTogether(ctx context.Context, commands []*metadata.EnableFeature) error {
	outcomes := make(chan error, len(commands))
	for _, command := range commands {
		data, err := pr.cfg.View.Picture().Encode(command)
		if err != nil {
			return err
		}
		pr.cfg.View.Host().Propose(record.MetadataGroup, data, func(_ any, err error) { outcomes <- err })
	}
	for range commands {
		select {
		case err := <-outcomes:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
