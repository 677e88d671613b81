//go:build linux

package promises

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// What two nodes serve, asked as scripts, dashboards and clients ask it: exit codes and fields of
// edgectl --json, HTTP routes, metrics, and the versions of both protocols.
func TestReleased_served(t *testing.T) {
	notInShort(t)
	dir := programs(t)
	nodes := newCluster(t, dir, 2)
	hasSecond := writer != then.commit // the programs have what the second release added
	if hasSecond {
		withSecondRelease(t, nodes)
	}
	start(nodes...)
	n := nodes[0]
	script := answersOf(n, before)
	member := joinGroup(t, n, "t")
	defer member.Close()
	script = append(script, answersOf(n, after)...)

	pages := routes(t, n)
	if hasSecond {
		script = append(script, answersOfSecondRelease(t, n)...)
		pages = append(pages, apiRoutes(t, n)...)
	}
	if writesFor(fourth) {
		script = append(script, answersOf(n, ofFourthRelease)...)
	}
	if writesFor(fifth) {
		script = append(script, answersOf(n, ofFifthRelease)...)
	}
	if writesFor(ninth) {
		script = append(script, answersOf(n, ofNinthRelease)...)
	}

	compare(t, "kafka", kafkaVersions(t, member))
	compare(t, "native-requests", nativeVersions(t, n))
	compare(t, "http", pages)
	compare(t, "metrics", metricNames(t, n))

	member.Close()
	script = append(script, answersOf(n, atTheEnd)...)
	if hasSecond {
		script = append(script, answersAboutUsers(t, dir)...)
	}
	nodes[1].stop()
	script = append(script, answersOf(nodes[1], []try{
		{args: "dump " + nodes[1].data}, {args: "dump --topic t " + nodes[1].data}, {args: "--timeout 1s status"},
	})...)
	edged := filepath.Join(dir, "edged")
	for _, args := range []string{"--nonsense", "config validate", "config validate --tls-require perhaps", "--data-dir " + edged} {
		r := run(t, edged, "", strings.Fields(args)...)
		script = append(script, fmt.Sprintf("edged %s: exit code %d", strings.ReplaceAll(args, edged, "FILE"), r.code))
	}
	compare(t, "scripts", script)
}

// try is a command line of edgectl, and what it reads.
type try struct{ args, stdin string }

var before = []try{
	{args: "version"},
	{args: "topic create t --partitions 2 --config retention.ms=3600000"},
	{args: "topic create t"},
	{args: "topic create t/u"},
	{args: "topic alter t --config max.message.bytes=100000"},
	{args: "topic alter t --config nonsense=1"},
	{args: "produce t --partition 0", stdin: "one\n"},
	{args: "produce t --from-json", stdin: `{"key":"k","value":"v","headers":[{"key":"h","value":"w"}]}` + "\n"},
	{args: "produce nowhere --timeout 1s", stdin: "one\n"},
	{args: "bench produce t --records 10"},
	{args: "bench consume t --records 10"},
	{args: "consume t"},
	{args: "consume t --group reader"},
	{args: "consume nowhere"},
}

var after = []try{
	{args: "status"},
	{args: "doctor"},
	{args: "events"},
	{args: "node list"},
	{args: "node describe n1"},
	{args: "node describe n9"},
	{args: "topic list"},
	{args: "topic describe t"},
	{args: "topic describe nowhere"},
	{args: "partition list"},
	{args: "partition describe t 0"},
	{args: "partition describe t 7"},
	{args: "partition transfer t 0"},
	{args: "leader history"},
	{args: "leader history t 0"},
	{args: "group list"},
	{args: "group describe reader"},
	{args: "group describe members"},
	{args: "group describe nobody"},
	{args: "group reset members t --to start"},
	{args: "cert pi"},
	{args: "nonsense"},
	{args: "status --nonsense"},
}

// ofFourthRelease are further commands of the fourth release, whose fields do not depend on timing.
var ofFourthRelease = []try{
	{args: "upgrade status"},
	{args: "upgrade finish"},
	{args: "losses"},
	{args: "losses --clear"},
	{args: "cert list"},
	{args: "transaction list"},
	{args: "partition moves"},
}

// ofFifthRelease are further commands of release 0.5.
var ofFifthRelease = []try{
	{args: "devices set nowhere --pin"},
	{args: "put-back nowhere"},
	{args: "acl allow panel read history:"},
	{args: "acl remove panel read history:"},
}

// ofNinthRelease are further commands of release 0.9.
var ofNinthRelease = []try{
	{args: "refusals"},
	{args: "consume t --contains one"},
}

