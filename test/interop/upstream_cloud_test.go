//go:build linux

package interop

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"edged/test/interop/kafka"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Nodes forward to one Apache Kafka that has logins, ACLs and its default limits. Each case has its own node and topics.
func TestUpstream_cloud(t *testing.T) {
	if !chosen("java") {
		t.Skip("java is not chosen")
	}
	jars(t)
	bin := t.TempDir()
	if err := goBuild("../..", "-o", bin, "./cmd/edgectl"); err != nil {
		t.Fatal(err)
	}
	broker := kafka.StartSecured(t)
	adm := newEndpoint(t, broker.Addr).adm
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} { // Kafka takes one for a user in a request
		user := []kadm.UpsertSCRAM{{User: kafka.Owner, Mechanism: m, Iterations: 4096, Password: kafka.Password}}
		if got, err := adm.AlterUserSCRAMs(t.Context(), nil, user); err != nil || !got.Ok() {
			t.Fatalf("%+v, %v", got, err)
		}
	}
	for _, c := range []struct {
		name string
		run  func(*testing.T, *cloud)
	}{
		{"acls", aclsAreNamedAndForwardingResumes},
		{"plain", func(_ *testing.T, c *cloud) { c.startSite(broker.Plain, kafka.Owner, kafka.Password).carries() }},
		{"scram-sha-256", func(_ *testing.T, c *cloud) { c.startSite(broker.Scram256, kafka.Owner, kafka.Password).carries() }},
		{"scram-sha-512", func(_ *testing.T, c *cloud) { c.startSite(broker.Scram512, kafka.Owner, kafka.Password).carries() }},
		{"oauthbearer", tokensAreRenewed},
		{"wrong-settings", wrongSettingsAreNamed},
		{"corrected-password", correctedPasswordNeedsNoRestart},
		{"proxy", connectionsGoThroughTheProxy},
		{"retention", commandsResumeAfterRetention},
		{"recreated", commandsResumeInARecreatedTopic},
		{"grown", commandsComeFromNewPartitions},
		{"keyless", keylessRecordIsSetAside},
		{"too-large", tooLargeRecordIsSetAside},
		{"timestamp", futureTimestampMovesToAHeader},
		{"spread", keysSpreadAsInJava},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, &cloud{newEndpoint(t, broker.Addr), broker, filepath.Join(bin, "edgectl")})
		})
	}
}

func aclsAreNamedAndForwardingResumes(_ *testing.T, c *cloud) {
	s := c.startSite(c.broker.Plain, kafka.Guest, kafka.Password)
	readings, commands := s.link("readings", "upstream"), s.link("commands", "upstream.from")
	c.allow(readings, kadm.OpRead) // each topic has only the right that its direction can do without
	c.allow(commands, kadm.OpDescribe)
	s.write("readings", "20.5")
	c.write(commands, "open")
	causes := []string{`write.*` + readings, `read\b.*` + commands}
	s.testFails(causes...)
	s.says("events", causes...)
	if !short { // a stall is reported after 30 s
		s.says("status", causes...)
	}
	c.allow(readings, kadm.OpWrite)
	c.allow(commands, kadm.OpRead)
	s.testPasses()
	c.expect(readings, "20.5")
	s.expect("commands", "open")
}

func tokensAreRenewed(t *testing.T, c *cloud) {
	const scope = "https://plant7.example/.default"
	var issued atomic.Int64
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret := r.PostFormValue("client_id"), r.PostFormValue("client_secret")
		if user, password, ok := r.BasicAuth(); ok { // RFC 6749 encodes both as in a form; a bad encoding gives ""
			id, _ = url.QueryUnescape(user)
			secret, _ = url.QueryUnescape(password)
		}
		answer := map[string]any{"token_type": "Bearer", "expires_in": kafka.SessionLifetime.Seconds()}
		w.Header().Set("Content-Type", "application/json")
		if secret == kafka.Password && r.PostFormValue("grant_type") == "client_credentials" && r.PostFormValue("scope") == scope {
			answer["access_token"] = kafka.Token(id, kafka.SessionLifetime)
			issued.Add(1)
		} else {
			answer = map[string]any{"error": "invalid_client"}
			w.WriteHeader(http.StatusUnauthorized)
		}
		_ = json.NewEncoder(w).Encode(answer) // fails only if the node has left
	}))
	t.Cleanup(tokens.Close)
	s := c.startSite(c.broker.OAuth, kafka.Owner, kafka.Password, "--upstream-mechanism", "oauthbearer", "--upstream-oauth-url", tokens.URL,
		"--upstream-oauth-scope", scope, "--upstream-oauth-extensions", "logicalCluster=lkc-1,identityPoolId=pool-1")
	s.carries()
	far, first := s.link("steady", "upstream"), issued.Load()
	tick := time.NewTicker(kafka.SessionLifetime / 10)
	defer tick.Stop()
	var values []string
	for end := time.Now().Add(2 * kafka.SessionLifetime); time.Now().Before(end); <-tick.C {
		values = append(values, strconv.Itoa(len(values)))
		s.write("steady", values[len(values)-1])
	}
	c.expect(far, values...)
	if issued.Load() == first {
		t.Error("the node has asked for no new token")
	}
}

