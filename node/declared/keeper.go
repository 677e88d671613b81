package declared

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"edged/internal/admin"
	"edged/internal/finding"
	"edged/internal/progress"
	"edged/internal/rights"
	"edged/node/board"
	"edged/node/cluster"
	"edged/node/config"
	"edged/node/config/sitefile"
	"edged/node/events"
	"edged/node/metadata"
	"edged/node/security/users"
	"edged/node/upgrade/features"
	"edged/record"
)

// Config is what a Keeper needs of its node.
type Config struct {
	Planner
	View     *cluster.View
	Features *features.Gate
	Users    *users.Registry
	Events   events.Log
	Progress *progress.Monitor
	// Settings returns the settings with what reloads have changed.
	Settings func() *config.Config
	// Ready returns why the node cannot change the metadata, or nil.
	Ready   func() error
	Propose func(context.Context, metadata.Command) (metadata.ProducerIDBlock, error)
}

// Keeper applies site files. It is safe for concurrent use, and starts no goroutine.
type Keeper struct {
	cfg Config
	// wakeup has the capacity 1, so that a Wake during a round of Run causes one more round.
	wakeup chan struct{}
	// file is what the start or the last reload has read. Only Run reads the users of its site.
	file atomic.Pointer[File]
	// trouble is what the last round of Run has found, or nil.
	trouble atomic.Pointer[finding.Finding]
	// isSettled is true once Run has applied the first file, or has found that it must not or cannot.
	isSettled atomic.Bool
}

// New returns the Keeper of a node, and reads the node's file.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, wakeup: make(chan struct{}, 1)}
	k.Use(ReadFile(*cfg.Settings()))
	return k
}

// maxNamed bounds the changes that an event or a finding names.
const maxNamed = 5

// Answer answers sitefile.Apply.
func (k *Keeper) Answer(ctx context.Context, c admin.Caller, req sitefile.Request) (sitefile.Result, error) {
	if err := cmp.Or(k.cfg.Users.RefuseGuest(ctx), req.Site.Check(), k.ready()); err != nil {
		return sitefile.Result{}, err
	}
	p := k.cfg.View.Picture()
	pl, err := k.cfg.plan(ctx, p, req.Site)
	if err != nil {
		return sitefile.Result{}, err
	}
	if req.DryRun || !pl.Changed { // The empty command fails if this node is behind, or lacks a majority.
		_, err = k.cfg.Propose(ctx, &metadata.ApplySite{Basis: pl.cmd.Basis, Site: p.Site()})
		return pl.Result, err
	}
	err = k.commit(ctx, p, pl)
	c.Attempted(err, pl.summary())
	return pl.Result, err
}

// ready returns why the cluster cannot take a file now.
func (k *Keeper) ready() error {
	if err := k.cfg.Ready(); err != nil {
		return err
	}
	if !k.cfg.View.CaughtUp() {
		return notReady("the node waits for a majority")
	}
	err := k.cfg.Features.Require(record.SiteFiles)
	if err != nil && !k.cfg.Features.IsHeld(record.SiteFiles) { // A new cluster is about to enable the feature.
		return notReady(err.Error())
	}
	return err
}

func notReady(why string) error {
	return &record.Error{Code: record.ErrNotReady.Code, Message: why, Retriable: true}
}

// commit proposes a plan, and returns when this node has the result.
func (k *Keeper) commit(ctx context.Context, p *metadata.Picture, pl *plan) error {
	addsFirstUser := !p.Policy().Closed() && pl.after.Policy().Closed()
	if addsFirstUser {
		if _, err := k.cfg.Users.PrepareFirstUser(ctx); err != nil {
			return err
		}
	}
	for _, step := range pl.cmd.Steps {
		if f := metadata.FeatureOf(step); f != nil {
			if err := k.cfg.Features.EnableOnUse(ctx, *f); err != nil {
				return err
			}
		}
	}
	if _, err := k.cfg.Propose(ctx, &pl.cmd); err != nil {
		return err
	}
	k.cfg.Events.Info(board.EventConfig, pl.summary())
	checked := p
	return k.cfg.View.Await(ctx, func(now *metadata.Picture) bool {
		isNew := now != checked // A basis takes too long for each poll.
		checked = now
		return isNew && now.Basis() != pl.cmd.Basis
	})
}

// Awaited returns why the node must serve no client and start no bridge yet, or nil. A site that has neither users nor
// topics waits for its first file.
func (k *Keeper) Awaited() error {
	if k.cfg.Settings().SiteFile == "" || !isBlank(k.cfg.View.Picture()) {
		return nil
	}
	return errAwaited
}

// errAwaited names no cause, because everybody may read it.
var errAwaited = notReady("the node serves no client before the site has taken its site-file; " +
	"see on the node: sudo edgectl status")

// isBlank reports whether a site has taken no file, and has neither users nor topics.
func isBlank(p *metadata.Picture) bool {
	if p.Site().Revision > 0 || p.Policy().Closed() {
		return false
	}
	return !slices.ContainsFunc(p.Topics(), func(t *metadata.Topic) bool { return !rights.IsReservedTopic(t.Name) })
}
