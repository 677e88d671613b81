package wiring

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"edged/client"
	"edged/node/metadata"
	"edged/partition"
	"edged/record"
	"edged/test/kit/crashfs"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/twmb/franz-go/pkg/kgo"
)

// lose ends nodes at once, and waits until the others miss them.
func lose(t *testing.T, lost, left []*testNode) {
	t.Helper()
	for _, n := range lost {
		n.die()
	}
	for _, n := range lost {
		n.fail(errDead) // so that it hands nothing over
		n.cancel()
	}
	for _, n := range lost {
		n.stop()
	}
	for _, n := range left {
		await(t, "the lost nodes are missed", func() bool { return len(n.view.Up()) == len(left) })
	}
}

func tryPlan(t *testing.T, n *testNode) (plan wire.RecoverPlan, err error) {
	t.Helper()
	await(t, "a plan or a refusal", func() bool {
		plan, err = n.Broker().Recover(within(t), wire.RecoverRequest{})
		return !errors.Is(err, record.ErrNotReady)
	})
	return plan, err
}

func confirmationOf(t *testing.T, n *testNode) wire.RecoverRequest {
	t.Helper()
	plan, err := tryPlan(t, n)
	if err != nil {
		t.Fatal(err)
	}
	req := wire.RecoverRequest{Apply: true}
	for _, lost := range plan.Lost {
		req.Lost = append(req.Lost, lost.ID)
	}
	return req
}

func recoverOn(t *testing.T, n *testNode) wire.RecoverPlan {
	t.Helper()
	var plan wire.RecoverPlan
	var err error
	await(t, "a recovery or a refusal", func() bool { // the metadata may change its leader after the plan; clients retry too
		plan, err = n.Broker().Recover(within(t), confirmationOf(t, n))
		return !errors.Is(err, record.ErrNotReady)
	})
	if err != nil {
		t.Fatal(err, n.progress.Stalls())
	}
	return plan
}

// missingIn counts the partitions of a topic by what they may lack.
func missingIn(plan wire.RecoverPlan, topic string) map[string]int {
	out := map[string]int{}
	for _, p := range plan.Partitions {
		if p.Topic == topic {
			out[p.Missing]++
		}
	}
	return out
}

func sortedValues(records []*kgo.Record) (values []string) {
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	slices.Sort(values)
	return values
}

// wantProduced reads topic t, which must begin with these runs of the values of produce.
func wantProduced(t *testing.T, nodes []*testNode, runs [][2]int, opts ...kgo.Opt) {
	t.Helper()
	var want []string
	for _, run := range runs {
		for i := run[0]; i < run[1]; i++ {
			want = append(want, fmt.Sprintf("v%06d", i))
		}
	}
	if got := sortedValues(consume(t, nodes, "t", len(want), opts...)); !slices.Equal(got, want) {
		t.Errorf("read %v, want %v", got, want)
	}
}

// readInGroup reads count records of t as group g, and commits them.
func readInGroup(t *testing.T, nodes []*testNode, count int) (records []*kgo.Record) {
	t.Helper()
	c := kafkaClient(t, nodes, kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.DisableAutoCommit())
	defer c.Close()
	for ctx := within(t); len(records) < count; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			t.Fatal(err)
		}
		records = append(records, fetches.Records()...)
	}
	if err := c.CommitUncommittedOffsets(within(t)); err != nil {
		t.Fatal(err)
	}
	return records
}

