package putback

import (
	"slices"
	"testing"

	"edged/metadata"
	"edged/record"
)

func value(text string, timestamp int64) record.Record {
	return record.Record{Key: []byte("k"), Value: []byte(text), Timestamp: timestamp}
}

func TestWindow_verdicts(t *testing.T) {
	type records = []record.Record
	a, b, older := value("a", 5), value("b", 5), value("older", 4)
	marked := a
	marked.Headers = []record.Header{{Key: "mqtt.old"}}
	null, empty := record.Record{}, record.Record{Value: []byte{}}
	for name, c := range map[string]struct {
		compacted     bool
		source, topic records
		want          []verdict
	}{
		"equal records count":         {false, records{a, a, a}, records{a}, []verdict{held, lacking, lacking}},
		"a mark is no content":        {false, records{a}, records{marked}, []verdict{held}},
		"time is content":             {false, records{a, older}, records{value("a", 4)}, []verdict{lacking, lacking}},
		"null is not empty":           {false, records{null}, records{empty}, []verdict{lacking}},
		"a second run goes on":        {true, records{a, b}, records{a}, []verdict{held, lacking}},
		"compaction is not undone":    {true, records{a, b}, records{b}, []verdict{held, held}},
		"an equal time stays":         {true, records{a}, records{b}, []verdict{superseded}},
		"a later time proves nothing": {true, records{a}, records{older}, []verdict{superseded}},
		"a successor is written":      {true, records{a, b}, records{older, a}, []verdict{held, lacking}},
		"only the last may win": {true, records{value("x", 9), older}, records{a},
			[]verdict{superseded, superseded}},
		"a change since then stays": {true, records{a, b}, records{a, older}, []verdict{held, superseded}},
	} {
		w := newWindow(c.compacted)
		for _, r := range c.source {
			w.add(entry{Record: r, trueTime: r.Timestamp})
		}
		for _, r := range c.topic {
			w.offer(&r)
		}
		w.settle()
		var got []verdict
		for _, e := range w.entries {
			got = append(got, e.verdict)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the verdicts are %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyCommitted_hidesAbortedAndOpenTransactions(t *testing.T) {
	var stored []record.Batch
	add := func(b record.Batch) {
		b.SetBase(record.Offset(len(stored)), 1)
		stored = append(stored, b)
	}
	for producer, commit := range []bool{true, false, true} {
		builder := record.NewBuilder(record.None, 1024)
		builder.SetProducer(int64(producer), 0, 0)
		builder.Append(1, nil, nil, nil)
		batch := builder.Build()
		batch.SetTransactional(true)
		add(batch)
		add(record.Marker{Producer: int64(producer), Commit: commit, First: batch.BaseOffset()}.Batch(1))
	}
	read := func(use func(record.Batch) error) error {
		for _, b := range stored {
			if err := use(b); err != nil {
				return err
			}
		}
		return nil
	}
	var shown []record.Offset
	const beforeLastMarker = 5
	err := onlyCommitted(read, beforeLastMarker)(func(b record.Batch) error {
		shown = append(shown, b.BaseOffset())
		return nil
	})
	if err != nil || !slices.Equal(shown, []record.Offset{0}) {
		t.Errorf("the batches at %v are shown: %v", shown, err)
	}
}

func TestSettingsForOldRecords_keepTimesAndPauseTheUpstream(t *testing.T) {
	former := map[string]string{metadata.TimestampType: "LogAppendTime", metadata.UpstreamKey: "cloud"}
	settings, notes := settingsForOldRecords("t", former)
	c, err := metadata.ParseConfigs(settings)
	if err != nil || c.LogAppendTime || !c.UpstreamPaused || c.Upstream != "cloud" || len(notes) != 2 {
		t.Errorf("the settings are %v, with the notes %q: %v", settings, notes, err)
	}
}

func TestCrowding_warnsOnlyAboveTheLimit(t *testing.T) {
	c := metadata.Configs{RetentionBytes: 100}
	if crowding("t", c, 120, []int64{40, 0}) != nil || crowding("t", c, 120, []int64{41, 0}) == nil {
		t.Error("two partitions of 60 bytes have room for exactly 40 more")
	}
}
