//go:build linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	stressTopic = "stressed"
	stressGroup = "under-stress"
	floodTopic  = "flood"
	// stressClients is how many there are of each kind.
	stressClients = 8
	killEvery     = 20 * time.Second
	// stressMemory is what a node may take, in bytes.
	stressMemory = 64 << 20
)

// TestStress runs eight consumers in one group, eight idempotent producers and eight producers with acks=0 against three nodes
// of 64 MiB, and kills a leader every 20 s. No client may fail, and every acknowledged record must be stored once, in order, and
// be consumed. It runs for a minute, or as long as STRESS says. With PROXY=1 each client uses one node for the whole cluster.
func TestStress(t *testing.T) {
	if short {
		t.Skip("SHORT is set")
	}
	if names := strings.Fields(os.Getenv("JUDGES")); len(names) > 0 && !slices.Contains(names, "java") {
		t.Skip("not chosen")
	}
	length := time.Minute
	if text := os.Getenv("STRESS"); text != "" {
		var err error
		if length, err = time.ParseDuration(text); err != nil {
			t.Fatal(err)
		}
	}
	j := &testedClient{name: "java"}
	row := newRow(t, j)
	inJava(t, j)
	j.version = j.ask(t)
	row.run(length.String(), func(t *testing.T) string { return j.stress(t, length) })
}

func (j *testedClient) stress(t *testing.T, length time.Duration) string {
	confined := ""
	proxied := os.Getenv("PROXY") != ""
	c := startNodes(t, 3, func(_ int, n *node) {
		confined = confine(t, n, stressMemory)
		if proxied {
			n.openDoor(freePort(t, n.ip))
		}
	})
	c.createTopic(stressTopic, 2*groupPartitions)
	least := "16777216"
	if _, err := c.adm.CreateTopic(t.Context(), groupPartitions, 3, map[string]*string{"retention.bytes": &least}, floodTopic); err != nil {
		t.Fatal(err)
	}
	// The last argument is the class.
	j.argv = append(j.argv[:len(j.argv)-1:len(j.argv)-1], "-Xmx512m", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "Stress")
	all, many := c.bootstrap(nil), strconv.Itoa(stressClients)
	if proxied {
		all = c.nodes[0].door + "," + c.nodes[1].door + "," + c.nodes[2].door
	}
	readers := j.run(t, "read", all, stressTopic, many, stressGroup)
	writers := j.run(t, "write", all, stressTopic, many, "all", "5", "100")
	flood := j.run(t, "write", all, floodTopic, many, "0", "1000", "1000") // more than the nodes take: their queues fill
	kills, most := c.killLeaders(length, readers, writers, flood)

	writers.finish()
	if len(writers.failed) > 0 {
		t.Errorf("%d records failed, the first: %s", len(writers.failed), writers.failed[0])
	}
	k := c.read(stressTopic)
	lost, twice, disordered := 0, 0, 0
	for i := range stressClients {
		v := compare(ackedOf(writers, rune('a'+i)), string(rune('a'+i)), k)
		lost, twice, disordered = lost+len(v.lost), twice+v.twice, disordered+v.disordered
	}
	if lost+twice+disordered > 0 || len(writers.acked) == 0 {
		t.Errorf("of %d acknowledged records %d are lost, %d are there twice, %d out of order", len(writers.acked), lost, twice, disordered)
	}
	var ackedNames []string
	for name := range writers.acked {
		ackedNames = append(ackedNames, name)
	}
	if err := awaitConsumed(ackedNames, readers); err != nil {
		t.Error(err)
	}
	for _, p := range []*program{readers, flood} {
		p.finish()
	}
	checkThreads(t, readers, writers, flood)
	return fmt.Sprintf("%d killed, %d acknowledged and read, %d lost, %d twice, %d out of order; nodes took up to %d MiB (%s)",
		kills, len(ackedNames), lost, twice, disordered, most>>20, confined)
}

// ackedOf returns the acknowledged records of one producer.
func ackedOf(p *program, prefix rune) map[string]at {
	out := map[string]at{}
	for name, where := range p.acked {
		if strings.HasPrefix(name, string(prefix)) {
			out[name] = where
		}
	}
	return out
}