func subscribed(t *testing.T, n *testNode, id string, subscribe bool) *sensor {
	t.Helper()
	s := &sensor{id: id}
	if err := s.connect(n.mqttAddr()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.nc.Close() })
	if subscribe {
		if _, err := s.nc.Write([]byte("\x82\x0b\x00\x01\x00\x06kept/#\x01")); err != nil {
			t.Fatal(err)
		}
		if _, err := s.answer(mqtt.SUBACK); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func (s *sensor) wantMessage(t *testing.T, topic, text string) {
	t.Helper()
	b, err := s.answer(mqtt.PUBLISH)
	if err != nil {
		t.Fatalf("%s waits for %s: %v", s.id, text, err)
	}
	rest := b[2+b[1]:]
	if got := string(b[2:2+b[1]]) + "=" + string(rest[2:]); got != topic+"="+text {
		t.Fatalf("%s got %s, want %s=%s", s.id, got, topic, text)
	}
	ack := mqtt.Packet{Kind: mqtt.PUBACK, ID: uint16(rest[0])<<8 | uint16(rest[1])}
	if _, err := s.nc.Write(ack.Append(nil, mqtt.V3)); err != nil {
		t.Fatal(err)
	}
}

func TestRecover_theLastOfThreeKeepsGroupsAndSessionsAndGrowsAgain(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts many nodes")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		last := nodes[:1]
		if _, err := tryPlan(t, nodes[0]); !errors.Is(err, record.ErrRefused) {
			t.Fatalf("with a majority: %v", err)
		}
		producer := newProducer(t, nodes)
		produce(t, producer, 0, 12)
		readInGroup(t, nodes, 12)
		publishNumbers(t, nodes[1], "kept/state", true, 0, 1)
		pump := subscribed(t, nodes[1], "pump", true)
		pump.wantMessage(t, "kept/state", "0")
		publishNumbers(t, nodes[1], "kept/command", false, 1, 2)
		pump.wantMessage(t, "kept/command", "1")
		// A takeover drops a PUBACK that the node has not read yet.
		exchangeMQTT(t, pump, mqttPacket(0xc0, ""), mqtt.PINGRESP)
		_ = subscribed(t, nodes[1], "pump", false).nc.Close() // the CONNACK follows the save of the session
		publishNumbers(t, nodes[1], "kept/command", false, 2, 3)
		awaitSettled(t, nodes)
		lose(t, nodes[1:], last)

		wrong := wire.RecoverRequest{Apply: true, Lost: []record.NodeID{nodes[1].view.Self()}}
		_, err := nodes[0].Broker().Recover(within(t), wrong)
		if !errors.Is(err, record.ErrRefused) || nodes[0].recovery.Running() {
			t.Fatalf("the confirmation of another plan: %v", err)
		}
		plan := recoverOn(t, nodes[0])
		i := slices.IndexFunc(plan.Partitions, func(p wire.RecoveredPartition) bool { return p.Topic == "t" })
		if !plan.Metadata || len(plan.Lost) != 2 || missingIn(plan, "t")[wire.MissingUnknown] != 6 ||
			plan.Partitions[i].LastOffset != 1 || plan.Partitions[i].LastTimeMs <= 0 {
			t.Errorf("%+v", plan)
		}
		produce(t, producer, 12, 12)
		if got := sortedValues(readInGroup(t, last, 12)); len(got) != 12 || got[0] != "v000012" {
			t.Errorf("the group goes on with %v", got)
		}
		publishNumbers(t, nodes[0], "kept/command", false, 3, 4)
		pump = subscribed(t, nodes[0], "pump", false)
		pump.wantMessage(t, "kept/command", "2")
		pump.wantMessage(t, "kept/command", "3")
		subscribed(t, nodes[0], "new", true).wantMessage(t, "kept/state", "0")

		grown := []*testNode{nodes[0], startNode(t, 0, nodes[0].Addrs().Gossip), startNode(t, 0, nodes[0].Addrs().Gossip)}
		awaitOn(t, nodes[0], grown)
		await(t, "three voters", func() bool { return len(grown[1].view.Voters(record.MetadataGroup)) == 3 })
		awaitSettled(t, grown)
		lose(t, last, grown[1:])
		wantProduced(t, grown[1:], [][2]int{{0, 24}})
	})
}

