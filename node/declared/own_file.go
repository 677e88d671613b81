package declared

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"edged/internal/finding"
	"edged/internal/login"
	"edged/internal/progress"
	"edged/internal/rights"
	"edged/node/board"
	"edged/node/config"
	"edged/node/config/sitefile"
	"edged/node/events"
	"edged/record"
)

// The node reads its file only at its start and at a reload, because a file that is being copied may lack its last
// users.

const (
	// waitPause is the time between two attempts while the cluster is not ready.
	waitPause = 250 * time.Millisecond
	// refusedPause is the time between two attempts after a refusal, whose cause may lie outside the metadata.
	refusedPause = 5 * time.Second
	// roundTimeout leaves a small board the time to make the keys of many passwords.
	roundTimeout = 5 * time.Minute
)

// File is the result of reading the file of the setting site-file. It is zero without that setting.
type File struct {
	path string
	site sitefile.Site
	// Err says why the file cannot be used.
	Err error
}

// ReadFile reads the file that the settings name. A witness ignores the setting, because it may not change users.
func ReadFile(settings config.Config) *File {
	if settings.SiteFile == "" || settings.IsWitness() {
		return &File{}
	}
	site, err := settings.Site()
	return &File{path: settings.SiteFile, site: site, Err: err}
}

// Use makes Run apply a file, or report its fault.
func (k *Keeper) Use(file *File) {
	k.file.Store(file)
	k.Wake()
}

// Wake tells Run that the metadata has changed. It does not block.
func (k *Keeper) Wake() {
	select {
	case k.wakeup <- struct{}{}:
	default:
	}
}

// Run applies the node's file if its revision is higher than the site's, and otherwise compares the two, until ctx
// ends. It has no timer while nothing is left to apply.
func (k *Keeper) Run(ctx context.Context) {
	loop := k.cfg.Progress.Loop(progress.Metadata, "the application of the site file", "run: edgectl doctor")
	defer loop.Progress()
	var retry <-chan time.Time
	for {
		select {
		case <-k.wakeup:
		case <-retry:
		case <-ctx.Done():
			return
		}
		retry = nil
		file := k.file.Load()
		// A blank site has nothing to lose, and nobody may be there to reload.
		if file.Err != nil && k.Awaited() != nil {
			again := ReadFile(*k.cfg.Settings())
			k.file.CompareAndSwap(file, again)
			file = again
			retry = time.After(refusedPause)
		}
		found, err := k.follow(ctx, file)
		isNewer := file.site.Revision > k.cfg.View.Picture().Site().Revision
		isPassing := record.Retriable(err) || errors.Is(err, record.ErrPlanOutdated) || ctx.Err() != nil
		if isPassing && isNewer {
			loop.Blocked(err)
		} else {
			loop.Progress()
		}
		if isPassing {
			retry = k.afterPassing(isNewer)
			continue
		}
		if err != nil {
			found = new(finding.Failed(finding.SiteFile, "site-file is not applied: "+events.InLine(err), ""))
		}
		if err != nil && isNewer {
			retry = time.After(refusedPause)
		}
		k.report(found)
	}
}

// afterPassing returns when to try again after a passing trouble. A comparison can wait longer than an application.
func (k *Keeper) afterPassing(isNewer bool) <-chan time.Time {
	if isNewer || !k.isSettled.Load() {
		return time.After(waitPause)
	}
	return time.After(refusedPause)
}

// follow applies a file if that is due. It returns how the site differs from the file afterwards, or nil.
func (k *Keeper) follow(ctx context.Context, file *File) (*finding.Finding, error) {
	if file.path == "" || file.Err != nil {
		return nil, file.Err
	}
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	for {
		p := k.cfg.View.Picture()
		if file.site.Revision < p.Site().Revision { // This is an old image, or the site is ahead of its images.
			return nil, nil
		}
		if err := k.ready(); err != nil {
			return nil, err
		}
		if err := resolvePasswords(file.site.Users, p.Policy()); err != nil {
			return nil, err
		}
		pl, err := k.cfg.plan(ctx, p, file.site)
		if err != nil {
			return nil, err
		}
		if file.site.Revision == p.Site().Revision {
			return difference(file.path, pl.Result), nil
		}
		if err := k.commit(ctx, p, pl); err != nil {
			return nil, err
		}
	}
}

// resolvePasswords gives each declared password its keys: those that the user has if they fit, and else new keys. The
// keys of many passwords take a board seconds, so they are kept from call to call.
func resolvePasswords(declared []sitefile.User, policy *rights.Policy) (err error) {
	for i := range declared {
		u := &declared[i]
		has := policy.User(u.Name)
		isResolved := has != nil && u.Keys != nil && login.SameKeys(has.Keys, u.Keys)
		switch {
		case u.Password == "" || isResolved:
		case login.FitsProbe(has, login.Probe(login.SaltOf(has), u.Password)):
			u.Keys = has.Keys
		case u.Keys == nil:
			u.Keys, err = login.NewKeys(u.Password)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// difference returns a warning if the site differs from a file of its own revision, and nil otherwise.
func difference(path string, r sitefile.Result) *finding.Finding {
	differences := slices.Concat(r.LeftOut, r.Changes)
	if len(differences) == 0 {
		return nil
	}
	return &finding.Finding{
		Code: finding.SiteFile, Severity: finding.Warning,
		What: fmt.Sprintf("the site differs from %s, which asks for this: %s", path, few(differences)),
		Do:   "correct the file, and raise its revision to apply it; then type on the node: sudo edged reload",
	}
}

// report replaces the finding. A new failure is also an event.
func (k *Keeper) report(found *finding.Finding) {
	old := k.trouble.Swap(found)
	k.isSettled.Store(true)
	isFailure := found != nil && found.Severity == finding.Failure
	if isFailure && (old == nil || old.What != found.What) {
		k.cfg.Events.Warn(board.EventConfig, found.What)
	}
}

// Findings returns what is wrong with the node's file.
func (k *Keeper) Findings() []finding.Finding {
	if f := k.trouble.Load(); f != nil {
		return []finding.Finding{*f}
	}
	return nil
}

// Warnings names the files with secrets that every account can read.
func (k *Keeper) Warnings() []string { return k.file.Load().site.Warnings }

// Settled returns nil once the node has applied its file, or goes on without doing so. The error is retriable unless a
// blank site has refused the file.
func (k *Keeper) Settled() error {
	if !k.isSettled.Load() {
		return notReady("the site file is not applied yet")
	}
	found := k.trouble.Load()
	if found == nil || k.Awaited() == nil {
		return nil
	}
	if !k.cfg.View.CaughtUp() { // Every site seems blank until its metadata is read.
		return record.ErrNotReady
	}
	return refused("%s", found.What)
}
