//go:build linux

package promises

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"edged/transport/wire"
)

// switchAll stops all nodes, and starts them with other programs.
func switchAll(programs string, nodes ...*node) {
	for _, n := range nodes {
		n.stop()
		n.programs = programs
	}
	start(nodes...)
}

// filledCluster starts three nodes of a release, and returns what they hold when each of them has all of it.
func filledCluster(t *testing.T, release *past) (nodes []*node, want []string) {
	t.Helper()
	if testing.Short() {
		t.Skip("it builds a released commit")
	}
	nodes = newCluster(t, release.programs(t), 3)
	start(nodes...)
	s := newSession(t, nodes...)
	s.fill()
	awaitWhole(s)
	// An older release does not list the topic settings that it lacks.
	return nodes, slices.DeleteFunc(s.describe(), func(line string) bool { return strings.HasSuffix(line, "=") })
}

// mustServeWithBaseline checks that the nodes have what they stored, and take commands that need the baseline.
// If only two nodes are given, the third is lost.
func mustServeWithBaseline(t *testing.T, want []string, nodes ...*node) {
	t.Helper()
	s := newSession(t, nodes...)
	if len(nodes) < 3 {
		s.lost = "n3"
		want = slices.DeleteFunc(want, func(line string) bool { return strings.HasPrefix(line, "node "+s.lost) })
	}
	awaitTopics(s, want)
	holds(t, s, want)
	s.transact()
	unkept := wire.CreateTopicRequest{Name: "unkept", Partitions: 1, Configs: map[string]string{"retention.ms": "0"}}
	_, err := s.cl.Admin().CreateTopic(s.ctx(), unkept)
	s.must(err)
}

func TestBaseline_aClusterOfTheFirstReleaseOpensWithoutALostNode(t *testing.T) {
	notInShort(t)
	t.Parallel()
	nodes := newCluster(t, programs(t), 3)[:2]
	files := filepath.Join("testdata", then.commit, "stored", "cluster")
	for _, n := range nodes {
		unpack(t, files+"-"+n.name+".tar.gz", filepath.Dir(n.data))
	}
	start(nodes...)
	mustServeWithBaseline(t, readLines(t, files+".txt"), nodes...)
}

func TestBaseline_aClusterOfTheFourthReleaseOpensWithoutALostNode(t *testing.T) {
	t.Parallel()
	nodes, want := filledCluster(t, fourth)
	nodes[2].kill()
	switchAll(programs(t), nodes[:2]...)
	mustServeWithBaseline(t, want, nodes[:2]...)
}

// The first upgraded node says why it is alone. The second makes a new majority.
func TestBaseline_shutsOutTheFifthRelease(t *testing.T) {
	t.Parallel()
	nodes, want := filledCluster(t, fifth)
	first := nodes[0]
	first.stop()
	first.programs = programs(t)
	first.launch()
	eventually(t, "it listens", first.listens)
	eventually(t, "/readyz names the refusal", func() error {
		text, err := first.get("/readyz")
		if answer := fmt.Sprint(text, err); err == nil || !strings.Contains(answer, "0.12 or older") {
			return fmt.Errorf("it answers %s", answer)
		}
		return nil
	})

	switchAll(programs(t), nodes[:2]...)
	mustServeWithBaseline(t, want, nodes[:2]...)
	first.stop()
	first.mustBeRefusedBy(fifth.programs(t))
}

// The last release runs on data of 0.4, and has not finished that upgrade. The first upgraded node finishes it, although
// the other nodes lead.
func TestBaseline_isEnabledBesideNodesOfTheLastRelease(t *testing.T) {
	t.Parallel()
	nodes, want := filledCluster(t, fourth)
	for _, n := range nodes {
		n.args = append(slices.Clip(n.args), "--upgrade-finish-after", "never")
	}
	switchAll(lastRelease.programs(t), nodes...)
	s := newSession(t, nodes...)
	awaitWhole(s)
	mustBeUnfinished(t, nodes[0])

	switchAll(programs(t), nodes[0])
	eventually(t, "the last release has no upgrade left", func() error {
		if got := mustManage(t, nodes[1], "--json", "upgrade", "status"); !strings.Contains(got, `"finished":true`) {
			return fmt.Errorf("upgrade status: %s", got)
		}
		return nil
	})
	steps := []struct {
		node     *node
		programs string
	}{{nodes[1], programs(t)}, {nodes[0], lastRelease.programs(t)}, {nodes[0], programs(t)}, {nodes[2], programs(t)}}
	for _, step := range steps {
		awaitWhole(s)
		switchAll(step.programs, step.node)
	}
	awaitWhole(s)
	mustServeWithBaseline(t, want, nodes...)
	mustBeUnfinished(t, nodes[0])
}

// The baseline lacks the feature of users. With it, a node that starts alone would refuse every client, because it could
// not tell whether it has missed the first user.
func TestBaseline_aLoneSurvivorWithoutUsersServesMQTT(t *testing.T) {
	notInShort(t)
	t.Parallel()
	nodes := withMQTT(newCluster(t, programs(t), 3))
	start(nodes...)
	awaitWhole(newSession(t, nodes...))
	for _, n := range nodes {
		n.kill()
	}
	survivor := nodes[0]
	survivor.launch()
	eventually(t, "it listens", survivor.listens)
	dialMQTT(t, survivor, mqttOptions{id: "lamp", clean: true})
}
