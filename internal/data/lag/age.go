package lag

import (
	"context"
	"fmt"
	"time"

	"edged/internal/admin"
	"edged/record"
)

// CommitAge asks a group's coordinator for the time since the group's last commit, so the clock of the client plays no
// part. The answer is nil if that time is not known. The request is the group's name, which need not be UTF-8.
var CommitAge = admin.DefineForAll[[]byte, *time.Duration]("group.commit-age")

// CommitAgeHandler answers CommitAge for the groups that the client may see.
func CommitAgeHandler(ageOf func(ctx context.Context, group string) (*time.Duration, error)) admin.Handler {
	return CommitAge.HandleFrom(func(ctx context.Context, caller admin.Caller, group []byte) (*time.Duration, error) {
		if !caller.Reader().SeesGroup(string(group)) {
			return nil, fmt.Errorf("group %.80q: %w", group, record.ErrForbidden)
		}
		return ageOf(ctx, string(group))
	})
}

// Ages says for how long nobody has used a group. Its fields are those of consumergroup.Ages.
type Ages struct {
	Commit     *time.Duration
	Member     *time.Duration
	HadMember  bool
	LacksClock bool
}

// Unused returns the time since the last commit or the last member, whichever is later, or nil if that is not known.
func (a Ages) Unused() *time.Duration {
	switch {
	case a.Commit == nil || !a.HadMember:
		return a.Commit
	case a.Member == nil:
		return nil
	}
	return new(min(*a.Commit, *a.Member))
}

// GroupAges is CommitAge with the time since the group's last member. Release 0.11 lacks it.
var GroupAges = admin.DefineForAll[[]byte, Ages]("group.ages")

// GroupAgesHandler answers GroupAges for the groups that the client may see.
func GroupAgesHandler(agesOf func(ctx context.Context, group string) (Ages, error)) admin.Handler {
	return GroupAges.HandleFrom(func(ctx context.Context, caller admin.Caller, group []byte) (Ages, error) {
		if !caller.Reader().SeesGroup(string(group)) {
			return Ages{}, fmt.Errorf("group %.80q: %w", group, record.ErrForbidden)
		}
		return agesOf(ctx, string(group))
	})
}