func wrongSettingsAreNamed(_ *testing.T, c *cloud) {
	c.startOwner("--upstream-mechanism", "plain").testFails("upstream-mechanism", "SCRAM-SHA-512")
	c.startSite(c.broker.Scram256, kafka.Owner, kafka.Password, "--upstream", c.broker.Scram512).testFails("upstream-tls")
	c.startOwner("--upstream", c.broker.Scram256).testFails("upstream-tls")
}

func correctedPasswordNeedsNoRestart(_ *testing.T, c *cloud) {
	s := c.startSite(c.broker.Plain, kafka.Owner, "wrong")
	far := s.link("readings", "upstream")
	s.write("readings", "20.5")
	s.testFails("upstream-password-file")
	s.says("events", "upstream-password-file")
	s.setPassword(kafka.Password)
	c.expect(far, "20.5")
}

// The node's first broker has a name that only the proxy knows.
func connectionsGoThroughTheProxy(t *testing.T, c *cloud) {
	const hidden = "kafka.invalid:9092"
	var toLeader atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || (r.Host != hidden && r.Host != c.broker.Scram256) {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		if r.Host != hidden {
			toLeader.Add(1)
		}
		tunnel(w, c.broker.Scram256)
	}))
	t.Cleanup(proxy.Close)
	c.startSite(c.broker.Scram256, kafka.Owner, kafka.Password, "--upstream", hidden, "--upstream-proxy", proxy.URL).carries()
	if toLeader.Load() == 0 {
		t.Error("the node has connected to the advertised address without the proxy")
	}
}

// tunnel serves a CONNECT request until one side closes its connection.
func tunnel(w http.ResponseWriter, addr string) {
	far, err := net.Dial("tcp", addr)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer func() { _ = far.Close() }()
	near, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer func() { _ = near.Close() }()
	go func() {
		_, _ = io.Copy(far, buffered)
		_ = far.Close()
	}()
	_, _ = io.Copy(near, io.MultiReader(strings.NewReader("HTTP/1.1 200 OK\r\n\r\n"), far))
}

func commandsResumeAfterRetention(t *testing.T, c *cloud) {
	s := c.startOwner()
	far := s.link("commands", "upstream.from")
	c.write(far, "first")
	s.expect("commands", "first")
	s.set("commands", "upstream.paused", "true")
	s.says("upstream", "paused")
	s.says("upstream --json", `"behind_unknown": ?true`) // the worker stops a moment after the setting
	c.write(far, "expires", "expires too")
	c.set(far, "retention.ms", "1")
	eventually(t, "Kafka deletes the records", func() error {
		starts, err := c.adm.ListStartOffsets(t.Context(), far)
		if start := starts[far][0]; err != nil || start.Offset != 3 {
			return fmt.Errorf("the start is %+v, %v", start, err)
		}
		return nil
	})
	c.set(far, "retention.ms", "-1")
	c.produce(far, &kgo.Record{Value: []byte("next"), Timestamp: time.Now().Add(time.Minute)}) // Kafka applies the setting later
	s.set("commands", "upstream.paused", "false")
	s.expect("commands", "first", "next")
	s.says("events", "offsets 1 to 2")
}

func commandsResumeInARecreatedTopic(t *testing.T, c *cloud) {
	s := c.startOwner()
	far := s.link("commands", "upstream.from")
	c.write(far, "old 0", "old 1")
	s.expect("commands", "old 0", "old 1")
	if _, err := c.adm.DeleteTopic(t.Context(), far); err != nil {
		t.Fatal(err)
	}
	c.create(far, 1)
	newEndpoint(t, c.addr).write(far, "new 0", "new 1", "new 2") // the old offset exists in the new topic too
	s.expect("commands", "old 0", "old 1", "new 0", "new 1", "new 2")
	s.says("events", "created again")
}

