package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"edged/internal/coordinator/consumergroup"
	"edged/node/metadata"
	"edged/record"
	"edged/transport/wire"
)

var errLink = errors.New("the link is down")

// fake is a cluster in memory, with a directory for its backup. Each topic has one partition.
type fake struct {
	t        testing.TB
	dir      string
	now      time.Time
	keep     time.Duration
	meta     *metadata.Cluster
	logs     map[string]*fakeLog
	before   func(topic string, from record.Offset) error // called before each fetch
	perFetch int                                          // batches in an answer
	options  Options                                      // options are those of each run, apart from Keep and Now.

	// A run asks for the ends of all logs at once, and before may change each log.
	fetching sync.Mutex
}

type fakeLog struct {
	id         string
	start, end record.Offset
	compacted  record.Offset
	epoch      record.Epoch
	batches    []record.Batch
}

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFake(t testing.TB) *fake {
	f := &fake{t: t, dir: t.TempDir(), now: time.Date(2027, 1, 31, 2, 0, 0, 0, time.UTC),
		meta: metadata.New(record.KnownFeatures), perFetch: 3}
	f.keep = KeepAsBefore
	f.logs = map[string]*fakeLog{}
	f.apply(&metadata.InitCluster{Cluster: record.NewClusterID(), Name: "plant"})
	f.apply(&metadata.RegisterNode{NodeInfo: metadata.NodeInfo{
		ID: 1, Instance: record.NewInstanceID(), Name: "pi1", Host: "pi1", NativeAddr: "pi1:7400", Version: "test", BootCounter: 1, Boot: 1,
	}})
	return f
}

func (f *fake) apply(c metadata.Command) {
	f.t.Helper()
	data, err := f.meta.Picture().Encode(c)
	ok(f.t, err)
	err, _ = f.meta.Apply(1, data).(error)
	ok(f.t, err)
}

func (f *fake) create(name string, configs map[string]string) *fakeLog {
	id := record.NewTopicID()
	f.apply(&metadata.CreateTopic{Name: name, ID: id, Partitions: 1, Configs: configs, Assignments: [][]record.NodeID{{1}}})
	f.logs[name] = &fakeLog{id: id.String(), epoch: 1}
	return f.logs[name]
}

func (f *fake) delete(name string) {
	f.apply(&metadata.DeleteTopic{Name: name, ID: f.meta.Picture().Topic(name).ID})
	delete(f.logs, name)
}

// put appends a batch of one record; an empty value is a tombstone.
func (l *fakeLog) put(key, value string) {
	b := record.NewBuilder(record.None, record.MaxBatchBytes)
	var stored []byte
	if value != "" {
		stored = []byte(value)
	}
	b.Append(1, []byte(key), stored, nil)
	batch := slices.Clone(b.Build())
	batch.SetBase(l.end, l.epoch)
	l.batches, l.end = append(l.batches, batch), l.end+1
}

func (l *fakeLog) fill(n int) {
	for range n {
		l.put("k", fmt.Sprint("value ", l.end, strings.Repeat(".", 100)))
	}
}

func (l *fakeLog) trim(start record.Offset) {
	l.start = start
	l.batches = slices.DeleteFunc(l.batches, func(b record.Batch) bool { return b.NextOffset() <= start })
}

// recover loses the records from an offset on.
func (l *fakeLog) recover(end record.Offset) {
	l.end, l.epoch = end, l.epoch+1000
	l.compacted = min(l.compacted, end)
	l.batches = slices.DeleteFunc(l.batches, func(b record.Batch) bool { return b.BaseOffset() >= end })
}

func first(b record.Batch) (key, value string) {
	for r, err := range b.Records() {
		if err != nil {
			return "", err.Error()
		}
		return string(r.Key), string(r.Value)
	}
	return "", ""
}

// compact keeps the last record of each key, and tombstones only if asked to.
func (l *fakeLog) compact(tombstones bool) {
	l.compacted = l.end
	last := map[string]record.Offset{}
	for _, b := range l.batches {
		key, _ := first(b)
		last[key] = b.BaseOffset()
	}
	l.batches = slices.DeleteFunc(l.batches, func(b record.Batch) bool {
		key, value := first(b)
		return last[key] != b.BaseOffset() || (value == "" && !tombstones)
	})
}