// killLeaders kills the coordinator of the group and the leader of a partition in turn, and restarts each at once. It returns
// the number of kills and the largest resident memory of a node, in bytes.
func (c *cluster) killLeaders(length time.Duration, programs ...*program) (kills int, most int64) {
	c.t.Helper()
	tick := time.NewTicker(killEvery)
	defer tick.Stop()
	for end := time.Now().Add(length); ; kills++ {
		<-tick.C
		checkThreads(c.t, programs...)
		for _, n := range c.nodes {
			if !n.running() {
				c.t.Fatalf("%s has ended by itself:\n%s", n.name, n.logTail())
			}
			most = max(most, n.peakMemory(c.t, stressMemory))
		}
		if c.t.Failed() || time.Until(end) < killEvery/2 {
			return kills, most
		}
		victim := c.coordinator(stressGroup)
		if kills%2 == 1 {
			victim = c.leader(stressTopic, int32(kills%groupPartitions))
		}
		victim.kill()
		victim.launch(c.t)
		victim.awaitReady(c.t)
	}
}

// checkThreads fails the test if a client has ended or one of its internal threads logged an exception.
func checkThreads(t *testing.T, programs ...*program) {
	t.Helper()
	for _, p := range programs {
		p.mu.Lock()
		if len(p.errors) > 0 {
			t.Errorf("%s: %d clients have failed, the first: %s", p.what, len(p.errors), p.errors[0])
		}
		if said := unexpected.FindAllString(p.stderr.String(), -1); len(said) > 0 {
			t.Errorf("%s: internal threads logged %d exceptions, the first: %s", p.what, len(said), said[0])
		}
		p.mu.Unlock()
	}
}

// unexpected matches what Kafka's client logs about an error that it does not handle.
var unexpected = regexp.MustCompile(`(?i).*(uncaught|unexpected|Exception in thread).*`)

// confine limits a node to so many bytes and returns how: with a cgroup of its own, or, if cgroup v2 is not available, with the
// --memory-limit that edged derives from such a cgroup.
func confine(t *testing.T, n *node, limit int64) string {
	const root = "/sys/fs/cgroup"
	controllers, err := os.ReadFile(filepath.Join(root, "cgroup.subtree_control"))
	if err == nil && slices.Contains(strings.Fields(string(controllers)), "memory") {
		dir := filepath.Join(root, fmt.Sprintf("edged-stress-%d-%s", os.Getpid(), n.ip))
		if err = os.Mkdir(dir, 0o755); err == nil {
			t.Cleanup(func() { _ = os.Remove(dir) }) // it is empty by then
			if err = os.WriteFile(filepath.Join(dir, "memory.max"), []byte(strconv.FormatInt(limit, 10)), 0o600); err == nil {
				n.group = dir
				return fmt.Sprintf("MemoryMax=%dM", limit>>20)
			}
		}
	}
	derived := fmt.Sprintf("%dMiB", limit*3/4>>20)
	n.args = append(n.args, "--memory-limit", derived)
	if err == nil {
		err = fmt.Errorf("%s has no memory controller", root)
	}
	return fmt.Sprintf("--memory-limit %s, no control group: %v", derived, err)
}

// peakMemory returns the largest resident memory of the process so far, in bytes. It fails the test if more than limit are
// anonymous memory, which the kernel cannot reclaim.
func (n *node) peakMemory(t *testing.T, limit int64) int64 {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.proc.PID()))
	if err != nil {
		t.Fatal(err)
	}
	field := func(name string) int64 {
		found := regexp.MustCompile(name + `:\s+(\d+) kB`).FindSubmatch(text)
		if found == nil {
			t.Fatalf("no %s in %s", name, text)
		}
		kib, err := strconv.ParseInt(string(found[1]), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return kib << 10
	}
	if anon := field("RssAnon"); anon > limit {
		t.Errorf("%s holds %d MiB", n.name, anon>>20)
	}
	return field("VmHWM")
}
