package wiring

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"edged/internal/finding"
	"edged/internal/rights"
	"edged/node/repair"
	"edged/record"
	"edged/storage"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"
)

func removeFiles(t *testing.T, pattern string) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		t.Fatalf("no files %s: %v", pattern, err)
	}
	for _, path := range paths {
		noErrors(t, os.Remove(path))
	}
}

// repairDir repairs a directory that needs it.
func repairDir(t *testing.T, dir string) (*repair.Plan, error) {
	t.Helper()
	if why, err := repair.Needed(dir, vfs.Default); why == "" || err != nil {
		t.Fatalf("no damage is found: %v", err)
	}
	d, err := repair.Open(dir, vfs.Default)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { noErrors(t, d.Close()) }()
	plan, err := d.Plan()
	if err != nil {
		t.Fatal(err)
	}
	return plan, d.Repair(plan)
}

func produceValues(t *testing.T, nodes []*testNode, topic string, values ...string) (last int64) {
	t.Helper()
	c := kafkaClient(t, nodes)
	defer c.Close()
	for _, v := range values {
		r, err := c.ProduceSync(within(t), &kgo.Record{Topic: topic, Value: []byte(v)}).First()
		if err != nil {
			t.Fatal(err)
		}
		last = r.Offset
	}
	return last
}

func createPlain(t *testing.T, n *testNode, topic string) {
	t.Helper()
	noErrors(t, errorOf(n.Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: topic, Partitions: 1})))
}

func valuesOf(records []*kgo.Record) (values string) {
	for _, r := range records {
		values += string(r.Value)
	}
	return values
}

func TestRepair_lostLogReusesNoOffset(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startClusterWith(t, 1, smallTables)
	dir := dirOf(nodes[0])
	createPlain(t, nodes[0], "plain")
	produceValues(t, nodes, "plain", "a", "b")
	nodes[0].stop()
	nodes = restartAlone(t, dir) // a start writes the log into tables
	lost := produceValues(t, nodes, "plain", "c", "d")
	nodes[0].stop()
	removeFiles(t, filepath.Join(dir, "store/wal/*.log"))
	if _, err := New(nodes[0].cfg, Options{}); !errors.Is(err, storage.ErrLostTail) || !strings.Contains(err.Error(), "edgectl repair") {
		t.Fatalf("a start without the log: %v", err)
	}
	_, err := repairDir(t, dir)
	noErrors(t, err)

	nodes = restartAlone(t, dir)
	if next := produceValues(t, nodes, "plain", "e"); next <= lost {
		t.Errorf("offset %d is given again", next)
	}
	if got := valuesOf(consume(t, nodes, "plain", 3)); got != "abe" {
		t.Errorf("read %q", got)
	}
	if problems := finding.Lines(nodes[0].heal.Findings()); !slices.ContainsFunc(problems,
		func(p string) bool { return strings.HasPrefix(p, "plain/0: records from offset 2 on") }) {
		t.Errorf("problems: %q", problems)
	}
	noErrors(t, nodes[0].Broker().DeleteTopic(t.Context(), wire.DeleteTopicRequest{Name: "plain"}))
	await(t, "the loss ends with its topic", func() bool { return !strings.Contains(fmt.Sprint(nodes[0].diskProblems()), "plain/0") })
	if problems := fmt.Sprint(nodes[0].diskProblems()); !strings.Contains(problems, "damaged-1") || nodes[0].ports.trust.Closed() {
		t.Errorf("a cluster that never had users is closed, or the damaged store is not named: %s", problems)
	}
	noErrors(t, os.RemoveAll(filepath.Join(dir, "damaged-1")))
	if problems := finding.Lines(nodes[0].heal.Findings()); len(problems) > 0 {
		t.Errorf("without the damaged store: %q", problems)
	}
	nodes[0].stop()
	if why, err := repair.Needed(dir, vfs.Default); why != "" || err != nil {
		t.Errorf("after the repair: %s, %v", why, err)
	}
}

