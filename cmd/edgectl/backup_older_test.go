package main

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
	picture := func(holdMs int32) *metadata.Picture {
		resp, err := cl.Admin().SnapshotPart(t.Context(), wire.SnapshotRequest{Log: wire.MetadataLog, HoldMs: holdMs})
		cluster := metadata.New()
		if err == nil {
			err = cluster.Restore(resp.Part)
		}
		if err != nil {
			t.Fatal(err)
		}
		return cluster.Picture()
	}
	hasQueues := func() bool { return picture(wire.WholeSnapshot).Enabled(record.MQTTQueues) }
	for began := time.Now(); !hasQueues(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("the whole snapshot lacks the newer features")
		}
	}
	released := record.SetOf(record.Features[:record.TransactionsV2.Bit]) // by 98a7dfe8
	if err := released.Check(picture(0).Features()); err != nil {
		t.Error(err)
	}
}