func commandsComeFromNewPartitions(t *testing.T, c *cloud) {
	s := c.startOwner()
	far := s.link("commands", "upstream.from")
	c.write(far, "before")
	s.expect("commands", "before")
	if got, err := c.adm.UpdatePartitions(t.Context(), 2, far); err != nil || got.Error() != nil {
		t.Fatalf("%+v, %v", got, err)
	}
	eventually(t, "writing to the new partition", func() error {
		return newEndpoint(t, c.addr).cl.ProduceSync(t.Context(), &kgo.Record{Topic: far, Partition: 1, Value: []byte("after")}).FirstErr()
	})
	all := s.read("commands", 2)
	if len(all) != 2 || (string(all[0].Value) != "after" && string(all[1].Value) != "after") {
		t.Errorf("%d records, the first two are %q and %q", len(all), all[0].Value, all[1].Value)
	}
}

// setAsideTopic is the local topic for records that the upstream cluster never takes.
const setAsideTopic = "__set_aside"

func keylessRecordIsSetAside(_ *testing.T, c *cloud) {
	s := c.startOwner()
	far := s.link("states", "upstream", "cleanup.policy=compact")
	s.produce("states", kgo.KeyStringRecord("a", "before"), kgo.StringRecord("keyless"), kgo.KeyStringRecord("b", "after"))
	c.expect(far, "before", "after")
	s.expect(setAsideTopic, "keyless")
	s.says("events", `offsets? 1\b`)
}

func tooLargeRecordIsSetAside(_ *testing.T, c *cloud) {
	s := c.startOwner()
	far := s.link("pictures", "upstream", "max.message.bytes=20000")
	picture := make([]byte, 100_000)
	_, _ = rand.Read(picture) // never fails
	s.write("pictures", "before", string(picture), "after")
	c.expect(far, "before", "after")
	s.expect(setAsideTopic, string(picture))
	s.says("events", `offsets? 1\b`)
}

// By default Kafka refuses a timestamp that is more than an hour ahead.
func futureTimestampMovesToAHeader(t *testing.T, c *cloud) {
	s := c.startOwner()
	far := s.link("readings", "upstream")
	now := time.Now().Truncate(time.Millisecond)
	past, future := now.Add(-time.Hour), now.Add(2*time.Hour)
	s.produce("readings", &kgo.Record{Value: []byte("before"), Timestamp: past}, &kgo.Record{Value: []byte("ahead"), Timestamp: future},
		&kgo.Record{Value: []byte("after"), Timestamp: past})
	all := c.expect(far, "before", "ahead", "after")
	for _, r := range []*kgo.Record{all[0], all[2]} {
		if !r.Timestamp.Equal(past) || len(r.Headers) > 0 {
			t.Errorf("%s has the timestamp %v and the headers %q", r.Value, r.Timestamp, r.Headers)
		}
	}
	r := all[1]
	if r.Timestamp.Before(now) || r.Timestamp.After(time.Now()) || header(r, "edged-timestamp") != fmt.Sprint(future.UnixMilli()) {
		t.Errorf("the refused record has the timestamp %v and the headers %q", r.Timestamp, r.Headers)
	}
}

func keysSpreadAsInJava(t *testing.T, c *cloud) {
	const keys, partitions = 100, 7
	s := c.startOwner("--upstream-site", "plant7")
	far, byJava := c.topic("readings"), c.topic("java")
	c.create(far, partitions)
	c.create(byJava, partitions)
	s.create("readings", 1, "upstream="+far, "upstream.partitioning=key")
	var lines strings.Builder
	var records []*kgo.Record
	for i := range keys {
		key := strings.Repeat("ü", i%3) + "sensor-" + strconv.Itoa(i) // every length modulo 4, and bytes above 127
		records = append(records, kgo.KeyStringRecord(key, "20.5"))
		lines.WriteString(key + "\t20.5\n")
	}
	for i := 0; i < keys; i += keys / 5 { // in rounds, so that each partition there gets several batches
		s.produce("readings", records[i:i+keys/5]...)
		c.read(far, i+keys/5)
	}
	java := kafka.Java(t.Context(), kafka.Jars(t), writeTool, "--bootstrap-server", c.addr, "--topic", byJava,
		"--reader-property", "parse.key=true")
	java.Stdin = strings.NewReader(lines.String())
	if out, err := java.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	want := map[string]int32{}
	for _, r := range c.read(byJava, keys) {
		want[string(r.Key)] = r.Partition
	}
	for _, r := range c.read(far, keys) {
		if p, ok := want[string(r.Key)]; !ok || p != r.Partition || header(r, "edged-site") != "plant7" {
			t.Errorf("%s is in partition %d with the headers %q; Java chose %d (first copy: %v)", r.Key, r.Partition, r.Headers, p, ok)
		}
		delete(want, string(r.Key))
	}
}

// header returns the value of a record's header, "" if there is none.
func header(r *kgo.Record, key string) string {
	for _, h := range r.Headers {
		if h.Key == key {
			return string(h.Value)
		}
	}
	return ""
}
