package wiring

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/node/history/keys"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

type keysAnswer struct {
	Keys                []keys.JSON
	Truncated, Complete bool
}

func (a keysAnswer) String() (text string) {
	for _, k := range a.Keys {
		text += fmt.Sprintf("%v=%v ", k.Key, k.Value)
	}
	return text
}

// askKeys asks until the answer is complete.
func askKeys(t *testing.T, n *testNode, query string, header ...string) (a keysAnswer) {
	t.Helper()
	await(t, "complete keys", func() bool {
		status, _, body := ask(t, n, "GET", "/topics/t/keys"+query, "", header...)
		a = keysAnswer{}
		if err := json.Unmarshal([]byte(body), &a); err != nil || (status != 200 && status != 503) {
			t.Fatalf("%d %.200s %v", status, body, err)
		}
		return a.Complete
	})
	return a
}

func writeKeyed(t *testing.T, n *testNode, partition int32, codec record.Codec, records ...record.Record) {
	t.Helper()
	b := record.NewBuilder(codec, 1<<20)
	for _, r := range records {
		if !b.Append(time.Now().UnixMilli()+r.Timestamp, r.Key, r.Value, nil) {
			t.Fatal("the batch is full")
		}
	}
	if _, err := n.ports.router.Write(within(t), record.TopicPartition{Topic: "t", Partition: partition}, b.Build(), time.Minute); err != nil {
		t.Fatal(err)
	}
}

func keyed(key, value string, age time.Duration) record.Record {
	return record.Record{Key: []byte(key), Value: []byte(value), Timestamp: -age.Milliseconds()}
}

func TestKeys_anyNodeHasTheLastValues(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		old := []record.Record{keyed("door", "open", 72*time.Hour), keyed("gone", "1", time.Hour), keyed("moved", "old", time.Hour), {Value: []byte("no key")}}
		for i := range 3000 {
			old = append(old, keyed("hall/temp", fmt.Sprint(i), time.Hour+time.Duration(3000-i)*time.Minute))
		}
		writeKeyed(t, nodes[0], 0, record.Gzip, old...)
		writeKeyed(t, nodes[0], 1, record.None, keyed("moved", "new", 0), keyed("", "", 0), keyed("\xff", "\xfe", 0))
		want := "= door=open gone=1 hall/temp=2999 moved=new map[base64:/w==]=map[base64:/g==] "
		for _, n := range nodes {
			if got := askKeys(t, n, ""); got.String() != want || got.Truncated {
				t.Fatalf("got %v, want %s", got, want)
			}
		}
		if k := askKeys(t, nodes[1], "?key=%2B/temp").Keys; len(k) != 1 || !k[0].Quiet || *k[0].IntervalMs/1000 < 55 || *k[0].IntervalMs/1000 > 60 {
			t.Errorf("a sensor that stopped an hour ago: %+v", k)
		}
		if k := askKeys(t, nodes[1], "?key=door").Keys; len(k) != 1 || k[0].Quiet || k[0].IntervalMs != nil || k[0].AgeMs < 72*3600_000 {
			t.Errorf("a door that reported once: %+v", k)
		}
		writeKeyed(t, nodes[0], 0, record.None, record.Record{Key: []byte("gone")}, keyed("door", "shut", 0))
		if got := askKeys(t, nodes[2], "").String(); strings.Contains(got, "gone") || !strings.Contains(got, "door=shut") {
			t.Errorf("after a tombstone and a new value: %s", got)
		}
		recreate(t, nodes, 2)
		post(t, nodes[0], "/topics/t?key=fresh", "1")
		if got := askKeys(t, nodes[2], "").String(); got != "fresh=1 " {
			t.Errorf("a recreated topic: %s", got)
		}
	})
}

func TestKeys_limitsAndRights(t *testing.T) {
	testrun.SkipIn(t, testrun.Light, "it computes for seconds")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		n := startCluster(t, 1)[0]
		many := []record.Record{keyed("first", "1", 0)}
		for i := range keys.MaxKeys + 500 {
			many = append(many, keyed(fmt.Sprint("k/", i), "v", 0))
		}
		writeKeyed(t, n, 0, record.None, append(many, keyed("big", "x"+strings.Repeat("é", keys.MaxValueBytes), 0), keyed("secret/a", "1", 0))...)
		if a := askKeys(t, n, ""); !a.Truncated || len(a.Keys) > keys.MaxKeys || len(a.Keys) < keys.MaxKeys/2 || a.Keys[0].Key != "big" {
			t.Errorf("%d keys, truncated %t", len(a.Keys), a.Truncated)
		} else if text, _ := a.Keys[0].Value.(string); len(text) != keys.MaxValueBytes-1 || a.Keys[0].ValueBytes != 2*keys.MaxValueBytes+1 {
			t.Errorf("a long value has %d of %d bytes", len(text), a.Keys[0].ValueBytes)
		}
		if a := askKeys(t, n, "?key=%23"); a.String() != askKeys(t, n, "").String() || !a.Truncated {
			t.Errorf("the filter # has %d keys, truncated %t", len(a.Keys), a.Truncated)
		}
		if a := askKeys(t, n, "?key=first"); a.String() != "first=1 " || a.Truncated {
			t.Errorf("a filter beyond the limit: %+v", a)
		}
		r := ruled{t: t, testNode: n}
		r.user("ann", "allow read topic t")
		r.user("bob", "allow read topic t", "deny read mqtt secret/#")
		for user, want := range map[string]int{"ann": 1, "bob": 0} {
			resp, err := r.native(user).Admin().Keys(within(t), wire.KeysRequest{Topic: "t", Filter: "secret/+"})
			if a := askKeys(t, n, "?key=secret/%2B", basicAuth(user, "secret")...); len(a.Keys) != want || len(resp.Keys) != want || err != nil {
				t.Errorf("%s sees %v by HTTP, and %v %v by the native protocol", user, a, resp.Keys, err)
			}
		}
	})
}

