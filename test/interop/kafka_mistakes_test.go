//go:build linux

package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// attempt is one run of a Kafka client. It writes a record of size bytes, or reads a record if it has a group.
type attempt struct {
	client, address, user, topic, group string
	size                                int
	settings                            map[string]string
}

// mistake is something that users of Kafka's clients report again and again.
type mistake struct {
	name string
	// before has the commands of edgectl that set the scene. The user has the name of the topic, and no rule.
	before []string
	// commit turns a working attempt into the mistake.
	commit func(a *attempt, n *node)
	client string
	// remedy matches the part of the advice that the owner follows: a command, a port, or settings of the client.
	remedy string
}

func setting(name, value string) func(*attempt, *node) {
	return func(a *attempt, _ *node) { a.settings[name] = value }
}

func inGroup(a *attempt, _ *node) { a.group = a.topic }

// kafkaMistakes come from reports on GitHub, of the same or of another client. NAME stands for the user and its topic.
var kafkaMistakes = []mistake{
	{ // See edenhill/kcat#347, dpkp/kafka-python#1431.
		name: "the client has the port of another service", client: "kcat",
		before: []string{"acl allow NAME write NAME"},
		commit: func(a *attempt, n *node) { a.address = n.mqtt }, remedy: `port \d+`,
	},
	{ // See confluentinc/librdkafka#2545 and #3711.
		name: "the client has a password, and is not told to use SASL", client: "confluent",
		before: []string{"acl allow NAME write NAME"}, commit: setting("security.protocol", "PLAINTEXT"),
		remedy: `security.protocol=\w+ and sasl.mechanism=\S+`,
	},
	{ // See lectra-tech/kapoeira#13, birdayz/kaf#212.
		name: "the mechanism PLAIN is copied from a cloud's example", client: "java",
		before: []string{"acl allow NAME write NAME"}, commit: setting("sasl.mechanism", "PLAIN"),
		remedy: `sasl.mechanism=\S+`,
	},
	{ // See confluentinc/confluent-kafka-python#1308, fluent/fluent-bit#5607.
		name: "the client speaks TLS to a broker without TLS", client: "kcat",
		before: []string{"acl allow NAME write NAME"}, commit: setting("security.protocol", "SASL_SSL"),
		remedy: `security.protocol=SASL_\w+`,
	},
	{ // See confluentinc/ksql#8927, confluentinc/confluent-kafka-python#738.
		name: "a new user writes before it has a rule", client: "java", commit: func(*attempt, *node) {},
		remedy: "`edgectl acl allow \\w+ write [a-z0-9]+`",
	},
	{ // See JiRaska/open-bank-oss#1110.
		name: "a consumer uses the user of a producer", client: "confluent",
		before: []string{"acl allow NAME write NAME"}, commit: inGroup,
		// librdkafka names no topic before it has found its group, so the owner may have to replace the word TOPIC.
		remedy: "`edgectl acl allow \\w+ read \\w+`",
	},
	{ // See confluentinc/examples#175, confluentinc/confluent-kafka-python#250.
		name: "a consumer takes a group that belongs to another user", client: "kcat",
		before: []string{"acl allow NAME read NAME", "acl allow ann read group:NAME"}, commit: inGroup,
		remedy: "`edgectl acl allow \\w+ read group:\\w+`",
	},
	{ // See confluentinc/confluent-kafka-python#1290.
		name: "the size of messages is raised in the producer alone", client: "confluent",
		before: []string{"acl allow NAME write NAME"}, remedy: "`edgectl topic alter .*`",
		commit: func(a *attempt, _ *node) {
			a.size = 2_500_000
			a.settings["message.max.bytes"] = "5000000"
		},
	},
	{ // See confluentinc/confluent-kafka-python#1041, redpanda-data/redpanda#1256.
		name: "the producer expects that its topic is created", client: "kcat",
		before: []string{"acl allow NAME write NAME*"},
		commit: func(a *attempt, _ *node) { a.topic += "-new" }, remedy: "`edgectl topic create .*`",
	},
	{ // See Azure/azure-event-hubs-for-kafka#22 and #112, dpkp/kafka-python#908.
		name: "the session timeout is raised for slow work", client: "java",
		before: []string{"acl allow NAME read NAME"},
		remedy: `session.timeout.ms=\d+`,
		commit: func(a *attempt, n *node) {
			inGroup(a, n)
			a.settings["session.timeout.ms"] = "7200000"
		},
	},
}

// confluentAttempt takes the topic, the size and the settings of an attempt.
const confluentAttempt = `
import json, sys, confluent_kafka as k
topic, size, settings = sys.argv[1], int(sys.argv[2]), json.loads(sys.argv[3])
if "group.id" in settings:
    consumer = k.Consumer(settings)
    consumer.subscribe([topic])
    while (message := consumer.poll()).error():
        print(message.error(), flush=True)
    sys.exit(0)
errors = []
producer = k.Producer(settings)
producer.produce(topic, b"x" * size, on_delivery=lambda error, _: errors.append(error))
producer.flush()
sys.exit(str(errors[0]) if errors[0] else 0)
`

