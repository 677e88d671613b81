package record

import (
	"bytes"
	"testing"
)

func TestMarker_hasKafkasFormAndDecodes(t *testing.T) {
	for kind, commit := range []bool{false, true} {
		m := Marker{Producer: 1 << 40, Epoch: 3, Commit: commit, CoordinatorEpoch: 0x0102, Serial: 1 << 33, First: NoRecords}
		b := m.Batch(1000)
		if err := b.Verify(); err != nil || !b.IsMarker() || b.InTransaction() || b.BaseSequence() != NoSequence || b.Span() != 1 {
			t.Fatalf("%x: %v", []byte(b), err)
		}
		for r, err := range b.Records() {
			if err != nil || !bytes.Equal(r.Key, []byte{0, 0, 0, byte(kind)}) || !bytes.Equal(r.Value, []byte{0, 0, 0, 0, 1, 2}) {
				t.Errorf("key %x, value %x: %v", r.Key, r.Value, err)
			}
		}
		if got, err := b.Marker(); err != nil || got != m {
			t.Errorf("%+v: %v", got, err)
		}
		if b.VerifyProduced() == nil {
			t.Error("a client may send a marker")
		}
	}
}

func FuzzMarker(f *testing.F) {
	f.Add([]byte(Marker{Producer: 1, Commit: true, First: 7}.Batch(1000)))
	f.Add([]byte(Filler(0, 1)))
	f.Fuzz(func(t *testing.T, data []byte) {
		b, _, err := ParseBatch(data)
		if err != nil {
			return
		}
		if m, err := b.Marker(); err == nil {
			if again, err := m.Batch(0).Marker(); err != nil || again != m {
				t.Fatalf("%+v became %+v: %v", m, again, err)
			}
		}
	})
}
