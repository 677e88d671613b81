//go:build linux

package interop

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// newcomers are programs that are set up as their own first pages say. Nobody creates their topics.
var newcomers = []*player{
	{testedClient{name: "rsyslog", install: withRsyslog}, "a log line", playRsyslog},
	{testedClient{name: "spring", install: withSpring}, "template and listener", playSpring},
}

// TestNewcomers gives the nodes the settings file of a first installation.
func TestNewcomers(t *testing.T) {
	t.Parallel()
	settings := filepath.Join(t.TempDir(), "edged.toml")
	if err := run("", "../../mk/install-settings", settings); err != nil {
		t.Fatal(err)
	}
	play(t, newcomers, func(_ int, n *node) { n.args = append(n.args, "--config", settings) })
}

// awaitValue waits until a topic has a record that contains a text. Its reader creates no topic.
func (c *cluster) awaitValue(t *testing.T, topic, text string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[0].addr.Kafka), kgo.ConsumeTopics(topic),
		kgo.MetadataMinAge(time.Second), kgo.MetadataMaxAge(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
	defer cancel()
	hasText := func(r *kgo.Record) bool { return strings.Contains(string(r.Value), text) }
	for !slices.ContainsFunc(cl.PollFetches(ctx).Records(), hasText) {
		if ctx.Err() != nil {
			t.Fatalf("topic %s gets no record with %q", topic, text)
		}
	}
}

const rsyslogd = "/usr/sbin/rsyslogd"

// withRsyslog uses the distribution's rsyslog.
func withRsyslog(t *testing.T, j *testedClient) {
	modules, err := filepath.Glob("/usr/lib/*/rsyslog/omkafka.so")
	if err != nil {
		t.Fatal(err)
	}
	if len(modules) == 0 {
		apt(t, "rsyslog", "rsyslog-kafka")
	}
	said, err := exec.Command(rsyslogd, "-v").Output()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Sscanf(string(said), "rsyslogd %s", &j.version); err != nil {
		t.Fatalf("rsyslogd -v prints %q: %v", said, err)
	}
}

// playRsyslog has rsyslog forward a file with one line. Its action names only the broker and the topic.
func playRsyslog(t *testing.T, _ *testedClient, c *cluster) string {
	const line = "the pump has started"
	dir := t.TempDir()
	settings := writeLines(t, dir, "rsyslog.conf",
		fmt.Sprintf(`global(workDirectory=%q)`, dir),
		`module(load="imfile")`,
		`module(load="omkafka")`,
		fmt.Sprintf(`input(type="imfile" file=%q tag="pump")`, writeLines(t, dir, "pump.log", line, "")),
		fmt.Sprintf(`action(type="omkafka" broker=[%q] topic="syslog")`, c.nodes[0].addr.Kafka), "")
	serve(t, dir, nil, rsyslogd, "-n", "-f", settings, "-i", "NONE")
	c.awaitValue(t, "syslog", line)
	return "arrives in a new topic"
}

func withSpring(t *testing.T, j *testedClient) {
	jars(t) // for the JDK and Maven
	j.version = "3.5.6"
	j.dir = installed(t, j.name, func(dir string) error {
		if err := run(dir, "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=lib"); err != nil {
			return err
		}
		return run(dir, "javac", "-cp", "lib/*", "-d", "classes", "Application.java")
	})
	j.argv = slices.Concat([]string{"java"}, jvm, []string{"-cp", "classes:lib/*", "example.Application"})
}

// playSpring runs an application of Spring Boot, whose listener answers what its template has sent.
func playSpring(t *testing.T, j *testedClient, c *cluster) string {
	serve(t, j.dir, nil, append(slices.Clone(j.argv), "--spring.kafka.bootstrap-servers="+c.nodes[0].addr.Kafka,
		"--spring.kafka.consumer.group-id=example", "--spring.kafka.consumer.auto-offset-reset=earliest")...)
	c.awaitValue(t, "answers", "heard hello")
	return "a record passes through two new topics"
}