// command returns the program of an attempt, which ends with 0 only if the record has arrived.
func (a attempt) command(ctx context.Context, t *testing.T) *exec.Cmd {
	settings := maps.Clone(a.settings)
	settings["client.id"] = a.user
	if a.group != "" {
		settings["group.id"] = a.group
		settings["auto.offset.reset"] = "earliest"
	}
	var line []string
	if a.client == "java" {
		module := "scram.ScramLoginModule"
		if settings["sasl.mechanism"] == "PLAIN" {
			module = "plain.PlainLoginModule"
		}
		const login = "org.apache.kafka.common.security.%s required username=%q password=%q;"
		settings["sasl.jaas.config"] = fmt.Sprintf(login, module, a.user, password)
	} else {
		settings["sasl.username"] = a.user
		settings["sasl.password"] = password
	}
	withSettings := func(flag string) {
		for name, value := range settings {
			line = append(line, flag, name+"="+value)
		}
	}
	switch a.client {
	case "confluent":
		settings["bootstrap.servers"] = a.address
		text, _ := json.Marshal(settings)
		python := installClients(t, a.client)[a.client].argv[0]
		line = []string{python, "-c", confluentAttempt, a.topic, fmt.Sprint(a.size), string(text)}
	case "kcat":
		if _, err := exec.LookPath("kcat"); err != nil {
			apt(t, "kcat")
		}
		line = []string{"kcat", "-b", a.address}
		withSettings("-X")
		if a.group == "" {
			line = append(line, "-P", "-t", a.topic)
		} else {
			line = append(line, "-c", "1", "-G", a.group, a.topic)
		}
	default:
		tool := []string{"org.apache.kafka.tools.ConsoleProducer", "--sync"}
		if a.group != "" {
			tool = []string{"org.apache.kafka.tools.consumer.ConsoleConsumer", "--max-messages", "1"}
		}
		target := []string{"--bootstrap-server", a.address, "--topic", a.topic}
		line = slices.Concat([]string{"java"}, jvm, []string{"-cp", jars(t)}, tool, target)
		withSettings("--command-property")
	}
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Stdin = strings.NewReader("x\n")
	return cmd
}

// TestKafkaMistakes makes each mistake with a real client, follows the advice of its line, and sees the client work.
func TestKafkaMistakes(t *testing.T) {
	t.Parallel()
	edgectl, err := builtEdgectl()
	if err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(secret, []byte(password), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, m := range kafkaMistakes {
		t.Run(m.name, func(t *testing.T) {
			if chosen := strings.Fields(os.Getenv("JUDGES")); len(chosen) > 0 && !slices.Contains(chosen, m.client) {
				t.Skip("not chosen")
			}
			// Each mistake has its own node, because only its address names a client that has not signed in.
			n := startNodes(t, 1, func(_ int, n *node) { n.mqtt = freePort(t, n.ip) }).nodes[0]
			owner := siteOwner{t: t, line: []string{edgectl, "--node", n.addr.Native}}
			name := fmt.Sprint("app", i)
			owner.types("topic create " + name)
			owner.types("produce " + name)
			owner.types("user add ann --yes --password-file " + secret)
			owner.line = append(owner.line, "--user", "ann", "--password-file", secret)
			owner.types("user add " + name + " --password-file " + secret)
			for _, command := range m.before {
				owner.types(strings.ReplaceAll(command, "NAME", name))
			}
			a := attempt{client: m.client, address: n.addr.Kafka, user: name, topic: name, size: 1}
			a.settings = map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512"}
			m.commit(&a, n)
			owner.follows(owner.awaitRemedy(a, regexp.MustCompile(m.remedy)), &a)

			ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
			defer cancel()
			out, err := a.command(ctx, t).CombinedOutput()
			// Java's consumer ends with 0 after an error too.
			if err != nil || strings.Contains(string(out), "Processed a total of 0") {
				t.Errorf("after the remedy: %v\n%s", err, tail(string(out)))
			}
		})
	}
}

// siteOwner runs edgectl.
type siteOwner struct {
	t    *testing.T
	line []string
}

func (o siteOwner) types(command string) []byte {
	o.t.Helper()
	cmd := exec.CommandContext(o.t.Context(), o.line[0], slices.Concat(o.line[1:], strings.Fields(command))...)
	cmd.Stdin = strings.NewReader("a record\n")
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		o.t.Fatalf("edgectl %s: %v: %s", command, err, &complaints)
	}
	return out
}

// awaitRemedy runs an attempt until the newest refusal has the remedy, and returns the remedy.
func (o siteOwner) awaitRemedy(a attempt, remedy *regexp.Regexp) (found string) {
	ctx, cancel := context.WithCancel(o.t.Context())
	cmd := a.command(ctx, o.t)
	if err := cmd.Start(); err != nil {
		o.t.Fatal(err)
	}
	defer func() {
		cancel()
		_ = cmd.Wait() // The client has failed, or is ended here.
	}()
	eventually(o.t, "a line has the remedy", func() error {
		var listing struct {
			Refusals []struct{ Reason, Advice string }
		}
		if err := json.Unmarshal(o.types("--json refusals"), &listing); err != nil {
			return err
		}
		if len(listing.Refusals) > 0 {
			found = remedy.FindString(listing.Refusals[0].Advice)
		}
		if found == "" {
			return fmt.Errorf("the lines are %+v", listing.Refusals)
		}
		o.t.Logf("%+v", listing.Refusals)
		return nil
	})
	return found
}

// follows does what a remedy says, to the node or to the client.
func (o siteOwner) follows(remedy string, a *attempt) {
	if command, ok := strings.CutPrefix(strings.Trim(remedy, "`"), "edgectl "); ok {
		o.types(strings.Replace(command, "TOPIC", a.topic, 1))
		return
	}
	if port, ok := strings.CutPrefix(remedy, "port "); ok {
		host, _, _ := net.SplitHostPort(a.address)
		a.address = net.JoinHostPort(host, port)
	}
	for word := range strings.FieldsSeq(remedy) {
		if name, value, ok := strings.Cut(word, "="); ok {
			a.settings[name] = value
		}
	}
}
