//go:build linux

package promises

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

// A data directory of each release since the second opens whole: what TestStored_opensWhole checks, the features of the
// second release, MQTT's state, and transactions if the release has them.
//
// A session expires a week after its connection ended, so the archives have only sessions whose clients were connected
// when the node was killed. Their week begins when the test starts the node. TestStored_mqttSessionsResume has the others.
func TestStored_dataOfEachReleaseOpensWhole(t *testing.T) {
	notInShort(t)
	for _, release := range commitsFrom(second) {
		t.Run(release.commit, func(t *testing.T) {
			t.Parallel()
			if *update {
				release.write(t, t.Name(), "stored")
			}
			opensWhole(t, release)
		})
	}
}

func opensWhole(t *testing.T, release *past) {
	for name, killed := range map[string]bool{"stopped": false, "killed": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cases := slices.DeleteFunc(slices.Clone(mqttCases), func(c mqttCase) bool {
				return c.name != "retained" && (c.offline || !killed)
			})
			n := withMQTT(newCluster(t, programs(t), 1, "--cluster-secret-file", secretFile(t)))[0]
			certs := filepath.Join(filepath.Dir(n.data), "certificates")
			n.args = append(n.args, "--tls-ca", certs+"/ca.crt", "--tls-cert", certs+"/n1.crt", "--tls-key", certs+"/n1.key", "--tls-require", "none")
			files := filepath.Join("testdata", release.commit, "stored", name)
			if writing {
				makeCertificates(t, certs)
				pack(t, []*node{n}, files, writeSecondRelease(t, release, n, cases, killed), filepath.Base(certs))
				return
			}
			unpack(t, files+"-"+n.name+".tar.gz", filepath.Dir(n.data))
			n.user = "ann"
			start(n)
			want := readLines(t, files+".txt")
			s := newSession(t, n)
			awaitTopics(s, want)
			holds(t, s, want)
			continueProducer(s, want)
			if release.hasTransactions() {
				s.transact()
			}
			if good, lost := connectsWith(t, n, certs, "good"), connectsWith(t, n, certs, "lost"); good != nil || lost == nil {
				t.Errorf("a valid certificate: %v; a revoked one: %v", good, lost)
			}
			checkMQTT(t, n, cases)
		})
	}
}

// Each kind of session that the second release stores resumes with all its messages. That release writes them during the
// test, because they expire.
func TestStored_mqttSessionsResume(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds the released commit")
	}
	old, now := second.programs(t), programs(t)
	for name, end := range map[string]func(*node){"stopped": (*node).stop, "killed": (*node).kill} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := withMQTT(newCluster(t, old, 1, "--clock-trust", "always"))[0] // or it may store no times
			start(n)
			storeMQTT(t, n, mqttCases)
			end(n)
			n.programs = now
			start(n)
			checkMQTT(t, n, mqttCases)
		})
	}
}

// awaitTopics waits until the node lists the stored topics. After a kill it is ready a moment before it has applied the
// last commands of the metadata.
func awaitTopics(s *session, want []string) {
	s.t.Helper()
	eventually(s.t, "the node lists the stored topics", func() error {
		md, err := s.cl.Metadata(s.ctx(), nil)
		var names []string
		for _, topic := range md.Topics {
			names = append(names, topic.Name)
		}
		slices.Sort(names)
		if line := "topics are " + strings.Join(names, ", "); err == nil && !slices.Contains(want, line) {
			err = errors.New(line)
		}
		return err
	})
}

// writeSecondRelease fills a node, ends it, and returns the lines that describe its data.
func writeSecondRelease(t *testing.T, release *past, n *node, cases []mqttCase, killed bool) []string {
	start(n)
	s := newSession(t, n)
	s.fill()
	if release.hasTransactions() {
		s.transact()
	}
	useFeatures(s, n)
	n.stop() // the next start turns the log into tables
	start(n)
	storeMQTT(t, n, cases)
	s = newSession(t, n)
	lines := append(s.describe(), beginProducer(s))
	if killed {
		return append(lines, killUnderLoad(s, n)...)
	}
	n.stop()
	return lines
}

// useFeatures stores something of each of the features 0 to 4. It leaves the cluster closed, with the admin ann.
func useFeatures(s *session, n *node) {
	t := s.t
	mustManage(t, n, "topic", "create", "forwarded", "--partitions", "2", "--config", "upstream=elsewhere", "--config", "retention.ms=-1")
	s.produce("forwarded", record.None, client.Record{Value: []byte("waits for the upstream")})

	s.states(0)
	eventually(t, "it is compacted", n.compacts)
	eventually(t, "both partitions are compacted", func() error {
		if count := strings.Count(n.log(), "msg=compacted "); count < 2 {
			return fmt.Errorf("%d are", count)
		}
		return nil
	})

	s.produce("plain", record.None, client.Record{Value: bytes.Repeat([]byte("in a data file "), 5000)})
	if files, err := filepath.Glob(filepath.Join(n.data, "*", "data", "*")); err != nil || len(files) == 0 {
		t.Fatalf("the node has no data file: %v", err)
	}

	mustManage(t, n, "cert", "revoke", "lost")
	mustManage(t, n, "cert", "secret")

	s.must(n.addUser(n.programs, "", "ann"))
	n.user = "ann"
	s.must(n.addUser(n.programs, "ann", "bob"))
	mustManage(t, n, "acl", "allow", "bob", "read", "plain")
	mustManage(t, n, "acl", "deny", "bob", "write", "plant/#")
	mustManage(t, n, "quota", "set", "bob", "--read", "1MB")
}

