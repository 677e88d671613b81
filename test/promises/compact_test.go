//go:build linux

package promises

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

// states writes to the topic "compacted" until it is worth a pass, each device many times.
func (s *session) states(round int) {
	s.t.Helper()
	for i := range 40 {
		var records []client.Record
		for device := range 100 {
			value := fmt.Sprintf("%d %0300d", device, round*1000+i)
			records = append(records, client.Record{Key: fmt.Appendf(nil, "device-%d", device), Value: []byte(value)})
		}
		s.produce("compacted", record.None, records...)
	}
}

// newest returns the newest value of each key of a partition of "compacted", and how many records are left of it.
func (s *session) newest(partition int32) (values map[string]string, records int) {
	s.t.Helper()
	values = map[string]string{}
	s.batches("compacted", partition, func(b record.Batch) {
		if b.IsControl() { // it stands where offsets have no record any more
			return
		}
		for r, err := range b.Records() {
			s.must(err)
			values[string(r.Key)] = string(r.Value)
			records++
		}
	})
	return values, records
}

// holdStates checks that the newest states are there, and those that the released commit wrote.
func (s *session) holdStates(round int, released map[string]string) (records int) {
	s.t.Helper()
	values, records := s.newest(0)
	for key, value := range released {
		if values[key] != value {
			s.t.Errorf("%s is %q, and the released commit wrote %q", key, values[key], value)
		}
	}
	for device := range 100 {
		if got, want := values[fmt.Sprintf("device-%d", device)], fmt.Sprintf("%d %0300d", device, round*1000+39); got != want {
			s.t.Errorf("device %d has the state %q, not %q", device, got, want)
		}
	}
	return records
}

func (n *node) compacts() error {
	if !strings.Contains(n.log(), "msg=compacted ") {
		return errors.New(n.name + " has compacted nothing")
	}
	return nil
}

// A topic that was set to be compacted before edged could do so is compacted, with what is stored of it.
func TestCompact_whatIsStored(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if writing {
		t.Skip("the released commit does not compact")
	}
	n := newCluster(t, programs(t), 1, "--memory-limit", "48MiB")[0]
	unpack(t, filepath.Join("testdata", then.commit, "stored", "stopped-n1.tar.gz"), filepath.Dir(n.data))
	start(n)
	finishUpgrade(t, n)
	s := newSession(t, n)
	released, _ := s.newest(0)
	if released["one"] != "1" {
		t.Fatalf("%q is stored", released)
	}
	s.states(0)
	eventually(t, "it is compacted", n.compacts)
	eventually(t, "older states are gone", func() error {
		if left := s.holdStates(0, released); left > 2000 {
			return fmt.Errorf("%d records are left", left)
		}
		return nil
	})
	n.kill()
	start(n)
	newSession(t, n).holdStates(0, released)
}

// While a node of the released commit is in the cluster nothing is compacted, and it goes on reading and copying all. After
// the finished upgrade all nodes compact, and the old software refuses the data.
func TestCompact_waitsForTheLastNode(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds the released commit")
	}
	t.Parallel()
	then, now := then.programs(t), programs(t)
	nodes := newCluster(t, then, 3, "--memory-limit", "48MiB")
	start(nodes...)
	s := newSession(t, nodes...)
	create := wire.CreateTopicRequest{
		Name: "compacted", Partitions: 2, Configs: map[string]string{"cleanup.policy": "compact"},
	}
	_, err := s.cl.Admin().CreateTopic(s.ctx(), create)
	s.must(err)
	s.produce("compacted", record.None, client.Record{Key: []byte("one"), Value: []byte("1")})
	released := map[string]string{"one": "1"}
	old := nodes[2]
	for _, n := range nodes[:2] {
		n.stop()
		n.programs = now
		start(n)
		awaitWhole(s)
	}
	old.stop()
	s.states(0)
	start(old)
	awaitWhole(s)
	s.states(1)
	time.Sleep(25 * time.Second) // nodes check every ten seconds what to compact, and no event shows that they have
	for _, n := range nodes[:2] {
		if n.compacts() == nil {
			t.Errorf("%s compacts beside a node that cannot read that", n.name)
		}
	}
	if left := s.holdStates(1, released); left != 1+2*40*100 {
		t.Errorf("%d records are left", left)
	}
	old.stop()
	old.programs = now
	start(old)
	awaitWhole(s)
	finishUpgrade(t, old)
	for _, n := range nodes {
		eventually(t, "it is compacted", n.compacts)
	}
	s.holdStates(1, released)
	old.stop()
	old.programs = then
	old.launch()
	select {
	case <-old.proc.Ended():
		if !strings.Contains(old.log(), "written by a newer version") {
			t.Errorf("the old software ended without saying why:\n%s", old.log())
		}
	case <-time.After(waitTimeout):
		t.Error("the old software opened compacted data")
	}
}
