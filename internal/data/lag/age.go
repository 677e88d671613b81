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