// makeCertificates writes certificates for the node and two clients. They last 30 years, the most that edgectl allows.
func makeCertificates(t *testing.T, dir string) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, who := range [][]string{{"n1"}, {"--client", "good"}, {"--client", "lost"}} {
		args := append([]string{"cert", "--dir", dir, "--days", "10950"}, who...)
		if got := run(t, filepath.Join(programs(t), "edgectl"), "", args...); got.code != 0 {
			t.Fatal(got.err)
		}
	}
	if err := os.Remove(filepath.Join(dir, "ca.key")); err != nil {
		t.Fatal(err)
	}
}

// connectsWith requests a page of the node with a client's certificate.
func connectsWith(t *testing.T, n *node, dir, client string) error {
	cert, err := tls.LoadX509KeyPair(filepath.Join(dir, client+".crt"), filepath.Join(dir, client+".key"))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	cfg := &tls.Config{ServerName: n.name, Certificates: []tls.Certificate{cert}, RootCAs: x509.NewCertPool()}
	cfg.RootCAs.AppendCertsFromPEM(ca)
	https := &http.Client{Timeout: waitTimeout, Transport: &http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}}
	resp, err := https.Get("https://" + n.addr.HTTP + "/livez")
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// rights lists the fields of users, rules and quotas, one a line, so that a later release may add fields.
func (s *session) rights() (lines []string) {
	n := s.nodes[0]
	for _, what := range []string{"user", "acl", "quota"} {
		for i, row := range jsonRows(s.t, mustManage(s.t, n, "--json", what, "list")) {
			for field, value := range row {
				lines = append(lines, fmt.Sprintf("%s %d has %s=%v", what, i, field, value))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// The cases are stored twice: the node has one set in the snapshot of its state topic, and one in the records after it.
var storedRounds = []string{"-in-snapshot", "-after-snapshot"}

func storeMQTT(t *testing.T, n *node, cases []mqttCase) {
	for _, topic := range []string{"mqtt", "keyed"} {
		mustManage(t, n, "topic", "create", topic, "--partitions", "1", "--config", "retention.ms=-1")
	}
	for i, round := range storedRounds {
		if i > 0 {
			forceSnapshot(t, n)
		}
		for _, c := range cases {
			c.store(t, n, c.name+round)
		}
	}
}

func checkMQTT(t *testing.T, n *node, cases []mqttCase) {
	for _, round := range storedRounds {
		for _, c := range cases {
			t.Run(c.name+round, func(t *testing.T) { c.check(t, n, c.name+round) })
		}
	}
}

// forceSnapshot grows the state topic until the node writes a snapshot and trims the records before it.
func forceSnapshot(t *testing.T, n *node) {
	s := newSession(t, n)
	will := &message{topic: "never/published", payload: strings.Repeat("x", 60_000)}
	for range 60 { // over 4 MiB
		dialMQTT(t, n, mqttOptions{id: "filler", clean: true, will: will}).disconnect()
	}
	eventually(t, "the state topic is trimmed", func() error {
		bounds, err := s.cl.Offsets(s.ctx(), mqttState, 0, wire.AtStart)
		if err == nil && bounds.LogStart == 0 {
			err = errors.New("it begins at 0")
		}
		return err
	})
}

// mustManage runs the node's edgectl as the node's user, and returns its output.
func mustManage(t testing.TB, n *node, args ...string) string {
	t.Helper()
	got := n.manage(n.programs, n.user, args...)
	if got.code != 0 {
		t.Fatalf("edgectl %s: exit code %d: %s", strings.Join(args, " "), got.code, got.err)
	}
	return got.out
}

// jsonRows decodes the list that a command prints.
func jsonRows(t testing.TB, text string) (rows []map[string]any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &rows); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return rows
}

// awaitOffline waits until the cluster has stored that a client's connection has ended.
func awaitOffline(t testing.TB, n *node, id string) {
	t.Helper()
	eventually(t, id+" is offline", func() error {
		for _, row := range jsonRows(t, mustManage(t, n, "--json", "mqtt", "clients")) {
			if row["client"] == id {
				return errors.New("it is connected")
			}
		}
		return nil
	})
}