func (f *fake) SnapshotPart(_ context.Context, req wire.SnapshotRequest) (wire.SnapshotResponse, error) {
	data := consumergroup.New().Snapshot()
	if req.Log == wire.MetadataLog {
		data = f.meta.Snapshot()
	}
	size := int64(len(data))
	part := data[req.From:min(req.From+100, size)]
	return wire.SnapshotResponse{Size: size, Sum: int64(record.CRC32C(0, data)), From: req.From, Part: part}, nil
}

func (f *fake) Fetch(
	_ context.Context, tp record.TopicPartition, id string, from record.Offset, _ int32,
) (r wire.FetchResponse, err error) {
	f.fetching.Lock()
	defer f.fetching.Unlock()
	if f.before != nil {
		if err := f.before(tp.Topic, from); err != nil {
			return r, err
		}
	}
	l := f.logs[tp.Topic]
	if l == nil || l.id != id {
		return r, record.ErrUnknownTopicID
	}
	r = wire.FetchResponse{LogStart: l.start, HighWatermark: l.end, Epoch: l.epoch, Compacted: l.compacted}
	if from < l.start || from > l.end {
		return r, record.ErrOffsetOutOfRange
	}
	next, n := l.end, 0
	for _, b := range l.batches {
		if b.NextOffset() <= from {
			continue
		}
		if n++; n > f.perFetch {
			next = b.BaseOffset()
			break
		}
		r.Batches = append(r.Batches, b...)
	}
	r.Batches, err = record.FillGaps(r.Batches, from, next, 1<<30)
	return r, err
}

// once runs an event before the first fetch of a topic at an offset or up to ten behind it.
func (f *fake) once(topic string, at record.Offset, event func() error) {
	f.before = func(name string, from record.Offset) error {
		if name != topic || from < at || from > at+10 {
			return nil
		}
		f.before = nil
		return event()
	}
}

// try runs a backup, an hour after the last one.
func (f *fake) try() (Result, error) {
	f.now = f.now.Add(time.Hour)
	f.options.Keep = f.keep
	f.options.Now = f.now
	return Run(f.t.Context(), f, f.dir, f.options)
}

// run is try for a run that must succeed, leave an intact backup, and give exactly these warnings.
func (f *fake) run(warnings ...string) Result {
	f.t.Helper()
	res, err := f.try()
	ok(f.t, err)
	if !slices.EqualFunc(res.Warnings, warnings, strings.Contains) {
		f.t.Fatalf("warnings %q, want %q", res.Warnings, warnings)
	}
	f.open(f.dir)
	return res
}

func (f *fake) open(path string) *Backup {
	f.t.Helper()
	b, err := Open(path)
	ok(f.t, err)
	ok(f.t, b.Verify(nil))
	return b
}

// stored returns the batches of a topic in a backup, without fillers.
func (f *fake) stored(path, topic string) (all []record.Batch) {
	f.t.Helper()
	b := f.open(path)
	i := slices.IndexFunc(b.Topics, func(t Topic) bool { return t.Name == topic })
	if i < 0 {
		f.t.Fatalf("%s has no topic %s", path, topic)
	}
	ok(f.t, b.Batches(b.Topics[i].Partitions[0], func(batch record.Batch) error {
		if !batch.IsFiller() {
			all = append(all, slices.Clone(batch))
		}
		return nil
	}))
	return all
}

func sameBatches(a, b []record.Batch) bool {
	return slices.EqualFunc(a, b, func(a, b record.Batch) bool { return bytes.Equal(a, b) })
}

// same fails unless the backup has exactly the batches of a topic from its log start on.
func (f *fake) same(topic string) {
	f.t.Helper()
	trimmed := func(b record.Batch) bool { return b.NextOffset() <= f.logs[topic].start }
	if got := slices.DeleteFunc(f.stored(f.dir, topic), trimmed); !sameBatches(got, f.logs[topic].batches) {
		f.t.Fatalf("the backup of %s has %d batches, which are not the %d of the cluster", topic, len(got), len(f.logs[topic].batches))
	}
}

// table returns the last value of each key.
func table(batches []record.Batch) map[string]string {
	m := map[string]string{}
	for _, b := range batches {
		key, value := first(b)
		if m[key] = value; value == "" {
			delete(m, key)
		}
	}
	return m
}

// size returns the bytes of all files in the directory.
func (f *fake) size() (n int64) {
	entries, err := os.ReadDir(f.dir)
	ok(f.t, err)
	for _, e := range entries {
		info, err := os.Stat(filepath.Join(f.dir, e.Name()))
		ok(f.t, err)
		n += info.Size()
	}
	return n
}