var atTheEnd = []try{
	{args: "group reset reader t --to start --dry-run"},
	{args: "group reset reader t --to start"},
	{args: "group delete reader"},
	{args: "node remove n2"},
	{args: "topic create u"},
	{args: "topic delete u --yes"},
}

// answersOf runs edgectl --json and lists exit codes and fields.
func answersOf(n *node, tries []try) (lines []string) {
	n.t.Helper()
	for _, try := range tries {
		r := n.edgectl(n.programs, try.stdin, append([]string{"--json"}, strings.Fields(try.args)...)...)
		name := "edgectl " + strings.ReplaceAll(try.args, n.data, "DATA_DIR")
		if try.args != "doctor" { // which may find something on this machine
			lines = append(lines, fmt.Sprintf("%s: exit code %d", name, r.code))
		}
		for _, f := range fieldsOf(n.t.(*testing.T), r.out) {
			lines = append(lines, fmt.Sprintf("%s: %s", name, f))
		}
		if r.code != 0 {
			var failure struct{ Code string }
			if err := json.Unmarshal([]byte(r.err), &failure); err != nil {
				n.t.Fatalf("%s: %v: %q", name, err, r.err)
			}
			lines = append(lines, fmt.Sprintf("%s: error %s", name, failure.Code))
			for _, f := range fieldsOf(n.t.(*testing.T), r.err) {
				lines = append(lines, "edgectl, on stderr of what fails: "+f)
			}
		}
	}
	return lines
}

// joinGroup reads a topic as a member of consumer group "members" until it has got a record, and commits.
func joinGroup(t testing.TB, n *node, topic string) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.addr.Kafka), kgo.ConsumerGroup("members"), kgo.ConsumeTopics(topic), kgo.InstanceID("one"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if f := cl.PollFetches(ctx); f.Err() != nil {
		t.Fatal(f.Err())
	}
	if err := cl.CommitUncommittedOffsets(ctx); err != nil {
		t.Fatal(err)
	}
	return cl
}

// kafkaVersions lists each request of Kafka's protocol in each version that a node takes.
func kafkaVersions(t *testing.T, cl *kgo.Client) (lines []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, cl)
	if err != nil {
		t.Fatal(err)
	}
	metadata := kmsg.NewPtrMetadataRequest() // errors are a metric of their own
	metadata.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("nowhere")}}
	if _, err := metadata.RequestWith(ctx, cl); err != nil {
		t.Fatal(err)
	}
	for _, key := range resp.ApiKeys {
		for v := key.MinVersion; v <= key.MaxVersion; v++ {
			lines = append(lines, fmt.Sprintf("%s v%d", kmsg.NameForKey(key.ApiKey), v))
		}
	}
	return lines
}

// routes lists what HTTP answers: the path, the status and the type of the content.
func routes(t *testing.T, n *node) (lines []string) {
	t.Helper()
	for _, path := range []string{"/livez", "/readyz", "/metrics", "/debug/pprof/", "/debug/pprof/heap", "/debug/pprof/goroutine",
		"/debug/pprof/profile?seconds=1", "/debug/pprof/trace?seconds=0.1", "/debug/pprof/symbol"} {
		resp, err := plainHTTP.Get("http://" + n.addr.HTTP + path)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close() // it is not read
		kind, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
		if resp.StatusCode != http.StatusNotFound {
			lines = append(lines, fmt.Sprintf("GET %s: %d %s", path, resp.StatusCode, kind))
		}
	}
	return lines
}

var (
	metricType  = regexp.MustCompile(`(?m)^# TYPE (\S+) (\S+)$`)
	metricLabel = regexp.MustCompile(`(?m)^([a-z_]+)\{(.*)\}`)
	labelName   = regexp.MustCompile(`([a-z_]+)="`)
)

// metricNames lists each metric with its type, and with its labels.
func metricNames(t *testing.T, n *node) (lines []string) {
	t.Helper()
	page, err := n.get("/metrics")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range metricType.FindAllStringSubmatch(page, -1) {
		lines = append(lines, m[1]+" "+m[2])
	}
	for _, m := range metricLabel.FindAllStringSubmatch(page, -1) {
		for _, label := range labelName.FindAllStringSubmatch(m[2], -1) {
			lines = append(lines, fmt.Sprintf("%s{%s}", m[1], label[1]))
		}
	}
	// Only the group's coordinator has this one, and that is either node. Package metrics pins its name and labels.
	lines = slices.DeleteFunc(unique(lines), func(l string) bool { return strings.HasPrefix(l, "edged_consumer_group_lag_records") })
	slices.Sort(lines)
	return lines
}
