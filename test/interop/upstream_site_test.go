//go:build linux

package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/test/interop/kafka"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// endpoint is one end of an upstream link, as a client sees it that may do everything.
type endpoint struct {
	t    *testing.T
	addr string
	cl   *kgo.Client
	adm  *kadm.Client
}

func newEndpoint(t *testing.T, addr string) *endpoint {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(pollEvery), kgo.UnknownTopicRetries(-1)) // Kafka's broker learns of a new topic after its controller
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return &endpoint{t, addr, cl, kadm.NewClient(cl)}
}

// create creates a topic. Each setting is KEY=VALUE.
func (e *endpoint) create(topic string, partitions int32, settings ...string) {
	e.t.Helper()
	configs := map[string]*string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		configs[key] = &value
	}
	eventually(e.t, "creating "+topic, func() error { // Kafka may still be deleting one of that name
		_, err := e.adm.CreateTopic(e.t.Context(), partitions, 1, configs, topic)
		return err
	})
}

// set changes a setting of a topic.
func (e *endpoint) set(topic, key, value string) {
	e.t.Helper()
	got, err := e.adm.AlterTopicConfigs(e.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	if err != nil || got[0].Err != nil {
		e.t.Fatalf("%s of %s: %+v, %v", key, topic, got, err)
	}
}

// write appends a record for each value to partition 0.
func (e *endpoint) write(topic string, values ...string) {
	e.t.Helper()
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, kgo.StringRecord(v))
	}
	e.produce(topic, records...)
}

func (e *endpoint) produce(topic string, records ...*kgo.Record) {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(e.t.Context(), waitTimeout)
	defer cancel()
	for _, r := range records {
		r.Topic = topic
	}
	if err := e.cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		e.t.Fatalf("writing to %s: %v", topic, err)
	}
}

// read waits until a topic has n records, and returns all that it has read. It leaves out the markers for missing records.
func (e *endpoint) read(topic string, n int) (all []*kgo.Record) {
	e.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(e.addr), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(4*pollEvery),
		kgo.MetadataMinAge(pollEvery), kgo.MetadataMaxAge(time.Second)) // the topic may get more partitions
	if err != nil {
		e.t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(e.t.Context(), 2*waitTimeout) // a refused node may wait a minute before it tries again
	defer cancel()
	for len(all) < n {
		records := cl.PollFetches(ctx).Records()
		if ctx.Err() != nil {
			e.t.Fatalf("%s has %d of %d records", topic, len(all), n)
		}
		all = append(all, slices.DeleteFunc(records, func(r *kgo.Record) bool { return string(r.Key) == "edged-missing" })...)
	}
	return all
}

// expect waits until a topic has records with these values, in this order, and returns them.
func (e *endpoint) expect(topic string, values ...string) []*kgo.Record {
	e.t.Helper()
	all := e.read(topic, len(values))
	if !slices.EqualFunc(all, values, func(r *kgo.Record, v string) bool { return string(r.Value) == v }) {
		var got []string
		for _, r := range all {
			got = append(got, string(r.Value))
		}
		e.t.Fatalf("%s has %.40q, want %.40q", topic, got, values)
	}
	return all
}

// allow gives kafka.Guest a right on a topic.
func (e *endpoint) allow(topic string, op kadm.ACLOperation) {
	e.t.Helper()
	acl := kadm.NewACLs().Allow("User:" + kafka.Guest).AllowHosts().Topics(topic).Operations(op).ResourcePatternType(kadm.ACLPatternLiteral)
	if got, err := e.adm.CreateACLs(e.t.Context(), acl); err != nil || got[0].Err != nil {
		e.t.Fatalf("allowing %v on %s: %+v, %v", op, topic, got, err)
	}
}

// cloud is Apache Kafka as the upstream cluster of one test.
type cloud struct {
	*endpoint
	broker  *kafka.Secured
	edgectl string
}

// topic returns a name that no other test uses on the broker.
func (c *cloud) topic(name string) string {
	return strings.ReplaceAll(c.t.Name(), "/", ".") + "." + name
}

// site is one node that forwards to a cloud.
type site struct {
	*endpoint
	cloud        *cloud
	native       string
	passwordFile string
}

// startSite runs a node that signs in at addr. Later arguments override earlier ones.
func (c *cloud) startSite(addr, user, password string, args ...string) *site {
	c.t.Helper()
	s := &site{cloud: c, passwordFile: filepath.Join(c.t.TempDir(), "password")}
	line := []string{"--upstream", addr, "--upstream-user", user, "--upstream-password-file", s.passwordFile}
	if addr != c.broker.Scram256 {
		line = append(line, "--upstream-tls", "on", "--upstream-ca", c.broker.CA)
	}
	s.setPassword(password)
	n := startNodes(c.t, 1, func(_ int, n *node) { n.args = slices.Concat(n.args, line, args) }).nodes[0]
	s.endpoint, s.native = newEndpoint(c.t, n.addr.Kafka), n.addr.Native
	return s
}

// startOwner runs a node that may do everything in the cloud.
func (c *cloud) startOwner(args ...string) *site {
	c.t.Helper()
	return c.startSite(c.broker.Scram512, kafka.Owner, kafka.Password, args...)
}

func (s *site) setPassword(password string) {
	if err := os.WriteFile(s.passwordFile, []byte(password+"\n"), 0o600); err != nil {
		s.cloud.t.Fatal(err)
	}
}

// link creates a topic with one partition at both ends, and returns its name in the cloud. direction is "upstream" or
// "upstream.from". The settings are those of the cloud's topic.
func (s *site) link(topic, direction string, settings ...string) (far string) {
	s.t.Helper()
	far = s.cloud.topic(topic)
	s.cloud.create(far, 1, settings...)
	s.create(topic, 1, direction+"="+far)
	return far
}

// ctl runs edgectl and returns all its output.
func (s *site) ctl(command string) (string, error) {
	args := append([]string{"--node", s.native, "--timeout", waitTimeout.String()}, strings.Fields(command)...)
	out, err := exec.CommandContext(s.t.Context(), s.cloud.edgectl, args...).CombinedOutput()
	return string(out), err
}

// says waits until the output of an edgectl command matches each pattern.
func (s *site) says(command string, patterns ...string) {
	s.t.Helper()
	eventually(s.t, "edgectl "+command, func() error {
		out, _ := s.ctl(command) // a command that finds a fault fails
		for _, p := range patterns {
			if !regexp.MustCompile(p).MatchString(out) {
				return fmt.Errorf("no %q in:\n%s", p, out)
			}
		}
		return nil
	})
}

// testFails waits until edgectl upstream test names a cause, and checks that the command fails.
func (s *site) testFails(patterns ...string) {
	s.t.Helper()
	s.says("upstream test", patterns...)
	if out, err := s.ctl("upstream test"); err == nil {
		s.t.Errorf("edgectl upstream test succeeds:\n%s", out)
	}
}

// testPasses waits until edgectl upstream test finds no fault.
func (s *site) testPasses() {
	s.t.Helper()
	eventually(s.t, "edgectl upstream test", func() error {
		if out, err := s.ctl("upstream test"); err != nil {
			return fmt.Errorf("%w:\n%s", err, out)
		}
		return nil
	})
}

// carries checks that records go both ways, and that edgectl upstream test adds none.
func (s *site) carries() {
	s.t.Helper()
	readings, commands := s.link("readings", "upstream"), s.link("commands", "upstream.from")
	s.testPasses()
	s.write("readings", "20.5", "20.6")
	s.cloud.write(commands, "open", "close")
	s.cloud.expect(readings, "20.5", "20.6")
	s.expect("commands", "open", "close")
}
