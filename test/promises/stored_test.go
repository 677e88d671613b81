//go:build linux

package promises

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

// A data directory that the released commit wrote opens whole: identities, topics with their settings, each
// record in its batch, offsets of groups and the state of producers. What is written on top of it is stored too.
func TestStored_opensWhole(t *testing.T) {
	if *update {
		then.write(t, "^TestStored_opensWhole$", "stored")
	}
	for _, c := range []struct {
		name   string
		nodes  int
		killed bool
	}{{"stopped", 1, false}, {"killed", 1, true}, {"cluster", 3, true}} {
		t.Run(c.name, func(t *testing.T) {
			nodes := newCluster(t, programs(t), c.nodes)
			files := filepath.Join("testdata", then.commit, "stored", c.name)
			if writing {
				writeStored(t, nodes, files, c.killed)
				return
			}
			for _, n := range nodes {
				unpack(t, files+"-"+n.name+".tar.gz", filepath.Dir(n.data))
			}
			want := readLines(t, files+".txt")
			start(nodes...)
			holds(t, newSession(t, nodes...), want)
			s := newSession(t, nodes...)
			continueProducer(s, want)
			s.produce("plain", record.Zstd, client.Record{Value: []byte("written by the next release")})
			want = s.describe()
			for _, n := range nodes {
				n.stop()
			}
			start(nodes...)
			holds(t, newSession(t, nodes...), want)
		})
	}
}

// holds checks that the nodes have all that want lists.
func holds(t *testing.T, s *session, want []string) {
	t.Helper()
	have := s.describe()
	for _, line := range want {
		if !strings.HasPrefix(line, "producer ") && !slices.Contains(have, line) {
			t.Errorf("stored, and now gone or changed: %s", line)
		}
	}
}

// writeStored fills nodes, ends them in the middle and at the end, and packs what they leave.
func writeStored(t *testing.T, nodes []*node, files string, killed bool) {
	start(nodes...)
	s := newSession(t, nodes...)
	s.fill()
	for _, n := range nodes {
		n.stop() // the next start turns the log into tables
	}
	start(nodes...)
	s = newSession(t, nodes...)
	lines := append(s.describe(), beginProducer(s))
	if killed {
		lines = append(lines, killUnderLoad(s, nodes[0])...)
	}
	for _, n := range nodes {
		if n != nodes[0] || !killed {
			n.stop()
		}
	}
	pack(t, nodes, files, lines)
}

// pack writes an archive of each data directory, and the lines that describe them. The archives also get the named
// directories beside the data.
func pack(t *testing.T, nodes []*node, files string, lines []string, beside ...string) {
	if err := errors.Join(os.MkdirAll(filepath.Dir(files), 0o755), os.WriteFile(files+".txt", []byte(strings.Join(lines, "\n")+"\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		// The reserve holds nothing but room, and addresses are those of the next start.
		cmd := exec.Command("tar", "--sort=name", "--owner=0", "--group=0", "--exclude=reserve", "--exclude=addresses.json", "--exclude=*.sock",
			"-C", filepath.Dir(n.data), "-czf", files+"-"+n.name+".tar.gz", n.name)
		cmd.Args = append(cmd.Args, beside...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
}

func unpack(t *testing.T, file, into string) {
	t.Helper()
	if out, err := exec.Command("tar", "-C", into, "-xzf", file).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// killUnderLoad kills a node while it takes records, and lists those that it had acknowledged.
func killUnderLoad(s *session, n *node) (lines []string) {
	p := s.cl.NewProducer(client.ProducerConfig{})
	acked := make(chan string, 1000)
	for i := range 500 {
		r := client.Record{Topic: "plain", Value: fmt.Appendf(nil, "%d", i), Timestamp: writtenAt}
		s.must(p.ProduceTo(s.ctx(), 0, r, func(a client.Ack) {
			if a.Err == nil {
				acked <- recordLine("plain", 0, record.Record{Offset: a.Offset, Timestamp: writtenAt, Value: r.Value})
			}
		}))
		if i%5 == 4 { // batches of a few records
			lines = append(lines, <-acked)
		}
		if i == 100 {
			n.kill()
			break
		}
	}
	_ = p.Close() // always nil; what was not answered may be stored or not
	close(acked)
	for line := range acked {
		lines = append(lines, line)
	}
	return lines
}

// The line that says where a producer stands: it has sent three batches of two records.
const producerLine = "producer %d epoch %d has sent 3 batches to compacted/0, the last at %d"

// producerBatch is a batch of the producer whose line is written; number counts from 0.
func producerBatch(id int64, epoch int16, number int32) *wire.ProduceRequest {
	b := record.NewBuilder(record.None, 1000)
	b.SetProducer(id, epoch, 2*number)
	for i := range 2 {
		b.Append(writtenAt, fmt.Appendf(nil, "%d of %d", i, number), []byte("once"), nil)
	}
	return &wire.ProduceRequest{Topic: "compacted", Acks: wire.AcksAll, Epoch: record.NoEpoch, TimeoutMs: 30_000, Batch: b.Build()}
}

func beginProducer(s *session) string {
	id, err := askLeader[wire.ProducerIDResponse](s, "compacted", 0, wire.APIProducerID, &wire.ProducerIDRequest{})
	s.must(err)
	var last record.Offset
	for i := range int32(3) {
		got, err := askLeader[wire.ProduceResponse](s, "compacted", 0, wire.APIProduce, producerBatch(id.ID, id.Epoch, i))
		s.must(err)
		last = got.BaseOffset
	}
	return fmt.Sprintf(producerLine, id.ID, id.Epoch, last)
}

// continueProducer sends the last batch again, as after a lost answer: it is not stored twice. Then one that
// leaves a gap, which is refused, and the next one, which is taken.
func continueProducer(s *session, stored []string) {
	s.t.Helper()
	var id int64
	var epoch int16
	var last record.Offset
	if _, err := fmt.Sscanf(stored[slices.IndexFunc(stored, func(l string) bool { return strings.HasPrefix(l, "producer ") })], producerLine, &id, &epoch, &last); err != nil {
		s.t.Fatal(err)
	}
	send := func(number int32) (record.Offset, error) {
		got, err := askLeader[wire.ProduceResponse](s, "compacted", 0, wire.APIProduce, producerBatch(id, epoch, number))
		return got.BaseOffset, err
	}
	if at, err := send(2); err != nil || at != last {
		s.t.Errorf("a batch that is stored at %d was sent again: offset %d, %v", last, at, err)
	}
	if _, err := send(4); !errors.Is(err, record.ErrOutOfOrder) {
		s.t.Errorf("a batch after a gap: %v", err)
	}
	if at, err := send(3); err != nil || at != last+2 {
		s.t.Errorf("the next batch: offset %d, %v; want %d", at, err, last+2)
	}
}
