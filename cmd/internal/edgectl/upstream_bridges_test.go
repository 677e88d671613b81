package edgectl

import (
	"context"
	"strings"
	"testing"
	"time"

	"edged/node/config"
	"edged/node/wiring"
)

// startBridgeNode starts a node of one with these bridges.
func startBridgeNode(t *testing.T, bridges ...string) wiring.Addrs {
	t.Helper()
	const free = "127.0.0.1:0"
	cfg := config.Default()
	cfg.DataDir, cfg.NodeName, cfg.Advertise, cfg.Bridges = t.TempDir(), "pi1", "127.0.0.1", bridges
	cfg.NativeAddr, cfg.GossipAddr, cfg.KafkaAddr, cfg.HTTPAddr, cfg.MQTTAddr = free, free, free, free, free
	n, err := wiring.New(cfg, wiring.Options{Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	if err := awaitReadyz(n.Addrs().HTTP); err != nil {
		t.Fatal(err)
	}
	return n.Addrs()
}

func TestUpstream_showsTestsPausesAndResetsABridge(t *testing.T) {
	const twoWay = "cloud out=plant/# in=plant/mode protocol=3.1.1 try-private=false"
	near := startBridgeNode(t, twoWay+" address="+startBridgeNode(t).MQTT)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for _, step := range []struct {
		line, want string
		code       int
	}{
		{"upstream", "bridge cloud is connected from pi1; backlog 0 records", 0},
		{"upstream --json", `"holder_name"`, 0},
		{"upstream test", "bridge cloud at 127.0.0.1", 0},
		{"upstream test", "only at the next connection", 0},
		{"upstream pause", "0 topics and 1 bridge paused", 0},
		{"upstream", "bridge cloud is paused", 0},
		{"upstream resume --bridge cloud", "bridge cloud forwarded again", 0},
		{"upstream resume", "0 topics forwarded again", 0},
		{"upstream reset --bridge cloud --to start", "mqtt/0", 0},
		{"upstream", "is connected", 0},
		{"upstream reset --bridge cloud --to start other", "that bridge cloud reads: mqtt", 2},
		{"upstream skip --yes plant/door", "is not parked", 2},
		{"upstream reset --to start", "TOPIC is missing", 2},
	} {
		for deadline := time.Now().Add(time.Minute); ; <-tick.C {
			out, errOut, code := edgectl(t, "", "--node "+near.Native+" "+step.line)
			if strings.Contains(out+errOut, step.want) && code == step.code {
				break
			} else if step.line != "upstream" || time.Now().After(deadline) {
				t.Fatalf("%s: exit code %d, want %d and %q:\n%s%s", step.line, code, step.code, step.want, out, errOut)
			}
		}
	}
}

func TestUpstream_saysWhyABridgeWithoutAFaultIsNotConnected(t *testing.T) {
	var b upstreamBridge
	b.Holder = 1
	if !strings.Contains(b.String(), "hours or every") {
		t.Error(b)
	}
	if b.Problem = "no route"; strings.Contains(b.String(), "no fault") {
		t.Error(b)
	}
}
