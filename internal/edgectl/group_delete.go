package edgectl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"edged/client"
	"edged/internal/data/lag"
	"edged/record"
	"edged/transport/wire"
	"edged/units"

	"github.com/urfave/cli/v2"
)

const groupDeleteHelp = deleteManyHelp + `

A pattern matches no group with members. --older-than narrows the names or the
pattern; alone, it is a pattern for all groups. It skips a group whose last
commit has no known time.`

func groupDeleteCommand() *cli.Command {
	olderThan := selectionFlag("older-than", "select groups whose last commit is older than `DURATION`, such as 3d")
	flags := slices.Insert(deleteManyFlags("group"), 1, olderThan)
	const what = "delete groups that have no members, with their offsets"
	return described(leaf("delete", "[GROUP…]", what, flags, groupDelete), groupDeleteHelp)
}

func groupDelete(c *cli.Context) error {
	if !namesOnlyOne(c) {
		return deleteGroups(c)
	}
	name := c.Args().First()
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		if err := cl.DeleteGroup(ctx, name); err != nil {
			return about("group", name, err)
		}
		return done(c, "group %s is deleted", name)
	})
}

// idleGroup is a group without members, and the shape of a selected entry of group delete --json.
type idleGroup struct {
	wire.GroupListing
	LastCommit time.Time `json:"last_commit,omitzero"` // left out if it is not known

	age *time.Duration // since the last commit, by the coordinator's clock; nil if it is not known
}

func deleteGroups(c *cli.Context) error {
	s, err := parseNameSelection(c, "group")
	if err != nil {
		return err
	}
	return withClient(c, func(cl *client.Client) error {
		groups, err := s.idleGroups(c, cl.Admin())
		if err != nil {
			return err
		}
		var missing error
		if s.pattern != nil {
			ctx, cancel := requestContext(c)
			missing = coordinatorsMissing(ctx, cl.Admin())
			cancel()
		}
		if err := askCommitAges(c, cl.Admin(), groups); err != nil {
			return err
		}
		// The groups of the other coordinators can go, but the exit code says that the selection was not complete.
		return cmp.Or(s.groupDeletion(c, cl.Admin(), groups).run(c), missing)
	})
}

// groupDeletion returns the deletion of the groups that are old enough.
func (s nameSelection) groupDeletion(c *cli.Context, cl client.Admin, groups []*idleGroup) nameDeletion[*idleGroup] {
	d := nameDeletion[*idleGroup]{
		kind: "group", table: newTable("GROUP", "TYPE", "LAST COMMIT"), atOnce: maxConcurrentRequests,
		remove: func(ctx context.Context, name string) error { return s.removeGroup(ctx, cl, name) },
	}
	unknownAge := 0
	for _, g := range groups {
		if s.selectsAge(g.age) {
			d.selected = append(d.selected, g)
			d.names = append(d.names, g.Group)
			d.table.row(printable(g.Group), printable(groupType(g.GroupListing)), commitAgeText(g.age))
		} else if g.age == nil {
			unknownAge++
		}
	}
	noteSkipped(c, unknownAge, "group", " of unknown age; select them without --older-than")
	if s.pattern == nil {
		noteSkipped(c, len(groups)-len(d.selected)-unknownAge, "group", " with a newer commit")
	}
	d.warnings = []string{"this deletes " + units.Count(len(d.names), "group") + " with all committed offsets"}
	return d
}

func commitAgeText(age *time.Duration) string {
	if age == nil {
		return "unknown"
	}
	return ageText(*age) + " ago"
}

// selectsAge reports whether a last commit is old enough. An age that is not known is never old enough.
func (s nameSelection) selectsAge(age *time.Duration) bool {
	return s.olderThan == nil || (age != nil && *age > *s.olderThan)
}

// removeGroup deletes a group that is still selected. The coordinator refuses if the group has got a member.
func (s nameSelection) removeGroup(ctx context.Context, cl client.Admin, name string) error {
	if s.olderThan != nil { // A consumer may have come, committed and left while the question waited.
		age, err := commitAge(ctx, cl, name)
		if err != nil {
			return err
		}
		if !s.selectsAge(age) {
			return errChanged
		}
	}
	return cl.DeleteGroup(ctx, name)
}

// idleGroups returns the groups that are named, or those without members that match the pattern.
func (s nameSelection) idleGroups(c *cli.Context, cl client.Admin) (groups []*idleGroup, err error) {
	if s.pattern == nil {
		return namedGroups(c, cl, s.names)
	}
	ctx, cancel := requestContext(c)
	defer cancel()
	all, err := cl.Groups(ctx)
	if err != nil {
		return nil, err
	}
	withMembers := 0
	for _, g := range all {
		switch {
		case !s.pattern.MatchString(g.Group) || holdsCheckpoints(g.Group):
		case g.Members > 0:
			withMembers++
		default:
			groups = append(groups, &idleGroup{GroupListing: g})
		}
	}
	noteSkipped(c, withMembers, "group", " with members")
	return groups, nil
}

// holdsCheckpoints reports whether a group holds the progress of upstream or of a bridge. Nodes refuse to delete it.
func holdsCheckpoints(group string) bool {
	return group == upstreamGroup || strings.HasPrefix(group, upstreamGroup+".")
}

// namedGroups asks only the coordinators of the named groups. Each group must exist, and have no members.
func namedGroups(c *cli.Context, cl client.Admin, names []string) (groups []*idleGroup, err error) {
	for _, name := range names {
		groups = append(groups, &idleGroup{GroupListing: wire.GroupListing{Group: name}})
	}
	return groups, askEachGroup(c, groups, func(ctx context.Context, g *idleGroup) error {
		d, err := cl.Group(ctx, g.Group)
		switch {
		case err != nil:
			return err
		case holdsCheckpoints(g.Group):
			return fmt.Errorf("it holds the progress of upstream or of a bridge: %w", record.ErrRefused)
		case d.GroupListing.Members > 0:
			return record.ErrGroupNotEmpty
		}
		g.GroupListing = d.GroupListing
		return nil
	})
}

// askCommitAges adds the last commit to each group.
func askCommitAges(c *cli.Context, cl client.Admin, groups []*idleGroup) error {
	return askEachGroup(c, groups, func(ctx context.Context, g *idleGroup) (err error) {
		g.age, err = commitAge(ctx, cl, g.Group)
		if g.age != nil {
			g.LastCommit = time.Now().Add(-*g.age).UTC().Truncate(time.Second)
		}
		return err
	})
}

// askEachGroup ends at the first failure, so a silent coordinator costs one --timeout, however many groups it has.
func askEachGroup(c *cli.Context, groups []*idleGroup, ask func(context.Context, *idleGroup) error) error {
	for chunk := range slices.Chunk(groups, maxConcurrentRequests) {
		for i, err := range callEach(c, chunk, ask) {
			if err != nil {
				return about("group", printable(chunk[i].Group), err)
			}
		}
	}
	return nil
}

// commitAge returns the time since a group's last commit, or nil if its coordinator cannot tell.
func commitAge(ctx context.Context, cl client.Admin, group string) (*time.Duration, error) {
	age, err := lag.CommitAge.Call(ctx, cl, []byte(group))
	if isUnknownCall(err) {
		return nil, nil
	}
	return age, err
}

// isUnknownCall reports whether an older node does not know a call that needs no right. Such a node answers
// record.ErrForbidden to a user who may not describe the cluster.
func isUnknownCall(err error) bool {
	return errors.Is(err, record.ErrUnsupported) || errors.Is(err, record.ErrForbidden)
}
