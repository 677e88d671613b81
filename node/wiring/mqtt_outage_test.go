package wiring

import (
	"errors"
	"slices"
	"testing"

	"edged/internal/refusals"
	"edged/node/health/verdict"
	"edged/node/mqtt/outage"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

var mqttPartition = record.TopicPartition{Topic: mqtt.DefaultTopic}

// checkOutage checks what works during an outage and what is refused. It sends the messages "a" and "b".
func checkOutage(t *testing.T, n *testNode, code mqtt.Code, login ...string) {
	t.Helper()
	lamp, button := connectDevice(t, n, "new lamp", login...).subscribe(), connectDevice(t, n, "new switch", login...)
	switchLamp(button, lamp, "a")
	button.send(1, "refused")
	if got := button.ack(); got != byte(code) {
		t.Errorf("PUBACK %#x, want %#x", got, byte(code))
	}
	switchLamp(button, lamp, "b")
	if got := dialDevice(t, n, "stored", true, login...).code; got != noConnack {
		t.Errorf("a stored session gets %#x", got)
	}
	isListed := func(l refusals.Line) bool { return l.Kind == refusals.Outage && l.Client == "stored" }
	if lines := n.ports.auth.Refusals(); !slices.ContainsFunc(lines, isListed) {
		t.Errorf("the refusals lack the stored session: %+v", lines)
	}
}

// checkRecovery waits until stored sessions and QoS 1 work again, and checks that the log has these texts once.
func checkRecovery(t *testing.T, n *testNode, texts ...string) {
	t.Helper()
	var d *device
	await(t, "a stored session", func() bool {
		d = dialDevice(t, n, "stored", true)
		return d.code == 0
	})
	awaitLogged(t, n, texts...)
	d.send(1, "last")
	if code := d.ack(); code != 0 {
		t.Fatalf("PUBACK %#x", code)
	}
	awaitLogged(t, n, append(texts, "last")...)
}

func setFull(t *testing.T, n *testNode, card *slowCard, full bool) {
	t.Helper()
	card.full.Store(full)
	await(t, "the node notices its free space", func() bool {
		n.view.Host().LookForRoom()
		return n.board.Disk.Full() == full
	})
}

func awaitOutage(t *testing.T, n *testNode, want error) {
	t.Helper()
	await(t, "an outage", func() bool { return errors.Is(n.outages.Of(mqttPartition), want) })
}

func TestOutage_fullDisk(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	nodes, cards := startOnCards(t, 1, nil)
	n := nodes[0]
	button, lamp := connectPair(t, n, n)
	setFull(t, n, cards[0], true)
	switchLamp(button, lamp, "on")
	checkOutage(t, n, mqtt.Quota)
	setFull(t, n, cards[0], false)
	checkRecovery(t, n, "first", "on", "a", "b")
}

func TestOutage_startWithAFullDisk(t *testing.T) {
	slowTest(t)
	nodes, cards := startOnCards(t, 1, nil)
	button, _ := connectPair(t, nodes[0], nodes[0])
	button.publishRetained("door", "open", 1)
	nodes[0].stop()
	cards[0].full.Store(true)
	n := startNodeWith(t, nodes[0].cfg.DataDir, func(_ *Config, o *Options) { o.FS = cards[0] }, 1)
	awaitOutage(t, n, record.ErrDiskFull)
	connectDevice(t, n, "display").subscribeWith("door", 0).expectAt("door", "open")
	checkOutage(t, n, mqtt.Quota)
	setFull(t, n, cards[0], false)
	checkRecovery(t, n, "first", "open", "a", "b")
}

func TestOutage_hangingDisk(t *testing.T) {
	slowTest(t)
	nodes, cards := startOnCards(t, 1, nil)
	n := nodes[0]
	button, lamp := connectPair(t, n, n)
	cards[0].hold()
	switchLamp(button, lamp, "on")
	connectDevice(t, n, "waits until the hang is noticed")
	await(t, "a second more, for the gathered message", func() bool {
		return n.board.Disk.Stalled() > 2*verdict.StalledAfter
	})
	checkOutage(t, n, mqtt.Refused)
	cards[0].release()
	checkRecovery(t, n, "first", "on", "a", "b")
}

func TestOutage_oneNodeOfThreeIsNone(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		nodes, cards := startOnCards(t, 3, nil)
		button, _ := connectPair(t, nodes[0], nodes[0])
		check := func() {
			t.Helper()
			button.send(1, "on")
			if code := button.ack(); code != 0 {
				t.Fatalf("PUBACK %#x", code)
			}
		}
		setFull(t, nodes[0], cards[0], true)
		check()
		setFull(t, nodes[0], cards[0], false)
		nodes[2].stop()
		await(t, "the node is away", func() bool {
			if err := nodes[0].outages.Of(mqttPartition); err != nil {
				t.Fatal(err)
			}
			return nodes[0].view.AwayFor(nodes[2].view.Self()) > outage.After
		})
		check()
	})
}

