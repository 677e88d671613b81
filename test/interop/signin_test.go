//go:build linux

package interop

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"edged/test/interop/driver"
)

const (
	admin    = "ann"
	password = "se cr+t"
)

// closedCluster runs three nodes with TLS that their first user has closed, and returns the file of their authority. program
// is the edged to run, "" for that of all tests.
func closedCluster(t *testing.T, program string) (c *cluster, ca string) {
	t.Helper()
	dir, bin := t.TempDir(), t.TempDir()
	if err := goBuild("../..", "-o", bin, "./cmd/edgectl"); err != nil {
		t.Fatal(err)
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	c = startNodes(t, 3, func(_ int, n *node) {
		if out, err := exec.Command(filepath.Join(bin, "edgectl"), "cert", "--dir", dir, n.name, n.ip).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		n.program = program
		n.args = append(n.args, "--tls-cert", in(n.name+".crt"), "--tls-key", in(n.name+".key"), "--tls-ca", in("ca.crt"))
	})
	c.createTopic("signed", 3)
	for _, j := range kafkaClients {
		c.createTopic("of-"+j.name, 3)
	}
	users := []kadm.UpsertSCRAM{
		{User: admin, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password},
		{User: admin, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password},
	}
	if made, err := c.adm.AlterUserSCRAMs(t.Context(), nil, users); err != nil || made[admin].Err != nil {
		t.Fatalf("%+v, %v", made, err)
	}
	for _, n := range c.nodes {
		eventually(t, "the first user closes the cluster", func() error {
			cl, err := kgo.NewClient(kgo.SeedBrokers(n.addr.Kafka), kgo.SASL(scram.Auth{User: admin, Pass: password}.AsSha256Mechanism()))
			if err != nil {
				return err
			}
			defer cl.Close()
			return cl.Ping(t.Context())
		})
	}
	return c, in("ca.crt")
}

// signedIn runs what the chosen clients do as the admin.
func signedIn(t *testing.T, does func(t *testing.T, j *testedClient)) {
	chosen := strings.Fields(os.Getenv("JUDGES"))
	for _, of := range kafkaClients {
		if len(chosen) > 0 && !slices.Contains(chosen, of.name) {
			continue
		}
		t.Run(of.name, func(t *testing.T) {
			if of.old {
				t.Skip("it is of before Kafka 1.0: it signs in outside of Kafka's requests, or not at all")
			}
			j := *of
			j.install(t, &j)
			does(t, &j)
		})
	}
}

func (j *testedClient) signIn(mechanism, ca string) {
	j.login = []string{"LOGIN_USER=" + admin, "LOGIN_PASSWORD=" + password, "LOGIN_MECHANISM=" + mechanism}
	if ca != "" {
		j.login = append(j.login, "LOGIN_CA="+ca)
	}
}

// Clients sign in to a cluster that its first user has closed, by each mechanism, with TLS and without. What is written by one way
// is read by another.
func TestSignIn(t *testing.T) {
	c, ca := closedCluster(t, "")
	type way struct{ mechanism, ca string }
	ways := [][2]way{{{"SCRAM-SHA-512", ca}, {"SCRAM-SHA-256", ""}}, {{"SCRAM-SHA-256", ca}, {"SCRAM-SHA-512", ""}}}
	if !short {
		ways = append(ways, [2]way{{"PLAIN", ca}, {"PLAIN", ca}})
	}
	signedIn(t, func(t *testing.T, j *testedClient) {
		t.Parallel()
		producers, readers := make([]*producer, len(ways)), make([]*program, len(ways))
		for i, w := range ways {
			j.signIn(w[0].mechanism, w[0].ca)
			producers[i] = j.produce(t, c.nodes[0].addr.Kafka, "signed", driver.Default, "none", fmt.Sprint(j.name, i, "-"))
			producers[i].send(30)
			j.signIn(w[1].mechanism, w[1].ca)
			readers[i] = j.run(t, "consume", c.nodes[1].addr.Kafka, "signed", fmt.Sprint("group-of-", j.name, i))
		}
		for i, p := range producers {
			p.allAcked()
			readers[i].gets(p.sent)
			readers[i].finish()
		}
	})
}

// Kafka's own tools make a user, his rights and his quota, which then count.
func TestSignIn_kafkaTools(t *testing.T) {
	if names := strings.Fields(os.Getenv("JUDGES")); len(names) > 0 && !slices.Contains(names, javaTools) {
		t.Skip("not chosen")
	}
	c, _ := closedCluster(t, "")
	s := &shell{t: t, jars: jars(t), c: c}
	as := func(user, password string) string {
		file := filepath.Join(t.TempDir(), user)
		text := fmt.Sprintf("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
			"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"%s\" password=\"%s\";\n", user, password)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	const aclTool = tools + "AclCommand"
	admins, bobs := as(admin, password), as("bob", "secret")
	bob := []string{"--command-config", admins, "--entity-type", "users", "--entity-name", "bob"}
	s.must([]string{"Completed updating config for user bob"}, configTool, append(bob, "--alter", "--add-config", "SCRAM-SHA-256=[iterations=8192,password=secret]")...)
	s.must([]string{"Completed updating config for user bob"}, configTool, append(bob, "--alter", "--add-config", "producer_byte_rate=100000,consumer_byte_rate=200000")...)
	s.must([]string{"producer_byte_rate=100000", "consumer_byte_rate=200000", "SCRAM-SHA-256=iterations=8192"}, configTool, append(bob, "--describe")...)
	if out := s.must(nil, topicTool, "--list", "--command-config", bobs); strings.Contains(out, "signed") {
		t.Errorf("bob may nothing yet, and sees %s", out)
	}
	rule := []string{"--command-config", admins, "--allow-principal", "User:bob", "--producer", "--consumer", "--topic", "signed", "--group", "bobs"}
	s.must([]string{"operation=WRITE, permissionType=ALLOW"}, aclTool, append(rule, "--add")...)
	s.must([]string{"principal=User:bob, host=\\*, operation=READ, permissionType=ALLOW", "name=signed"}, aclTool, "--command-config", admins, "--list")
	if _, err := s.try(writeTool, "by bob\n", "--topic", "signed", "--command-config", bobs); err != nil {
		t.Error(err)
	}
	s.must([]string{"^by bob$"}, readTool, "--topic", "signed", "--group", "bobs", "--from-beginning", "--max-messages", "1", "--command-config", bobs)
	s.must(nil, aclTool, append(rule, "--remove", "--force")...)
	if out := s.must(nil, aclTool, "--command-config", admins, "--list"); strings.Contains(out, "User:bob") {
		t.Errorf("rules that were removed: %s", out)
	}
	s.must(nil, configTool, append(bob, "--alter", "--delete-config", "SCRAM-SHA-256")...)
	if out, err := s.try(topicTool, "", "--list", "--command-config", bobs); err == nil {
		t.Errorf("bob was removed, and sees %s", out)
	}
}

// Clients write and read on beyond the time at which they should sign in again, here after seconds. Those that are able to do so
// on the open connection.
func TestReauthentication(t *testing.T) {
	if short {
		t.Skip("it takes long")
	}
	const session = 3 * time.Second
	const usual = "const reauthInterval = time.Hour"
	shortened := fmt.Sprintf("const reauthInterval = time.Duration(%d)", session)
	c, _ := closedCluster(t, edgedWith(t, "transport/kafka/17_sasl_handshake.go", usual, shortened))
	signedIn(t, func(t *testing.T, j *testedClient) {
		j.signIn("SCRAM-SHA-512", "")
		topic := "of-" + j.name
		p := j.produce(t, c.nodes[0].addr.Kafka, topic, driver.Default, "none", j.name)
		reader := j.run(t, "consume", c.nodes[1].addr.Kafka, topic, "group-of-"+j.name)
		goOn := func() (signIns int) {
			for began := time.Now(); time.Since(began) < 2*session; {
				before := p.sent // kcat holds back the last lines until others come
				p.send(30)
				reader.gets(before)
			}
			return c.signIns(t)
		}
		connected := goOn()
		if again := goOn() - connected; (again > 0) != j.reauthenticates {
			t.Errorf("it has signed in %d times more", again)
		}
		p.allAcked()
		reader.gets(p.sent)
		reader.finish()
		if len(reader.errors) > 0 {
			t.Errorf("the application got the errors %q", reader.errors)
		}
	})
}

// edgedWith builds an edged with another text in one of its files.
func edgedWith(t *testing.T, file, old, changed string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("../..", file))
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil || bytes.Count(text, []byte(old)) != 1 {
		t.Fatalf("%s does not have %q: %v", file, old, err)
	}
	dir := t.TempDir()
	instead, overlay := filepath.Join(dir, "instead.go"), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{path: instead}})
	if err := cmp.Or(err, os.WriteFile(instead, bytes.Replace(text, []byte(old), []byte(changed), 1), 0o600), os.WriteFile(overlay, replace, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := goBuild("../..", "-overlay", overlay, "-o", dir, "./cmd/edged"); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "edged")
}

// signIns returns how many messages clients have sent to sign in.
func (c *cluster) signIns(t *testing.T) (sum int) {
	t.Helper()
	for _, n := range c.nodes {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.addr.HTTP+"/metrics", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.SetBasicAuth(admin, password)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %v", resp.Status, err)
		}
		if m := regexp.MustCompile(`(?i)edged_kafka_requests_total\{request="SaslAuthenticate"\} (\d+)`).FindSubmatch(text); m != nil {
			var of int
			_, _ = fmt.Sscan(string(m[1]), &of) // it has digits only
			sum += of
		}
	}
	return sum
}
