package mqtt

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"edged/node/mqtt/mqttsession"
	"edged/transport/mqtt/envelope"
)

func TestSiteSearches_keepTheLastFingerprintsWithinTheNodesBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		found := make([]fingerprint, manyFingerprints)
		for i := range found {
			found[i] = fingerprint(i)
		}
		var searches siteSearches
		ctx, cancel := context.WithCancel(t.Context())
		total, served := 0, 0
		for range 3000 {
			kept := searches.keep(ctx, found)
			total += len(kept)
			if len(kept) >= fewFingerprints && slices.Contains(kept, manyFingerprints-1) {
				served++
			}
		}
		if total > maxFingerprints || served < 2000 {
			t.Errorf("%d searches keep %d fingerprints", served, total)
		}
		cancel()
		synctest.Wait()
		if searches.kept != 0 {
			t.Errorf("%d fingerprints outlast their connections", searches.kept)
		}
	})
}

func TestRepeats_storeAMessageWhenABoundIsReached(t *testing.T) {
	r := &repeats{renewed: map[uint64]bool{}}
	for i := range 2 * maxRenewed {
		p := &mqttsession.Publish{SiteID: "id", Tries: envelope.At(int64(i+1) * 2 * sameTryMs)}
		p.TopicName = strconv.Itoa(i)
		for missing := r.judge(p); missing != nil; missing = r.judge(p) {
			r.stretches = append(r.stretches, *missing)
		}
		if p.Found {
			t.Fatalf("message %d is left out", i)
		}
	}
	if len(r.stretches) != maxStretches || len(r.renewed) != maxRenewed {
		t.Errorf("the connection has %d stretches and %d topics", len(r.stretches), len(r.renewed))
	}
}

func TestRepeats_leaveOutOnlyAMessageWithTheSameIDKeyAndPayload(t *testing.T) {
	stored := fingerprintOf("id", []byte("till"), []byte("sale 1"))
	for _, c := range []struct {
		id, key, payload string
		isLeftOut        bool
	}{
		{"id", "till", "sale 1", true}, {"id", "till", "sale 2", false}, {"id", "door", "sale 1", false},
		{"other", "till", "sale 1", false}, {"id", "tills", "ale 1", false},
	} {
		r := &repeats{renewed: map[uint64]bool{}, stretches: []stretch{{found: []fingerprint{stored}}}}
		p := &mqttsession.Publish{SiteID: c.id}
		p.Key, p.Payload = []byte(c.key), []byte(c.payload)
		r.judge(p)
		if p.Found != c.isLeftOut {
			t.Errorf("%+v is left out: %v", c, p.Found)
		}
	}
}
