package wiring

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"edged/internal/network/bind"
	"edged/node/config"
	"edged/record"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func itoa(n int32) string { return strconv.Itoa(int(n)) }

// Two listeners of one node, each of which tells its own address.
func TestKafka_listenersTellTheirOwnAddress(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cfg := config.Default()
	cfg.MQTTAddr = config.Off
	cfg.DataDir, cfg.Advertise, cfg.KafkaAdvertise = dir, "127.0.0.1", "pi1.lan"
	cfg.NativeAddr, cfg.GossipAddr, cfg.KafkaAddr, cfg.HTTPAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.KafkaListeners = []string{"vpn=127.0.0.1:0/pi1.vpn:19093"}
	n, err := New(cfg, Options{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	await(t, "a cluster", n.serves)
	for i, want := range []string{"pi1.lan:" + itoa(int32(bind.PortOf(n.ports.kafka[0].ln.Addr()))), "pi1.vpn:19093"} {
		addr := n.ports.kafka[i].ln.Addr().String()
		got := rawAt[*kmsg.MetadataResponse](t, addr, kmsg.NewPtrMetadataRequest()).Brokers
		if len(got) != 1 || got[0].Host+":"+itoa(got[0].Port) != want {
			t.Errorf("listener %d: %+v, want %s", i, got, want)
		}
	}
	if known := n.view.Picture().Node(record.NodeID(n.Identity().Node)).KafkaAddr; !strings.Contains(known, "pi1.lan:") || !strings.Contains(known, ",vpn=pi1.vpn:19093") {
		t.Errorf("the registry has %q", known)
	}
}
