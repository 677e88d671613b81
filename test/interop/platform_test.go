//go:build linux

package interop

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"edged/test/interop/kafka"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// platform is what people run beside Kafka. It keeps its own state in compacted topics.
var platform = []*player{
	{testedClient{name: "connect", install: withPlatform}, "file to file", playConnect},
	{testedClient{name: "streams", install: withPlatform}, "word count", playStreams},
	{testedClient{name: "mirrormaker", install: withPlatform}, "to Apache Kafka and back", playMirrorMaker},
	{testedClient{name: "apicurio", install: withApicurio}, "schemas", playApicurio},
}

// comesTo waits until ok gives no error, as long as a program in Java may take to start on a busy machine.
func comesTo(t *testing.T, what string, ok func() error) {
	t.Helper()
	if err := await(3*waitTimeout, ok); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// TestPlatform has each of them use a cluster of small boards, whose leaders are killed.
func TestPlatform(t *testing.T) {
	t.Parallel()
	play(t, platform, func(_ int, n *node) { n.args = append(n.args, "--memory-limit", "48MiB") })
}

func withPlatform(t *testing.T, j *testedClient) {
	j.version = "4.4.0"
	j.argv = append(append([]string{"java"}, jvm...), "-cp", jars(t))
}

// without kills a node, and starts it again when work is done.
func (c *cluster) without(n *node, work func()) {
	c.t.Helper()
	n.kill()
	work()
	n.launch(c.t)
	n.awaitReady(c.t)
}

func writeLines(t *testing.T, dir, name string, lines ...string) (path string) {
	t.Helper()
	path = filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// playStreams: a word count goes on where it was when a leader of its changelog is killed, and when it is killed itself and has
// nothing but the changelog, compacted.
func playStreams(t *testing.T, j *testedClient, c *cluster) string {
	c.createTopic("text", 3)
	c.createTopic("counted", 3)
	start := func() (kill func()) {
		return serve(t, "", nil, append(slices.Clone(j.argv), "java/WordCount.java", c.bootstrap(nil), t.TempDir())...)
	}
	kill := start()
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.bootstrap(nil), ",")...), kgo.DefaultProduceTopic("text"), kgo.ConsumeTopics("counted"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	const words = 500
	rounds, counts := 0, map[string]int{}
	through := func() {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 3*waitTimeout)
		defer cancel()
		rounds++
		for i := range words {
			cl.Produce(ctx, kgo.StringRecord(fmt.Sprintf("%01000d", i)), func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
		}
		for done := 0; done < words; {
			fetches := cl.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatalf("%d of %d words were counted %d times", done, words, rounds)
			}
			fetches.EachRecord(func(r *kgo.Record) { counts[string(r.Key)], _ = strconv.Atoi(string(r.Value)) })
			done = 0
			for _, n := range counts {
				if n >= rounds {
					done++
				}
			}
		}
	}
	through()
	c.without(c.leader("words-counts-changelog", 0), through)
	through()
	through()
	comesTo(t, "the changelog is compacted", func() error {
		for _, n := range c.nodes {
			text, err := os.ReadFile(n.log())
			if err != nil || !bytes.Contains(text, []byte("msg=compacted topic=words-counts-changelog")) {
				return errors.Join(err, errors.New("not on "+n.name))
			}
		}
		return nil
	})
	kill()
	start()
	through()
	return fmt.Sprintf("%d words counted, after a restart from a compacted changelog", words*rounds)
}

