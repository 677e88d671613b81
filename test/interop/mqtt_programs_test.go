//go:build linux

package interop

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestMQTTPrograms has programs that people connect to a broker use a cluster.
func TestMQTTPrograms(t *testing.T) { play(t, mqttPrograms, withMQTT(t)) }

// play has programs use one cluster, one after the other.
func play(t *testing.T, players []*player, change func(int, *node)) {
	var c *cluster
	for _, p := range players {
		if !chosen(p.name) {
			continue
		}
		if c == nil {
			c = startNodes(t, 3, change)
		}
		t.Run(p.name, func(t *testing.T) {
			row := newRow(t, &p.testedClient)
			p.install(t, &p.testedClient)
			c.t = t
			row.run(p.what, func(t *testing.T) string { return p.play(t, &p.testedClient, c) })
		})
	}
	if c == nil {
		t.Skip("not chosen")
	}
}

type player struct {
	testedClient
	what string
	play func(*testing.T, *testedClient, *cluster) string
}

var mqttPrograms = []*player{
	{testedClient{name: "mosquitto", install: withMosquitto}, "tools and bridge", playMosquitto},
	{testedClient{name: "telegraf", install: withTelegraf}, "in and out", func(t *testing.T, j *testedClient, c *cluster) string {
		j.argv = append(j.argv, "--config", "telegraf/telegraf.conf")
		return c.passes(t, j, "telegraf", "21.5", "mqtt_consumer,topic=telegraf/in value=21.5 ")
	}},
}

// passes writes records with a Kafka client until a program, which gets them by MQTT, has published what is wanted. That is
// a record again. It has to go on when its node is killed.
func (c *cluster) passes(t *testing.T, j *testedClient, name, value, want string) string {
	host, port, err := net.SplitHostPort(c.nodes[0].mqtt)
	if err != nil {
		t.Fatal(err)
	}
	serve(t, j.dir, []string{"MQTT_HOST=" + host, "MQTT_PORT=" + port}, j.argv...)
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[1].addr.Kafka), kgo.ConsumeTopics("mqtt"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	through := func() {
		t.Helper()
		eventually(t, "a message passes through "+name, func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "mqtt", Key: []byte(name + "/in"), Value: []byte(value)}).FirstErr(); err != nil {
				return err
			}
			for ctx.Err() == nil {
				for _, r := range cl.PollFetches(ctx).Records() {
					if string(r.Key) == name+"/out" && strings.HasPrefix(string(r.Value), want) {
						return nil
					}
				}
			}
			return errors.New("nothing comes out")
		})
	}
	through()
	c.nodes[0].kill()
	c.nodes[0].launch(t)
	c.nodes[0].awaitReady(t)
	through()
	return "records of Kafka come back as records, also after its node was killed"
}

// serve runs a program until the end of the test or until it is killed, and shows what it says if the test fails.
func serve(t *testing.T, dir string, env []string, argv ...string) (kill func()) {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	var out bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, append(os.Environ(), env...), &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // fails only if it has ended
		_ = cmd.Wait()
	})
	t.Cleanup(func() {
		kill()
		if t.Failed() {
			t.Logf("%s says:\n%s", argv[0], tail(out.String()))
		}
	})
	return kill
}

func withMosquitto(t *testing.T, j *testedClient) {
	if _, err := exec.LookPath("/usr/sbin/mosquitto"); err != nil {
		apt(t, "mosquitto", "mosquitto-clients")
	}
	out, _ := exec.Command("/usr/sbin/mosquitto", "-h").CombinedOutput() // it ends with 3
	_, version, _ := strings.Cut(string(out), "version ")
	j.version = strings.Fields(version + " ?")[0]
}

// tool runs one of mosquitto's tools and returns what it prints.
func tool(t *testing.T, name, addr string, args ...string) string {
	t.Helper()
	host, port, _ := net.SplitHostPort(addr)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, name, append([]string{"-h", host, "-p", port}, args...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, stderr.String())
	}
	return string(out)
}

// playMosquitto: messages pass from mosquitto's tools to each other, and over a bridge that has mosquitto's own settings, in
// both directions and once. Mosquitto keeps for the bridge what comes while the node is dead.
func playMosquitto(t *testing.T, _ *testedClient, c *cluster) string {
	here := c.nodes[0].mqtt
	for _, version := range []string{"31", "311", "5"} {
		tool(t, "mosquitto_pub", here, "-V", version, "-t", "tools/"+version, "-m", "21.5", "-q", "1", "-r")
		if got := tool(t, "mosquitto_sub", c.nodes[1].mqtt, "-V", version, "-t", "tools/"+version, "-q", "2", "-C", "1", "-v"); got != "tools/"+version+" 21.5\n" {
			t.Errorf("version %s: %q", version, got)
		}
	}
	broker := freePort(t, "127.0.0.1")
	_, port, _ := net.SplitHostPort(broker)
	settings := filepath.Join(t.TempDir(), "mosquitto.conf")
	text := fmt.Sprintf("listener %s 127.0.0.1\nallow_anonymous true\nconnection edged\naddress %s\ntopic plant/# both 1\ncleansession false\nrestart_timeout 1\n", port, here)
	if err := os.WriteFile(settings, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	serve(t, "", nil, "/usr/sbin/mosquitto", "-c", settings)
	eventually(t, "mosquitto listens", func() error {
		nc, err := net.Dial("tcp", broker)
		if err == nil {
			_ = nc.Close()
		}
		return err
	})
	// Its sessions keep what comes for the tools. The bridge says by a retained message that it is there.
	get := func(name, addr string, more ...string) string {
		t.Helper()
		return tool(t, "mosquitto_sub", addr, append([]string{"-c", "-i", name, "-q", "1", "-t", "plant/#", "-v"}, more...)...)
	}
	get("inside", broker, "-E")
	get("outside", c.nodes[1].mqtt, "-E")
	tool(t, "mosquitto_sub", c.nodes[1].mqtt, "-t", "$SYS/broker/connection/+/state", "-C", "1")
	for i, step := range []struct{ from, name, first, second string }{{broker, "a", "outside", "inside"}, {here, "b", "inside", "outside"}, {broker, "c", "outside", "inside"}} {
		if i == 2 {
			c.nodes[0].kill()
		}
		tool(t, "mosquitto_pub", step.from, "-t", "plant/"+step.name, "-m", "21.5", "-q", "1")
		if i == 2 {
			c.nodes[0].launch(t)
			c.nodes[0].awaitReady(t)
		}
		for _, name := range []string{step.first, step.second} {
			addr := map[string]string{"inside": broker, "outside": c.nodes[1].mqtt}[name]
			if got, want := get(name, addr, "-C", "1"), "plant/"+step.name+" 21.5\n"; got != want {
				t.Errorf("%s gets %q, want %q", name, got, want)
			}
		}
	}
	return "3.1, 3.1.1 and 5.0; a bridge in both directions, also after its node was killed"
}