// The two others went on while the survivor was off. Their readers are ahead of its logs, and they return as a majority.
func TestRecover_aSurvivorThatWasBehindGivesNothingTwiceAndKeepsTheLostOut(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts many nodes")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		// Of two nodes the lower one connects, so the lost ones have no reason to dial the survivor.
		slices.SortFunc(nodes, func(a, b *testNode) int { return int(a.view.Self()) - int(b.view.Self()) })
		produce(t, newProducer(t, nodes), 0, 6)
		awaitSettled(t, nodes)
		nodes[0].stop()
		produce(t, newProducer(t, nodes[1:]), 6, 60)
		if _, err := nodes[1].Broker().CreateTopic(within(t), wire.CreateTopicRequest{Name: "unseen", Partitions: 1, Replication: 1}); err != nil {
			t.Fatal(err)
		}
		old := nodes[1].view.Picture()
		oldProducer, _, err := nodes[1].Broker().ProducerID(within(t))
		if err != nil {
			t.Fatal(err)
		}
		lose(t, nodes[1:], nil)

		last := startNodeIn(t, dirOf(nodes[0]), 3)
		if plan := recoverOn(t, last); len(plan.Warnings) != 1 {
			t.Errorf("warnings: %q", plan.Warnings)
		}
		if id, _, err := last.Broker().ProducerID(within(t)); err != nil || id == oldProducer ||
			last.view.Picture().NextGroup() <= old.NextGroup() {
			t.Errorf("producer %d after %d, %v; next group %d", id, oldProducer, err, last.view.Picture().NextGroup())
		}
		producer := newProducer(t, []*testNode{last})
		produce(t, producer, 100, 6)
		ahead := map[int32]kgo.Offset{}
		for i := range int32(6) {
			ahead[i] = kgo.NewOffset().At(11)
		}
		reader := kafkaClient(t, []*testNode{last}, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": ahead}),
			kgo.ConsumeResetOffset(kgo.NoResetOffset()))
		for count, ctx := 0, within(t); count < 6; {
			fetches := reader.PollFetches(ctx)
			if count += fetches.NumRecords(); fetches.Err0() != nil {
				t.Fatalf("a reader at the lost end, after %d records: %v", count, fetches.Err0())
			}
		}

		epoch := last.view.Host().Partition(record.MetadataGroup).View().Epoch
		first := startNodeIn(t, dirOf(nodes[1]), 3)
		second := startNodeIn(t, dirOf(nodes[2]), 3, first.Addrs().Gossip)
		await(t, "the lost nodes are a cluster", func() bool { return first.view.CaughtUp() && second.view.CaughtUp() })
		last.stop()
		last = startNodeIn(t, dirOf(last), 3, first.Addrs().Gossip)
		for _, lost := range []*testNode{first, second} {
			err := lost.ended(t)
			if !errors.Is(err, metadata.ErrNodeBanned) || !strings.Contains(err.Error(), "put-back") {
				t.Errorf("a lost node ended with %v", err)
			}
		}
		produce(t, newProducer(t, []*testNode{last}), 106, 6)
		wantProduced(t, []*testNode{last}, [][2]int{{0, 6}, {100, 112}})
		if v := last.view.Host().Partition(record.MetadataGroup).View(); v.Epoch > epoch+2 || len(v.Voters)+len(v.Learners) != 1 {
			t.Errorf("the survivor's metadata after epoch %d: %+v", epoch, v)
		}
	})
}