// playMirrorMaker: a topic is copied to Apache Kafka and one of Apache Kafka's comes here, while the leader of either is killed.
// The far broker has one node, so MirrorMaker's own topics have as many replicas as each cluster gives by default.
func playMirrorMaker(t *testing.T, j *testedClient, c *cluster) string {
	far := kafka.StartBroker(t, "")
	there, err := kgo.NewClient(kgo.SeedBrokers(far.Addr), kgo.ConsumeTopics("here.ours"))
	if err != nil {
		t.Fatal(err)
	}
	defer there.Close()
	here, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.bootstrap(nil), ",")...), kgo.ConsumeTopics("there.theirs"))
	if err != nil {
		t.Fatal(err)
	}
	defer here.Close()
	c.createTopic("ours", 3)
	if _, err := kadm.NewClient(there).CreateTopic(t.Context(), 3, 1, nil, "theirs"); err != nil {
		t.Fatal(err)
	}
	serve(t, "", nil, append(slices.Clone(j.argv), "org.apache.kafka.connect.mirror.MirrorMaker", writeLines(t, t.TempDir(), "mm2.properties",
		"clusters=here,there", "here.plugin.discovery=service_load", "there.plugin.discovery=service_load", "plugin.discovery=service_load",
		"here.bootstrap.servers="+c.bootstrap(nil), "there.bootstrap.servers="+far.Addr,
		"here->there.enabled=true", "here->there.topics=ours", "there->here.enabled=true", "there->here.topics=theirs",
		"replication.factor=-1", "checkpoints.topic.replication.factor=-1", "heartbeats.topic.replication.factor=-1", "offset-syncs.topic.replication.factor=-1",
		"sync.group.offsets.enabled=true", "sync.group.offsets.interval.seconds=1", "emit.checkpoints.interval.seconds=1", "refresh.groups.interval.seconds=1",
		"offset.storage.replication.factor=-1", "status.storage.replication.factor=-1", "config.storage.replication.factor=-1"))...)
	records := 0
	copied := func(from, to *kgo.Client, topic string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 3*waitTimeout)
		defer cancel()
		missing := map[string]bool{}
		for range 500 {
			record := kgo.StringRecord(strconv.Itoa(records))
			record.Topic = topic
			missing[string(record.Value)] = true
			from.Produce(ctx, record, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
			records++
		}
		for len(missing) > 0 {
			fetches := to.PollFetches(ctx)
			if ctx.Err() != nil {
				t.Fatalf("%d of 500 records of %s do not arrive", len(missing), topic)
			}
			fetches.EachRecord(func(r *kgo.Record) { delete(missing, string(r.Value)) })
		}
	}
	through := func() {
		t.Helper()
		copied(here, there, "ours")
		copied(there, here, "theirs")
	}
	// A group that has read a topic goes on in its copy.
	followed := func(from, to *kgo.Client, topic, copied string) {
		t.Helper()
		ends, err := kadm.NewClient(from).ListEndOffsets(t.Context(), topic)
		if err != nil {
			t.Fatal(err)
		}
		if err := kadm.NewClient(from).CommitAllOffsets(t.Context(), topic+"-readers", ends.Offsets()); err != nil {
			t.Fatal(err)
		}
		comesTo(t, "the group of "+topic+" follows", func() error {
			got, err := kadm.NewClient(to).FetchOffsets(t.Context(), topic+"-readers")
			if len(got[copied]) == 0 {
				return errors.Join(err, errors.New("it has committed nothing"))
			}
			return err
		})
	}
	through()
	followed(here, there, "ours", "here.ours")
	followed(there, here, "theirs", "there.theirs")
	c.without(c.leader("ours", 0), through)
	c.without(c.leader("there.theirs", 0), through)
	return fmt.Sprintf("%d records; groups follow", records)
}

// withApicurio needs Java 21, which may lie beside an older one.
func withApicurio(t *testing.T, j *testedClient) {
	jars(t) // for Maven
	j.version = "3.3.3"
	found, err := filepath.Glob("/usr/lib/jvm/*/bin/java")
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(found, func(java string) bool {
		said, _ := exec.Command(java, "--version").Output() // one that does not run has no version
		version := 0
		_, err := fmt.Sscanf(string(said), "openjdk %d", &version)
		return err == nil && version >= 21
	})
	if i < 0 {
		t.Skip("needs Java 21")
	}
	j.argv = []string{found[i], "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}
	j.dir = installed(t, j.name, func(dir string) error {
		return run(dir, "mvn", "-q", "-B", "dependency:unpack-dependencies", "-DoutputDirectory="+dir)
	})
}

// playApicurio: a registry of schemas keeps them in a topic. One that is started after a leader and the registry were killed has them all.
func playApicurio(t *testing.T, j *testedClient, c *cluster) string {
	start := func() (url string, kill func()) {
		host, port, err := net.SplitHostPort(freePort(t, "127.0.0.1"))
		if err != nil {
			t.Fatal(err)
		}
		kill = serve(t, j.dir, nil, append(slices.Clone(j.argv), "-Dquarkus.http.host="+host, "-Dquarkus.http.port="+port, "-Dapicurio.storage.kind=kafkasql", "-Dapicurio.kafkasql.consumer.poll.timeout=500", "-Dapicurio.kafkasql.bootstrap.servers="+c.bootstrap(nil), "-jar", "quarkus-run.jar")...)
		return "http://" + net.JoinHostPort(host, port) + "/apis/ccompat/v7", kill
	}
	url, kill := start()
	schemas := map[int]string{} // by the number that the registry gives
	register := func() {
		t.Helper()
		for range 10 {
			name := fmt.Sprintf("reading%d", len(schemas))
			schema := fmt.Sprintf(`{"type":"record","name":%q,"fields":[{"name":"value","type":"double"}]}`, name)
			body, err := json.Marshal(map[string]string{"schema": schema})
			if err != nil {
				t.Fatal(err)
			}
			var said struct{ ID int }
			comesTo(t, name+" is registered", func() error {
				return callJSON(http.MethodPost, url+"/subjects/"+name+"-value/versions", body, &said)
			})
			schemas[said.ID] = schema
		}
	}
	register()
	c.without(c.leader("kafkasql-journal", 0), register)
	kill()
	url, _ = start()
	for id, schema := range schemas {
		var said struct{ Schema string }
		comesTo(t, fmt.Sprintf("schema %d is there", id), func() error { return callJSON(http.MethodGet, fmt.Sprintf("%s/schemas/ids/%d", url, id), nil, &said) })
		if said.Schema != schema {
			t.Errorf("schema %d is %s, want %s", id, said.Schema, schema)
		}
	}
	register()
	return fmt.Sprintf("%d schemas, kept through a restart", len(schemas))
}