// The node has no replica of the partition, so only the metadata tells it that the other replica continues alone.
func TestOutage_oneOfTwoReplicasIsNoneOnAThirdNode(t *testing.T) {
	slowTest(t)
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		connectPair(t, nodes[0], nodes[0])
		twoReplicas := wire.AlterTopicRequest{Name: mqttPartition.Topic, Set: map[string]string{"replication": "2"}}
		noErrors(t, nodes[0].Broker().AlterTopic(t.Context(), twoReplicas))
		var third, holder *testNode
		await(t, "one node has no replica", func() bool {
			third = nil
			for _, n := range nodes {
				group := n.view.Picture().Topic(mqttPartition.Topic).Partitions[0].Group
				if part := n.view.Host().Lookup(group); part == nil || len(part.View().Voters) == 0 {
					third = n
				} else {
					holder = n
				}
			}
			return third != nil
		})
		holder.stop()
		await(t, "the holder is away", func() bool { return third.view.AwayFor(holder.view.Self()) > 3*outage.After })
		if err := third.outages.Of(mqttPartition); err != nil {
			t.Fatal(err)
		}
		button, _ := connectPair(t, third, third)
		button.send(1, "on")
		if code := button.ack(); code != 0 {
			t.Errorf("PUBACK %#x", code)
		}
	})
}

// startAgain starts a stopped node of a cluster of three.
func startAgain(t *testing.T, n *testNode, change func(*Config, *Options), join ...string) *testNode {
	t.Helper()
	return startNodeWith(t, n.cfg.DataDir, change, 3, join...)
}

func TestOutage_noMajority(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		nodes, _ := startOnCards(t, 3, nil)
		n := nodes[0]
		button, lamp := connectPair(t, n, n)
		nodes[1].stop()
		nodes[2].stop()
		switchLamp(button, lamp, "on")
		awaitOutage(t, n, record.ErrNoLeader)
		checkOutage(t, n, mqtt.Refused)
		startAgain(t, nodes[1], func(*Config, *Options) {}, n.Addrs().Gossip)
		checkRecovery(t, n, "first", "on", "a", "b")
	})
}

func TestOutage_startWithoutAMajority(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		nodes, _ := startOnCards(t, 3, nil)
		connectPair(t, nodes[0], nodes[0])
		for _, n := range nodes {
			n.stop()
		}
		n := startAgain(t, nodes[0], func(*Config, *Options) {})
		awaitOutage(t, n, record.ErrNoLeader)
		checkOutage(t, n, mqtt.Refused)
		startAgain(t, nodes[1], func(*Config, *Options) {}, n.Addrs().Gossip)
		checkRecovery(t, n, "first", "a", "b")
	})
}

func TestOutage_aLoneNodeChecksItsUsers(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		secret := withUsers(writeSecret(t, "s"))
		nodes, _ := startOnCards(t, 3, secret)
		connectPair(t, nodes[0], nodes[0])
		if err := addUser(t, nodes[0], "ann", "secret"); err != nil {
			t.Fatal(err)
		}
		for _, n := range slices.Backward(nodes) {
			n.stop()
		}
		n := startAgain(t, nodes[0], secret)
		for _, login := range [][]string{nil, {"ann", "wrong"}} {
			if dialDevice(t, n, "stranger", false, login...).code == 0 {
				t.Errorf("a client with %q is accepted", login)
			}
		}
		awaitOutage(t, n, record.ErrNoLeader)
		checkOutage(t, n, mqtt.Refused, "ann", "secret")
	})
}

// A copy of the metadata that ends before the first user looks like one after the last user's removal.
func TestOutage_aLoneNodeThatKnewUsersIsNotOpen(t *testing.T) {
	slowTest(t)
	virtualOnFiles(t, func(t *testing.T) {
		secret := withUsers(writeSecret(t, "s"))
		nodes, _ := startOnCards(t, 3, secret)
		connectPair(t, nodes[0], nodes[0])
		if err := nodes[0].features.Save(record.Users); err != nil { // as before the first user is proposed
			t.Fatal(err)
		}
		for _, n := range nodes {
			n.stop()
		}
		n := startAgain(t, nodes[0], secret)
		awaitOutage(t, n, record.ErrNoLeader)
		for _, id := range []string{"", "stranger"} {
			if code := dialDevice(t, n, id, false).code; code != noConnack {
				t.Errorf("the client %q gets %#x", id, code)
			}
		}
	})
}