func TestRepair_keepsCompactedTopicsGroupsAndIdentity(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startClusterWith(t, 1, smallTables)
	dir, id := dirOf(nodes[0]), nodes[0].ident.Get()
	s := makeStates(t, nodes[0], nil)
	s.write(nodes, 2000, 50)
	s.compacted(nodes, 1000)
	s.write(nodes, 20, 50)
	member := kafkaClient(t, nodes, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("states"), kgo.DisableAutoCommit())
	noErrors(t, member.PollFetches(within(t)).Err0(), member.CommitUncommittedOffsets(within(t)))
	member.Close()
	offset := committed(t, nodes, "g")
	nodes[0].stop()
	removeFiles(t, filepath.Join(dir, "store/MANIFEST-*"))
	removeFiles(t, filepath.Join(dir, "identity*"))
	plan, err := repairDir(t, dir)
	if err != nil || len(plan.Losses) > 0 || plan.MetadataLost || plan.GroupOffsetsLost {
		t.Fatalf("%q: %v", plan.Lines(true), err)
	}

	nodes = restartAlone(t, dir)
	s.write(nodes, 20, 50)
	s.check(nodes)
	await(t, fmt.Sprint("the group has offset ", offset), func() bool { return committed(t, nodes, "g") == offset })
	if now := nodes[0].ident.Get(); offset <= 0 || now.Node != id.Node || now.Cluster != id.Cluster {
		t.Errorf("offset %d; the node was %+v and is %+v", offset, id, now)
	}
}

// A log that the metadata no longer names must not become that of the next new topic.
func TestRepair_namesLogsThatLostTheirTopic(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startClusterWith(t, 1, smallTables)
	dir := dirOf(nodes[0])
	createPlain(t, nodes[0], "forgotten")
	produceValues(t, nodes, "forgotten", "a", "b")
	group := nodes[0].view.Picture().Topic("forgotten").Partitions[0].Group
	nodes[0].stop()
	logs, _ := filepath.Glob(filepath.Join(dir, "store/wal/*.log"))
	for _, path := range logs { // in the command and in each checkpoint
		b, err := os.ReadFile(path)
		noErrors(t, err, os.WriteFile(path, []byte(strings.ReplaceAll(string(b), "forgotten", "FORGOTTEN")), 0o600))
	}
	plan, err := repairDir(t, dir)
	name := fmt.Sprint("recovered-", group)
	if err != nil || !slices.Contains(plan.Renamed, name) {
		t.Fatalf("%q: %v", plan.Lines(true), err)
	}

	nodes = restartAlone(t, dir)
	createPlain(t, nodes[0], "next")
	if offset := produceValues(t, nodes, "next", "x"); offset != 0 {
		t.Errorf("a new topic begins at offset %d", offset)
	}
	if got := valuesOf(consume(t, nodes, name, 2)); got != "ab" {
		t.Errorf("read %q", got)
	}
}

func TestRepair_refusesAMemberOfALargerCluster(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startCluster(t, 3)
	for _, n := range nodes {
		n.die()
	}
	for _, n := range nodes {
		n.stop()
	}
	// One keeps its metadata. The other has had all of it in the write-ahead log.
	for i, pattern := range []string{"store/MANIFEST-*", "store/wal/*.log"} {
		dir := dirOf(nodes[i])
		removeFiles(t, filepath.Join(dir, pattern))
		if _, err := repairDir(t, dir); !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), "edgectl node remove") {
			t.Errorf("without %s: %v", pattern, err)
		}
	}
}

func TestRepair_keepsAClusterClosedThatLostItsUsers(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes := startClusterWith(t, 1, smallTables)
	dir := dirOf(nodes[0])
	noErrors(t, nodes[0].users.Add(within(t), rights.User{Name: "ann"}))
	nodes[0].stop()
	removeFiles(t, filepath.Join(dir, "store/wal/*.log"))
	plan, err := repairDir(t, dir)
	if err != nil || !slices.Contains(plan.Lines(true), repair.LockedText) {
		t.Fatalf("%q: %v", plan.Lines(true), err)
	}

	n := restartAlone(t, dir)[0]
	if !n.ports.trust.Closed() || !slices.Contains(n.diskProblems(), repair.LockedText) {
		t.Errorf("closed: %v; problems: %q", n.ports.trust.Closed(), n.diskProblems())
	}
	noErrors(t, n.users.Add(within(t), rights.User{Name: "bob", Admin: true}))
	if slices.Contains(n.diskProblems(), repair.LockedText) {
		t.Error("the problem outlasts a new user")
	}
}

// Release 98a7dfe8 writes the lines of a report, and no summary.
func TestRepair_showsAReportWithoutASummary(t *testing.T) {
	t.Parallel()
	n := restartAlone(t, t.TempDir())[0]
	n.stop()
	lines := []string{
		"edgectl repair has replaced the damaged store; the old one is kept in damaged-1 in the data directory",
		"plain/0: offsets 2 to 3 are damaged or missing",
	}
	noErrors(t, os.WriteFile(filepath.Join(dirOf(n), "store/repaired.new"), []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	n = restartAlone(t, dirOf(n))[0]
	await(t, "the report in the problems and the events", func() bool {
		return slices.Equal(finding.Lines(n.heal.Findings()), lines) && noted(n, lines[1])
	})
}
