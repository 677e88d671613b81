package wiring

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/node/board"
	"edged/node/config"
	"edged/node/metadata"
	"edged/node/upgrade/features"
	"edged/partition"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"

	"github.com/twmb/franz-go/pkg/kgo"
)

var shareGroups = record.Feature{Bit: 40, Name: "share groups", Since: "0.3"}

// oldAndNew are the settings of nodes pi1, pi2, ...: the last of size runs 0.1, the others 0.3, which knows a feature of the future.
func oldAndNew(size int) func(*Config, *Options) {
	started := 0
	return func(c *Config, o *Options) {
		started++
		release(fmt.Sprint("pi", started), started < size)(c, o)
	}
}

func release(name string, newer bool) func(*Config, *Options) {
	return func(c *Config, o *Options) {
		c.NodeName, o.Version = name, "0.1"
		if newer {
			o.Version, o.Features = "0.3", []record.Feature{shareGroups}
		}
	}
}

// A feature waits for every registered node and says for whom. Then it is on everywhere, stays on, and older software
// comes in neither with a data directory of the cluster nor with a new one.
func TestFeatures_waitForEveryNode(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, oldAndNew(3))
		seed := nodes[0].Addrs().Gossip
		says := func(want string) {
			t.Helper()
			await(t, want, func() bool {
				err := nodes[0].features.Require(shareGroups)
				return err != nil && err.Error() == want
			})
		}
		says("share groups need a version of edged that supports them on every node; pi3 runs 0.1")
		dir := dirOf(nodes[2])
		nodes[2].stop()
		says("share groups need every node when they are turned on; pi3 has to be connected")
		for _, n := range nodes[:2] {
			if slices.Contains(n.ident.Get().Features, shareGroups) {
				t.Error("a node cannot go back to the older release although the feature is not enabled")
			}
		}
		nodes[2] = startNodeWith(t, dir, release("pi3", true), 3, seed)
		for _, n := range nodes {
			await(t, "the feature", func() bool { return n.features.Require(shareGroups) == nil })
			if !slices.Contains(n.ident.Get().Features, shareGroups) {
				t.Error("older software would open the data directory")
			}
		}
		// It came once, whichever node led meanwhile.
		enabled := 0
		await(t, "its event", func() bool { // which follows the commit
			for _, n := range nodes {
				events, _ := n.board.Events.After(0)
				for _, e := range events {
					if strings.Contains(e.Text, "are now supported by all nodes: share groups") {
						enabled += int(e.Count)
					}
				}
			}
			return enabled > 0
		})
		if enabled != 1 {
			t.Errorf("enabled %d times", enabled)
		}

		nodes[2].stop()
		cfg := nodes[2].cfg
		_, err := New(cfg, Options{Version: "0.1", FS: virtualDisk})
		var beyond *config.Error
		if !errors.As(err, &beyond) || !strings.Contains(err.Error(), "a newer version of edged is needed for share groups") {
			t.Errorf("older software opens a data directory of the cluster: %v", err)
		}
		joins := startNodeWith(t, t.TempDir(), release("pi4", false), 0, seed)
		await(t, "the refusal", func() bool {
			err := joins.unready()
			return err != nil && strings.Contains(err.Error(), "a newer version of edged is needed for share groups")
		})
		if len(nodes[0].view.Picture().NodesSorted()) != 3 {
			t.Error("it is registered")
		}
		late := startNodeWith(t, t.TempDir(), release("pi5", true), 0, seed)
		await(t, "a newer node joins, and older software is kept from its data", func() bool {
			return late.unready() == nil && late.features.Require(shareGroups) == nil &&
				slices.Contains(late.ident.Get().Features, shareGroups)
		})
	})
}

// While a cluster forms, its first node may be the only one that is registered. The others vote, and may be older.
func TestFeatures_waitForFounders(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		first := startClusterWith(t, 2, oldAndNew(2))[0]
		early := metadata.New(record.KnownFeatures)
		cmd, err := early.Picture().Encode(&metadata.RegisterNode{NodeInfo: first.info()})
		if err != nil {
			t.Fatal(err)
		}
		if err, ok := early.Apply(1, cmd).(error); ok {
			t.Fatal(err)
		}
		if more, err := first.features.EnableDue(t.Context(), early.Picture()); more || err != nil ||
			slices.Contains(first.ident.Get().Features, shareGroups) {
			t.Error("a founder that is not registered yet was not waited for")
		}
	})
}