func TestKeys_followACompactedTopic(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startClusterWith(t, 1, smallTables)
		s := makeStates(t, nodes[0], map[string]string{"delete.retention.ms": "0"})
		for _, devices := range []int{200, 50, 20} {
			s.write(nodes, 3000, devices)
			s.compacted(nodes, record.Offset(s.count)-1000)
			var resp wire.KeysResponse
			await(t, "complete keys", func() bool {
				var err error
				if resp, err = nodes[0].ports.router.Admin().Keys(within(t), wire.KeysRequest{Topic: "states"}); err != nil {
					t.Fatal(err)
				}
				return resp.Complete
			})
			got := map[string]string{}
			for _, v := range resp.Keys {
				got[string(v.Key)] = string(v.Value)
			}
			if !maps.Equal(got, s.newest) || resp.Truncated {
				t.Fatalf("%d keys, %d are there, or they differ; truncated %t", len(got), len(s.newest), resp.Truncated)
			}
		}
	})
}

// The checkpoint holds the door, so the node needs no record before the checkpoint's end to show it.
func TestKeys_aCheckpointSparesReadingAndEndsWithItsTopic(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1)[0]
	dir, checkpoints := n.cfg.DataDir, func() []string {
		paths, _ := filepath.Glob(filepath.Join(n.cfg.DataDir, "last-values", "*"))
		return paths
	}
	writeKeyed(t, n, 0, record.None, keyed("hall", "1", 0))
	n.ports.lastValues.Refresh(within(t), time.Now())
	if got := checkpoints(); got != nil {
		t.Fatalf("before any request: %v", got)
	}
	askKeys(t, n, "")
	writeKeyed(t, n, 0, record.None, keyed("door", "open", 0))
	for range 10 {
		writeKeyed(t, n, 0, record.None, record.Record{Value: make([]byte, 500<<10)})
	}
	n.ports.lastValues.Refresh(within(t), time.Now())
	paths := checkpoints()
	if len(paths) != 1 {
		t.Fatalf("checkpoints: %v", paths)
	}
	saved, err := os.ReadFile(paths[0])
	if err != nil || !bytes.Contains(saved, []byte("open")) {
		t.Fatalf("the refresh has not stored the door: %q %v", saved, err)
	}
	writeKeyed(t, n, 0, record.None, keyed("hall", "2", 0))
	marked := bytes.Replace(saved[:len(saved)-4], []byte("open"), []byte("kept"), 1)
	for _, c := range []struct {
		crc  uint32
		want string
	}{{record.CRC32C(0, marked), "door=kept hall=2 "}, {0, "door=open hall=2 "}} {
		n.stop()
		if err := os.WriteFile(paths[0], binary.BigEndian.AppendUint32(marked, c.crc), 0o600); err != nil {
			t.Fatal(err)
		}
		n = restartAlone(t, dir)[0]
		if got := askKeys(t, n, "").String(); got != c.want {
			t.Fatalf("got %q, want %q", got, c.want)
		}
	}
	if n.ports.lastValues.Refresh(within(t), time.Now().AddDate(0, 0, 32)); checkpoints() != nil {
		t.Error("the checkpoint stays after a month without a request")
	}
	n.ports.lastValues.Close()
	if askKeys(t, n, ""); checkpoints() == nil {
		t.Fatal("a request leaves no checkpoint")
	}
	if err := n.ports.router.Admin().DeleteTopic(within(t), "t"); err != nil {
		t.Fatal(err)
	}
	await(t, "the checkpoint of a deleted topic goes", func() bool {
		n.ports.lastValues.Refresh(within(t), time.Now())
		return checkpoints() == nil
	})
}

func TestKeys_includeAPartitionThatWasJustAdded(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1)[0]
	writeKeyed(t, n, 0, record.None, keyed("old", "1", 0))
	askKeys(t, n, "")
	admin, done := adminOf(t, n)
	defer done()
	grow := func(to int32) {
		if err := admin.AlterTopic(within(t), wire.AlterTopicRequest{Name: "t", Partitions: to}); err != nil {
			t.Fatal(err)
		}
	}
	grow(7)
	if got := askKeys(t, n, "").String(); got != "old=1 " {
		t.Errorf("after a partition was added: %s", got)
	}
	grow(8)
	p := n.ports.router.NewProducer(client.ProducerConfig{})
	acked := make(chan error, 1)
	r := client.Record{Topic: "t", Key: []byte("new"), Value: []byte("2")}
	if err := p.ProduceTo(within(t), 7, r, func(a client.Ack) { acked <- a.Err }); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(<-acked, p.Close()); err != nil {
		t.Fatal(err)
	}
	if got := askKeys(t, n, "").String(); got != "new=2 old=1 " {
		t.Errorf("after a write to the new partition: %s", got)
	}
	if _, err := n.ports.router.Offsets(within(t), "t", 8, wire.AtEnd); !errors.Is(err, record.ErrUnknownPartition) {
		t.Errorf("a partition that does not exist: %v", err)
	}
}
