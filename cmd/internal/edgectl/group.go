package edgectl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"

	"edged/client"
	"edged/internal/text/units"
	"edged/node/health/lag"
	"edged/record"
	"edged/transport/wire"

	"github.com/urfave/cli/v2"
)

func groupCommand() *cli.Command {
	return group("group", "show, reset and delete consumer groups",
		leaf("list", "", "list all groups", nil, groupList),
		leaf("describe", "GROUP", "show the members of a group, and how far it has read", nil, groupDescribe),
		groupResetCommand(),
		groupDeleteCommand(),
	)
}

func groupList(c *cli.Context) error {
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		md, err := cl.Metadata(ctx, []string{}) // The first contact may take the whole timeout.
		if err != nil {
			return err
		}
		groups, err := cl.GroupsWithin(ctx, nodeTimeout(ctx))
		if err != nil {
			return err
		}
		missing := coordinatorsMissing(ctx, cl)
		if c.Bool("json") {
			return errors.Join(printJSON(c.App.Writer, append([]wire.GroupListing{}, groups...)), missing)
		}
		names := namesOf(md.Nodes)
		t := newTable("GROUP", "STATE", "MEMBERS", "TYPE", "COORDINATOR")
		for _, g := range groups {
			t.row(g.Group, g.State, g.Members, groupType(g), names.of(g.Coordinator))
		}
		return errors.Join(t.print(c.App.Writer), missing)
	})
}

// groupType names what a group's members are, and their protocol unless it is the classic one.
func groupType(g wire.GroupListing) string {
	if g.ConsumerProtocol {
		return g.ProtocolType + "/KIP-848"
	}
	return orDash(g.ProtocolType)
}

// groupsTopic is the topic in which nodes keep groups. The leader of each partition coordinates some of them.
const groupsTopic = "__groups"

// coordinatorsMissing returns an error if there may be groups that no node can list now.
func coordinatorsMissing(ctx context.Context, cl client.Admin) error {
	md, err := describeTopics(ctx, cl, []string{groupsTopic})
	if errors.Is(err, record.ErrUnknownTopic) {
		return nil // there has been no group yet
	}
	if err != nil {
		return err
	}
	leaderless, partitions := 0, md.Topics[0].Partitions
	for _, p := range partitions {
		if p.Leader == record.NoNode {
			leaderless++
		}
	}
	if leaderless == 0 {
		return nil
	}
	return &namedError{fmt.Sprintf("some groups may be missing from the list: %d of the %s that hold groups have no leader; check the nodes that `edgectl node list` shows as away",
		leaderless, units.Count(len(partitions), "partition")), record.ErrNoCoordinator}
}

// describedGroup is the shape of group describe --json.
type describedGroup struct {
	wire.GroupListing
	Protocol   string             `json:"protocol"`
	Generation int32              `json:"generation"`
	Leader     string             `json:"leader"`
	Members    []wire.GroupMember `json:"member_list"`
	Offsets    []lag.Partition    `json:"offsets"`
	Owners     []wire.GroupOwner  `json:"owners,omitempty"`
}

func groupDescribe(c *cli.Context) error {
	name := c.Args().First()
	return withAdmin(c, func(ctx context.Context, cl client.Admin) error {
		d, err := cl.Group(ctx, name)
		if err != nil {
			return about("group", name, err)
		}
		g := describedGroup{
			GroupListing: d.GroupListing, Protocol: d.Protocol, Generation: d.Generation, Leader: d.Leader,
			Members: append([]wire.GroupMember{}, d.Members...), Offsets: lag.Partitions(&d), Owners: d.Owners,
		}
		names := askNames(ctx, cl)
		md, _ := cl.Metadata(ctx, nil) // Without the metadata, all leaders share one queue.
		lag.Measure(ctx, cl, md.Topics, g.Offsets)
		if c.Bool("json") {
			return printJSON(c.App.Writer, g)
		}
		return printGroup(c.App.Writer, &g, names)
	})
}

// maxConcurrentRequests bounds the requests that a command sends at the same time.
const maxConcurrentRequests = 16

// each calls fn with 0 to n-1, maxConcurrentRequests at a time, and waits for all calls.
func each(n int, fn func(i int)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentRequests)
	for i := range n {
		slots <- struct{}{}
		wg.Go(func() {
			fn(i)
			<-slots
		})
	}
	wg.Wait()
}

func printGroup(w io.Writer, g *describedGroup, names nodeNames) error {
	fmt.Fprintf(w, "group %s is %s, type %s, protocol %s, generation %d, coordinator %s\n",
		printable(g.Group), g.State, printable(groupType(g.GroupListing)), orDash(printable(g.Protocol)), g.Generation, names.of(g.Coordinator))
	for _, o := range g.Owners {
		_, _ = fmt.Fprintf(w, "its reading of topic %s belongs to user %s\n", printable(o.Topic), printable(o.User))
	}
	if len(g.Members) > 0 {
		t := newTable("CLIENT", "HOST", "INSTANCE", "PARTITIONS", "MEMBER")
		for _, m := range g.Members {
			n := 0
			for _, topic := range m.Topics {
				n += len(topic.Partitions)
			}
			if m.Away {
				m.Instance += " (away)"
			}
			t.row(orDash(m.ClientID), orDash(m.ClientHost), orDash(m.Instance), n, m.ID)
		}
		if err := t.print(w); err != nil {
			return err
		}
	}
	t := newTable("PARTITION", "COMMITTED", "LOG END", "LAG", "MEMBER")
	for _, o := range g.Offsets {
		t.row(record.TopicPartition{Topic: o.Topic, Partition: o.Partition}, numberOrDash(int64(o.Committed)), numberText(o.LogEnd), numberText(o.Lag), orDash(o.Member))
	}
	return t.print(w)
}

func numberOrDash(n int64) string {
	if n < 0 {
		return "-"
	}
	return strconv.FormatInt(n, 10)
}