// A user's first command may meet a node's registration. It must then be retried, not refused.
func TestFeatures_aNodeThatRegistersMeanwhileCausesARetry(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		before := metadata.New(record.KnownFeatures).Picture()
		if err := n.features.Enable(t.Context(), before, record.Users); !record.Retriable(err) {
			t.Errorf("got %v, want a retriable error", err)
		}
		if err := n.features.EnableOnUse(t.Context(), record.Users); err != nil {
			t.Errorf("the retry: %v", err)
		}
	})
}

// A node that cannot read what the others have written says so, sends clients elsewhere and gives away what it leads,
// also after a restart. Updated, it goes on by itself.
func TestOutdated_standsAsideUntilItIsUpdated(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it takes seconds with the race detector")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 3, oldAndNew(3))
		old, others := nodes[2], nodes[:2]
		var all []record.NodeID
		for _, n := range nodes {
			all = append(all, n.ident.Get().Node)
		}
		// What never happens, as if pi3 were known to know it.
		enable := &metadata.EnableFeature{Feature: shareGroups, Nodes: all}
		if _, err := others[0].proposer.Propose(t.Context(), enable); err != nil {
			t.Fatal(err)
		}
		aside := func(n *testNode) {
			t.Helper()
			const want = " runs edged 0.1, which is too old for its cluster; update it"
			await(t, "the reason in /readyz", func() bool { err := n.unready(); return err != nil && strings.Contains(err.Error(), want) })
			if !strings.Contains(strings.Join(n.describeSelf().Problems, "\n"), want) {
				t.Errorf("no problem: %q", n.describeSelf().Problems)
			}
			if _, err := n.Broker().Metadata(t.Context(), nil); !errors.Is(err, record.ErrNotReady) {
				t.Errorf("it answers metadata: %v", err)
			}
			if events, _ := n.board.Events.After(0); !slices.ContainsFunc(events, func(e board.Event) bool { return e.Kind == board.EventMembership && strings.Contains(e.Text, want) }) {
				t.Error("no event")
			}
		}
		aside(old)
		if _, err := others[0].Broker().CreateTopic(t.Context(), wire.CreateTopicRequest{Name: "later", Partitions: 3}); err != nil {
			t.Fatal(err)
		}
		await(t, "the others lead everything", func() bool {
			for _, topic := range others[0].view.Picture().Topics() {
				for _, p := range topic.Partitions {
					if leader, _ := others[0].view.Leader(p.Group); leader == record.NoNode || leader == all[2] {
						return false
					}
				}
			}
			return others[0].view.MetadataLeader() != all[2]
		})
		client, err := newKafkaClient(kgo.SeedBrokers(old.Addrs().Kafka, others[0].Addrs().Kafka), kgo.DefaultProduceTopic("later"))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Errorf("a client that asks the outdated node first: %v", err)
		}

		dir, seed := dirOf(old), others[0].Addrs().Gossip
		old.stop()
		old = startNodeWith(t, dir, release("pi3", false), 3, seed)
		aside(old)
		old.stop()
		old = startNodeWith(t, dir, release("pi3", true), 3, seed)
		await(t, "the updated node goes on", func() bool {
			return old.unready() == nil && old.features.Require(shareGroups) == nil &&
				old.view.Picture().Topic("later") != nil
		})
		for _, n := range others {
			if v := n.view.Host().Partition(record.MetadataGroup).View(); v.Role == partition.RoleDamaged {
				t.Errorf("damaged: %v", v.Err)
			}
		}
	})
}

// startWithoutFeatures returns a new node that takes requests, and is still enabling its features.
func startWithoutFeatures(t *testing.T) *testNode {
	t.Helper()
	n := newNodeWith(t, t.TempDir(), func(*Config, *Options) {}, 0)
	n.features.Propose = func(ctx context.Context, commands []*metadata.EnableFeature) error {
		time.Sleep(time.Second) // This stands for a slow card.
		return n.proposer.ProposeFeatures(ctx, commands)
	}
	n.runInBackground()
	await(t, "the registration", func() bool { return n.view.CaughtUp() && n.notReady() == nil })
	if n.view.Picture().Enabled(record.SessionUpdates) {
		t.Fatal("the features came too early for this test")
	}
	return n
}

func TestFeatures_newClusterIsReadyOnlyWithThem(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startWithoutFeatures(t)
		awaitReady(t, n)
		for _, f := range record.Features {
			if !features.Lazy.Has(f) && !n.view.Picture().Enabled(f) {
				t.Errorf("the node is ready without %s", f.Name)
			}
		}
	})
}

func TestFeatures_importIntoNewClusterWaitsForThem(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startWithoutFeatures(t)
		noErrors(t, errorOf(mqttAdmin{n.Node}.ImportMQTT(within(t), wire.ImportMQTTRequest{})))
	})
}
