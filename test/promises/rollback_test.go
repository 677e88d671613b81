//go:build linux

package promises

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/record"
)

// Each release starts again on data that today's has run on, and has all that either of them wrote. After the upgrade is
// finished it refuses the data.
func TestRollback_losesNothingUntilTheUpgradeIsFinished(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds the released commits")
	}
	t.Parallel()
	for _, release := range upgradesFrom(then) {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprint(release.commit, "/", size), func(t *testing.T) {
				t.Parallel()
				rollBack(t, release, size)
			})
		}
	}
}

func rollBack(t *testing.T, release *past, size int) {
	old, now := release.programs(t), programs(t)
	nodes := newCluster(t, old, size)
	if release != then {
		withMQTT(nodes)
	}
	start(nodes...)
	s := newSession(t, nodes...)
	s.fill()
	switchTo := func(programs string, end func(*node)) {
		t.Helper()
		s.produce("plain", record.None, client.Record{Value: []byte(strings.Repeat("large enough for a data file ", 3000))})
		if release.hasTransactions() {
			s.transact()
		}
		// An older release does not list the topic settings that it lacks.
		want := slices.DeleteFunc(s.describe(), func(line string) bool { return strings.HasSuffix(line, "=") })
		for _, n := range nodes {
			awaitWhole(s)
			end(n)
			n.programs = programs
			start(n)
		}
		s = newSession(t, nodes...)
		awaitWhole(s)
		awaitTopics(s, want)
		holds(t, s, want)
	}
	switchTo(now, (*node).stop)
	if release.lacksFeatures() {
		mustBeUnfinished(t, nodes[0])
	}
	if release == fourth {
		mustHoldBackLevelFive(t, nodes[0])
	}
	producer := beginProducer(s)
	hasMQTT := release != then && size == 1 // TestUpgrade_mqttClientsMoveBetweenReleases has clusters
	if hasMQTT {
		storeMQTT(t, nodes[0], plainCases)
	}
	switchTo(old, (*node).kill)
	continueProducer(s, []string{producer})
	if hasMQTT {
		// On a busy machine, release 0.2 can fail here by a race of its own: a resumed session with a shared
		// subscription gets its waiting messages before the CONNACK, and again after it.
		checkMQTT(t, nodes[0], plainCases)
	}
	switchTo(now, (*node).kill)
	if !release.lacksFeatures() {
		return
	}
	mustBeUnfinished(t, nodes[0])
	for _, n := range nodes { // a node answers once it has applied the finish
		finishUpgrade(t, n)
	}
	s.transact()

	last := nodes[size-1]
	last.stop()
	last.programs = old
	last.launch()
	select {
	case <-last.proc.Ended():
		if exit := new(exec.ExitError); !errors.As(last.proc.Wait(), &exit) || !strings.Contains(last.log(), "newer version") {
			t.Errorf("the previous release ends with %v", last.proc.Wait())
		}
	case <-time.After(waitTimeout):
		t.Error("the previous release runs after the upgrade is finished")
	}
}

// A fresh node does not finish the upgrade of the cluster that it joins, whatever its own setting, and can go back too. The
// first release is the hard case: like a new cluster, it has enabled no feature.
func TestRollback_afterAFreshNodeHasJoined(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds the released commit")
	}
	t.Parallel()
	old, now := then.programs(t), programs(t)
	first := newNode(t, old, "n1")
	start(first)
	first.stop()
	first.programs = now
	start(first)
	fresh := newNode(t, now, "n2", "--join", first.addr.Gossip, "--upgrade-finish-after", "1ms")
	start(fresh)
	s := newSession(t, first, fresh)
	s.fill()
	mustBeUnfinished(t, fresh)
	fresh.stop()
	fresh.programs, fresh.args = old, fresh.args[:2]
	start(fresh)
	awaitWhole(s)
	if got := first.edgectl(now, "", "upgrade", "finish"); got.code == 0 || !strings.Contains(got.err, "n2 is not upgraded") {
		t.Errorf("a finish beside an older node: %+v", got)
	}
	mustBeUnfinished(t, first)
}

// A new authority, as after a theft, needs only what release 0.4 has. So it leaves the way back to that release open.
func TestRollback_afterANewAuthority(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds the released commit")
	}
	t.Parallel()
	old, now := fourth.programs(t), programs(t)
	n := newNode(t, old, "n1")
	start(n)
	finishUpgrade(t, n)
	n.stop()
	n.programs = now
	start(n)
	for _, command := range []string{"pair", "cert new-authority"} {
		eventually(t, command, func() error {
			if got := n.atSocket(command); got.code != 0 {
				return errors.New(got.err)
			}
			return nil
		})
	}
	mustBeUnfinished(t, n)
	n.stop()
	n.programs = old
	start(n)
}

// atSocket runs a command of the node's edgectl as the owner of the node.
func (n *node) atSocket(command string) result {
	n.t.Helper()
	return run(n.t, filepath.Join(n.programs, "edgectl"), "", strings.Fields("--node "+n.socket()+" "+command)...)
}

// mustHoldBackLevelFive tries what is new in release 0.5 on a node whose upgrade is not finished, and takes a backup.
func mustHoldBackLevelFive(t *testing.T, n *node) {
	t.Helper()
	for _, command := range []string{"cert require tls", "acl allow panel read history:"} {
		if got := n.atSocket(command); got.code == 0 || !strings.Contains(got.err, "edgectl upgrade finish") {
			t.Errorf("%s before the finish: %+v", command, got)
		}
	}
	mustManage(t, n, "backup", t.TempDir())
	mustBeUnfinished(t, n)
}

func mustBeUnfinished(t *testing.T, n *node) {
	t.Helper()
	if got := mustManage(t, n, "--json", "upgrade", "status"); !strings.Contains(got, `"finished":false`) {
		t.Errorf("upgrade status: %s", got)
	}
	eventually(t, "status names the command", func() error {
		got := mustManage(t, n, "status")
		if !strings.Contains(got, "\nupgrade ") || strings.Count(got, "edgectl upgrade finish") != 1 {
			return errors.New(got)
		}
		return nil
	})
}

// finishUpgrade waits for nodes that have just restarted.
func finishUpgrade(t *testing.T, n *node) {
	t.Helper()
	eventually(t, "the upgrade finishes", func() error {
		if got := n.manage(n.programs, n.user, "upgrade", "finish"); got.code != 0 {
			return errors.New(got.err)
		}
		return nil
	})
}