func TestRecover_aPowerCutAtAnyStepIsResumed(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts many nodes")
	t.Parallel()
	var disks []*crashfs.FS
	nodes := startClusterWith(t, 3, func(_ *Config, o *Options) {
		disks = append(disks, crashfs.New())
		o.FS = disks[len(disks)-1]
	})
	produce(t, newProducer(t, nodes), 0, 6)
	awaitSettled(t, nodes)
	n := nodes[0]
	lose(t, nodes[1:], nodes[:1])
	if _, err := n.recovery.Confirm(within(t), confirmationOf(t, n)); err != nil {
		t.Fatal(err)
	}
	cuts := []*crashfs.FS{disks[0].CrashClone(vfs.CrashCloneCfg{})}
	n.recovery.Wake()
	first := n.view.Picture().Topic("t").Partitions[0].Group
	for _, reached := range []func() bool{
		func() bool { return n.view.Host().Partition(record.MetadataGroup).View().Epoch >= metadata.TermSkip },
		func() bool { return n.view.Picture().RecoveryCount() > 0 },
		func() bool { return n.view.Host().Partition(first).View().Epoch >= metadata.TermSkip },
		func() bool { return !n.recovery.Running() },
	} {
		for ctx := within(t); !reached(); runtime.Gosched() { // a step takes less than await's pause
			if ctx.Err() != nil {
				t.Fatalf("step %d is not reached", len(cuts))
			}
		}
		cuts = append(cuts, disks[0].CrashClone(vfs.CrashCloneCfg{}))
	}
	n.stop()
	for i, disk := range cuts {
		again := startNodeWith(t, dirOf(n), func(_ *Config, o *Options) { o.FS = disk }, 3)
		await(t, fmt.Sprint("the recovery after cut ", i), func() bool { return !again.recovery.Running() && again.view.CaughtUp() })
		produce(t, newProducer(t, []*testNode{again}), 6, 6)
		for _, r := range consume(t, []*testNode{again}, "t", 12) {
			isNew := string(r.Value) >= "v000006"
			if (isNew && r.Offset != 2*partition.RecoveryGap) || (!isNew && r.Offset != 0) {
				t.Errorf("after cut %d, %s has offset %d", i, r.Value, r.Offset)
			}
		}
		again.stop()
	}
}

// The second node only follows the metadata.
func TestRecover_theSecondOfTwoKeepsAClosedClusterClosed(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		secret := withUsers(writeSecret(t, "s"))
		nodes := startClusterWith(t, 1, secret)
		nodes = append(nodes, startNodeWith(t, t.TempDir(), secret, 0, nodes[0].Addrs().Gossip))
		awaitOn(t, nodes[0], nodes)
		produce(t, newProducer(t, nodes), 0, 6)
		noErrors(t, addUser(t, nodes[0], "ann", "secret"))
		awaitSettled(t, nodes)
		lose(t, nodes[:1], nodes[1:])
		n := nodes[1]
		if _, err := nativeAs(t, n, "ann", "secret").Recover(within(t), wire.RecoverRequest{}); !errors.Is(err, record.ErrRefused) ||
			!strings.Contains(err.Error(), "local socket") {
			t.Errorf("an admin by the network: %v", err)
		}
		if plan := recoverOn(t, n); !plan.Metadata || missingIn(plan, "t")[wire.MissingUnknown] != 6 {
			t.Errorf("%+v", plan)
		}
		stranger := native(t, client.Config{Nodes: []string{n.Addrs().Native}})
		if _, err := stranger.Admin().Metadata(within(t), nil); !errors.Is(err, record.ErrNotSignedIn) {
			t.Errorf("a stranger: %v", err)
		}
		ann := kafkaAs(t, n, "ann", "secret", kgo.DefaultProduceTopic("t"))
		if r, err := ann.ProduceSync(within(t), kgo.StringRecord("new")).First(); err != nil || r.Offset != 2*partition.RecoveryGap {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestRecover_twoSurvivorsOfFiveStayTogether(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts five nodes")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 5)
		produce(t, newProducer(t, nodes), 0, 6)
		awaitSettled(t, nodes)
		voters := nodes[0].view.Voters(record.MetadataGroup)
		slices.SortFunc(nodes, func(a, b *testNode) int {
			return slices.Index(voters, a.view.Self()) - slices.Index(voters, b.view.Self())
		})
		left := nodes[:2] // without a vote
		lose(t, nodes[2:], left)
		plan := recoverOn(t, left[0])
		if !plan.Metadata || len(plan.Lost) != 3 {
			t.Errorf("%+v", plan)
		}
		await(t, "the other survivor follows", func() bool { return len(left[1].view.Picture().NodesSorted()) == 2 })
		produce(t, newProducer(t, left), 6, 6)
		consume(t, left, "t", 12-missingIn(plan, "t")[wire.MissingAll])
		awaitOn(t, left[0], left)
	})
}

