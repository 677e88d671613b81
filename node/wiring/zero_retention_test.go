package wiring

import (
	"testing"

	"edged/node/metadata"
	"edged/transport/wire"
)

func TestCreateTopic_zeroRetentionWorksAsTheFirstRequestOfACluster(t *testing.T) {
	t.Parallel()
	n := startNodeWith(t, t.TempDir(), func(*Config, *Options) {}, 1)
	if err := n.view.Await(within(t), func(p *metadata.Picture) bool { return len(p.NodesSorted()) > 0 }); err != nil {
		t.Fatal(err)
	}
	admin, done := adminOf(t, n)
	defer done()
	req := wire.CreateTopicRequest{Name: "t", Partitions: 1, Configs: map[string]string{metadata.RetentionMs: "0"}}
	if _, err := admin.CreateTopic(within(t), req); err != nil {
		t.Fatal(err)
	}
}
