package declared

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"edged/node/config/sitefile"
	"edged/node/metadata"
	"edged/node/retention/keeprule"
)

// planTopic creates a topic, or sets what the file names. A setting that the file does not name stays, because its
// default may delete records.
func (pr Planner) planTopic(ctx context.Context, pl *plan, want sitefile.Topic) error {
	has := pl.after.Topic(want.Name)
	if has == nil {
		step, err := pr.PlanCreate(ctx, pl.after, want.Name, max(want.Partitions, 1), want.Settings)
		if err != nil {
			return err
		}
		return pr.addSized(ctx, pl, step, "create topic "+want.Name)
	}
	step := &metadata.AlterTopic{Name: has.Name, ID: has.ID, Set: map[string]string{}}
	var changes []string
	if n := int32(len(has.Partitions)); want.Partitions != 0 && want.Partitions != n {
		step.Partitions = want.Partitions
		changes = append(changes, fmt.Sprintf("topic %s: %d partitions in place of %d", has.Name, want.Partitions, n))
	}
	for _, key := range slices.Sorted(maps.Keys(want.Settings)) {
		if value, isSet := has.Settings[key]; !isSet || value != want.Settings[key] {
			step.Set[key] = want.Settings[key]
			changes = append(changes, fmt.Sprintf("topic %s: %s=%s", has.Name, key, want.Settings[key]))
		}
	}
	if changes == nil {
		return nil
	}
	if lossy := lossyChanges(has, step.Set, want.AcceptLoss); lossy != nil {
		return refused("the change may delete records; to accept that, raise the revision, and add to the topic: "+
			"accept-loss = [%s]", strings.Join(lossy, ", "))
	}
	if err := pr.PlanAlter(pl.after, has, step); err != nil {
		return err
	}
	return pr.addSized(ctx, pl, step, changes...)
}

func (pr Planner) addSized(ctx context.Context, pl *plan, step metadata.Command, changes ...string) error {
	if err := pr.CheckSize(ctx, step); err != nil {
		return err
	}
	return pl.add(step, changes...)
}

// lossyChanges returns the settings that may delete records, and that the file has not accepted, each in quotes. It does
// not look at the records, so a file does the same on a test site and in the field.
func lossyChanges(t *metadata.Topic, set, accepted map[string]string) (lossy []string) {
	// An automatic size limit waits for readers, so the owner's first limit may delete more, whatever its size.
	owners := keeprule.OfOwner(t.Settings)
	configsWith := func(set map[string]string) metadata.Configs {
		c, _ := metadata.ParseConfigs(keeprule.Change{Set: set}.Apply(owners)) // The step reports an error.
		return c
	}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		others := maps.Clone(set)
		delete(others, key)
		value, isNamed := accepted[key]
		isAccepted := isNamed && value == set[key]
		if !isAccepted && keepsLess(configsWith(others), configsWith(set)) {
			lossy = append(lossy, strconv.Quote(key+"="+set[key]))
		}
	}
	return lossy
}

// keepsLess reports whether a topic may lose records by a change of its settings.
func keepsLess(before, after metadata.Configs) bool {
	deletesSooner := limitOf(after, after.RetentionMs) < limitOf(before, before.RetentionMs) ||
		limitOf(after, after.RetentionBytes) < limitOf(before, before.RetentionBytes)
	hasShorterLags := after.Compaction.MinLag < before.Compaction.MinLag ||
		after.Compaction.DeleteRetention < before.Compaction.DeleteRetention
	compactsSooner := compacts(after) && (!compacts(before) || hasShorterLags)
	// The backlog for an upstream cluster is kept only for as long as that cluster waits for it.
	leavesUpstream := before.Upstream != "" && after.Upstream != before.Upstream
	dropsBacklog := leavesUpstream || (before.UpstreamKeeps && !after.UpstreamKeeps)
	return deletesSooner || compactsSooner || dropsBacklog || copiesOf(after) < copiesOf(before)
}

// limitOf returns a limit of retention as a number that can be compared.
func limitOf(c metadata.Configs, limit int64) int64 {
	if limit == metadata.Unlimited || c.Cleanup == metadata.CleanupCompact {
		return math.MaxInt64
	}
	return limit
}

func compacts(c metadata.Configs) bool { return c.Cleanup != metadata.CleanupDelete }

func copiesOf(c metadata.Configs) int {
	if c.Replication == metadata.AutoReplication {
		return metadata.AutoReplicas(metadata.MaxNodes)
	}
	return int(c.Replication)
}