func TestRecover_partitionsOfAForcedRemovalRestartEmptyAboveTheirOldOffsets(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		if _, err := nodes[0].Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "one", Partitions: 3, Replication: 1}); err != nil {
			t.Fatal(err)
		}
		awaitSettled(t, nodes)
		left := nodes[:2]
		lose(t, nodes[2:], left)
		if _, err := remove(t, left[0], wire.RemoveNodeRequest{Node: nodes[2].view.Self(), Force: true}); err != nil {
			t.Fatal(err)
		}
		plan := recoverOn(t, left[0])
		if plan.Metadata || len(plan.Lost) != 0 || len(plan.Partitions) != 1 || missingIn(plan, "one")[wire.MissingAll] != 1 {
			t.Fatalf("%+v", plan)
		}
		c := kafkaClient(t, left, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		noErrors(t, c.ProduceSync(within(t), &kgo.Record{Topic: "one", Partition: plan.Partitions[0].Partition}).FirstErr())
		if got := consume(t, left, "one", 1); got[0].Offset != 1_000_000_000_000 || got[0].LeaderEpoch < 10*metadata.TermSkip {
			t.Errorf("%+v", got[0])
		}
		admin := native(t, client.Config{Nodes: []string{left[0].Addrs().Native}}).Admin()
		at, err := admin.OffsetsFrom(within(t), "one", plan.Partitions[0].Partition, 5)
		if err != nil || at.Records != 1 {
			t.Errorf("the gap counts as a backlog: %+v, %v", at, err)
		}
		if _, err := tryPlan(t, left[1]); !errors.Is(err, record.ErrRefused) {
			t.Errorf("a second recovery: %v", err)
		}
	})
}

// The survivor was stale, so the witness waits with it. The checkpoints of upstream are as old as its other logs.
func TestRecover_aStaleSurvivorAndItsWitnessPauseUpstream(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick|testrun.Raced, "starts many nodes")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 2, defaultTiming) // it waits for the marks
		witness := startNodeWith(t, t.TempDir(), func(c *Config, _ *Options) { c.Role = "witness" }, 0, nodes[0].Addrs().Gossip)
		await(t, "three voters", func() bool { return len(witness.view.Voters(record.MetadataGroup)) == 3 })
		produce(t, newProducer(t, nodes), 0, 6)
		readInGroup(t, nodes, 6)
		commands := wire.CreateTopicRequest{Name: "commands", Partitions: 1, Configs: map[string]string{metadata.UpstreamFrom: "cloud"}}
		noErrors(t, errorOf(nodes[0].Broker().CreateTopic(within(t), commands)))
		awaitSettled(t, append(nodes[:2:2], witness))
		lose(t, nodes[1:], []*testNode{nodes[0], witness})
		await(t, "all are marked", func() bool { p := witness.view.Picture(); return len(p.Marks()) == p.PartitionCount() })
		produce(t, newProducer(t, nodes[:1]), 6, 6)
		lose(t, nodes[:1], []*testNode{witness})
		if _, err := tryPlan(t, witness); !errors.Is(err, record.ErrRefused) || !strings.Contains(err.Error(), "only a witness") {
			t.Errorf("the witness alone: %v", err)
		}

		last := startNodeIn(t, dirOf(nodes[1]), 2, witness.Addrs().Gossip)
		await(t, "the metadata has a majority", last.view.CaughtUp)
		plan := recoverOn(t, last)
		if plan.Metadata || len(plan.Lost) != 1 || missingIn(plan, "t")[wire.MissingStale] != 6 || len(plan.Warnings) != 1 {
			t.Errorf("%+v", plan)
		}
		if !last.view.Picture().Topic("commands").Configs.UpstreamPaused {
			t.Error("upstream is not paused")
		}
		produce(t, newProducer(t, []*testNode{last}), 100, 6)
		wantProduced(t, []*testNode{last}, [][2]int{{0, 6}, {100, 106}})
	})
}
