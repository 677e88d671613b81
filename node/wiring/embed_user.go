package wiring

import (
	"context"
	"fmt"
	"slices"

	"edged/internal/login"
	"edged/internal/rights"
	"edged/record"
)

// This file has the steps of a start for EmbedOptions.User.

// makeFirstAdmin makes the user on a single node that has no users. The node holds its clients back until then.
func (o FirstStart) makeFirstAdmin(ctx context.Context, n *Node) error {
	if !n.opts.expectsAdmin {
		return nil
	}
	hasPresentUsers := n.view.CaughtUp() && n.view.Picture().Node(n.view.Self()) != nil
	if !hasPresentUsers || n.features.Pending() != nil {
		return record.ErrNotReady
	}
	if !n.admission.AwaitsFirstAdmin() {
		return nil
	}
	if err := rights.CheckName(o.User); err != nil {
		return fmt.Errorf("%w: EmbedOptions.User: %w", record.ErrInvalidRequest, err)
	}
	keys, err := login.NewKeys(o.Password)
	if err != nil {
		return fmt.Errorf("EmbedOptions.Password: %w", err)
	}
	return n.users.Add(ctx, rights.User{Name: o.User, Admin: true, Keys: keys})
}

// checkPassword returns an error if the users of a ready node would turn Embedded.Client away.
func (o FirstStart) checkPassword(_ context.Context, n *Node) error {
	if o.User == "" {
		return nil
	}
	policy := n.view.Picture().Policy()
	if !policy.Closed() {
		n.log.Warn("this cluster has no users, so it admits the clients of open-to; " +
			"EmbedOptions.User becomes the first admin only on a single node")
		return nil
	}
	fits := func(key rights.Key) bool { return login.Fits(key, []byte(o.Password)) }
	if user := policy.User(o.User); user != nil && slices.ContainsFunc(user.Keys, fits) {
		return nil
	}
	const format = "the node has no user %.80q with this password; correct EmbedOptions.User or EmbedOptions.Password"
	return &lineError{fmt.Sprintf(format, o.User), record.ErrNotSignedIn}
}
