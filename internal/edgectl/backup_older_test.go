package edgectl

import (
	"testing"
	"time"

	"edged/client"
	"edged/metadata"
	"edged/record"
	"edged/transport/wire"
)

func TestBackup_anOlderEdgectlGetsOnlyFeaturesThatItKnows(t *testing.T) {
	n := &realNode{dir: t.TempDir()}
	if _, err := n.start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.stop(); err != nil {
			t.Error(err)
		}
	})
	cl, err := client.New(client.Config{Nodes: []string{n.addrs.Native}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	picture := func(holdMs int32, known record.FeatureSet) *metadata.Picture {
		req := wire.SnapshotRequest{Log: wire.MetadataLog, HoldMs: holdMs, Sum: int64(known)}
		resp, err := cl.Admin().SnapshotPart(t.Context(), req)
		cluster := metadata.New()
		if err == nil {
			err = cluster.Restore(resp.Part)
		}
		if err != nil {
			t.Fatal(err)
		}
		return cluster.Picture()
	}
	newest := record.Features[len(record.Features)-1]
	isWhole := func() bool { return picture(wire.WholeSnapshot, record.SetOf(record.Features)).Enabled(newest) }
	for began := time.Now(); !isWhole(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("the whole snapshot lacks the newer features")
		}
	}
	released := record.SetOf(record.Features[:record.TransactionsV2.Bit]) // by 98a7dfe8
	if err := released.Check(picture(0, 0).Features()); err != nil {
		t.Error(err)
	}
	released = record.SetOf(record.Features[:record.Requirements.Bit]) // by 2ff7358f
	fourth := picture(wire.WholeSnapshot, 0)
	if err := released.Check(fourth.Features()); err != nil || !fourth.Enabled(record.MQTTQueues) {
		t.Errorf("release 0.4 gets %v: %v", fourth.Features(), err)
	}
}
