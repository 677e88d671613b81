package edgectl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/node/config"
	"edged/node/wiring"

	"github.com/rogpeppe/go-internal/testscript"
)

// realNode is a node of one in this process, on free ports of loopback.
type realNode struct {
	trustsClock bool
	autoCreate  int
	maxRetained int
	options     wiring.Options

	dir      string
	expect   int    // nodes that form its cluster; 0: it alone
	mqtt     string // its address for MQTT clients; empty: none
	mqttMap  []string
	upstream string
	bridges  []string
	addrs    wiring.Addrs
	cancel   context.CancelFunc
	ended    chan error
}

func (r *realNode) start() (addr string, err error) {
	cfg := config.Default()
	cfg.MQTTAddr, cfg.MQTTMap = cmp.Or(r.mqtt, config.Off), r.mqttMap
	cfg.Upstream = r.upstream
	cfg.KafkaAutoCreate = r.autoCreate
	cfg.MQTTMaxRetained = cmp.Or(r.maxRetained, cfg.MQTTMaxRetained)
	cfg.Bridges = r.bridges
	if r.trustsClock {
		cfg.ClockTrust = "always"
	}
	cfg.DataDir, cfg.NodeName, cfg.BootstrapExpect = r.dir, "pi1", r.expect
	cfg.NativeAddr, cfg.GossipAddr, cfg.KafkaAddr, cfg.HTTPAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	r.options.Version = "test"
	n, err := wiring.New(cfg, r.options)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel, r.ended = cancel, make(chan error, 1)
	go func() { r.ended <- n.Run(ctx) }()
	r.addrs = n.Addrs()
	if r.expect == 0 {
		err = awaitReadyz(r.addrs.HTTP)
	}
	return r.addrs.Native, err
}

// awaitReadyz waits until the node at an HTTP address is ready for clients.
func awaitReadyz(addr string) error {
	web := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		resp, err := web.Get("http://" + addr + "/readyz")
		if err != nil {
			return err
		}
		why, err := io.ReadAll(resp.Body)
		if err = errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode == http.StatusOK {
			return err
		}
		if time.Since(began) > web.Timeout {
			return fmt.Errorf("the node is not ready: %s", why)
		}
	}
}

func (r *realNode) stop() error {
	if r.cancel == nil {
		return nil
	}
	r.cancel()
	r.cancel = nil
	return <-r.ended
}

// TestNode runs scripts against a real node. `node stop` and `node start` stop it and start it again. `node wait` replaces it
// by a new one that waits for two others. The data is in data.
func TestNode(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir: "testdata/node",
		Setup: func(e *testscript.Env) error {
			r := &realNode{dir: filepath.Join(e.WorkDir, "data")}
			e.Values["node"] = r
			e.Defer(func() {
				if err := r.stop(); err != nil {
					t.Error(err)
				}
			})
			e.Setenv("GORACE", "atexit_sleep_ms=0")
			addr, err := r.start()
			e.Setenv("EDGECTL_NODES", addr)
			return err
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"exits": exits, "node": control, "readme": readme},
	})
}

func control(ts *testscript.TestScript, _ bool, args []string) {
	r := ts.Value("node").(*realNode)
	switch command := strings.Join(args, " "); command {
	case "stop":
		ts.Check(r.stop())
	case "mqtt-map":
		ts.Check(r.stop())
		r.mqttMap = []string{"zigbee/#=zigbee"}
		fallthrough
	case "start", "wait":
		if command == "wait" {
			ts.Check(r.stop())
			ts.Check(os.RemoveAll(r.dir))
			r.expect = 3
		}
		addr, err := r.start()
		ts.Check(err)
		ts.Setenv("EDGECTL_NODES", addr)
	default:
		ts.Fatalf("usage: node stop|start|wait|mqtt-map")
	}
}

// readme HEADING runs the commands that stand in the README under the heading, if their programs are installed.
func readme(ts *testscript.TestScript, _ bool, args []string) {
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "README.md"))
	ts.Check(err)
	_, section, found := strings.Cut(string(text), "\n## "+strings.Join(args, " ")+"\n")
	if !found {
		ts.Fatalf("the README has no heading %q", args)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	addrs := ts.Value("node").(*realNode).addrs
	here := strings.NewReplacer("bin/edgectl", "edgectl", "localhost:9092", addrs.Kafka, "localhost:7480", addrs.HTTP, "curl ", "curl --fail ")
	ran := 0
	for _, block := range codeBlock.FindAllStringSubmatch(section, -1) {
		for line := range strings.Lines(block[2]) {
			missing := func(program string) bool {
				_, err := exec.LookPath(program)
				return err != nil && strings.Contains(line, program+" ")
			}
			if missing("kcat") || missing("curl") {
				continue
			}
			ts.Check(ts.Exec("sh", "-ec", here.Replace(line)))
			ran++
		}
	}
	if ran < 3 {
		ts.Fatalf("%d commands under %q", ran, args)
	}
}
