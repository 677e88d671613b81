//go:build linux

package interop

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// broker is what TestMQTTPeers measures: one process that keeps what it has acknowledged.
type broker struct {
	name, addr string
	pid        int
}

// TestMQTTPeers has edged, mosquitto and NATS serve the same MQTT clients, in turns, and prints a table. It runs with
// PEERS=1 on a machine that does nothing else.
func TestMQTTPeers(t *testing.T) {
	if os.Getenv("PEERS") == "" {
		t.Skip("PEERS is not set")
	}
	withMosquitto(t, &testedClient{})
	all := []broker{mqttEdged(t, ""), mqttMosquitto(t), mqttNATS(t)}
	fmt.Println("| one node, MQTT | edged | mosquitto | NATS | only acknowledging |\n|---|---|---|---|---|")
	for _, m := range []struct {
		what    string
		turns   int
		brokers []broker
		measure func(*testing.T, broker) float64
	}{
		{"100 devices, QoS 1, 100 bytes, each waits for its acknowledgement: messages/s", peerTurns, append(all, mqttCeiling(t)), acknowledged},
		{"one topic to 100 subscribers: messages/s to all of them together", peerTurns, all, fannedOut},
		{"memory of an idle connection, of 10,000: KiB", 1, all, idle},
	} {
		found := map[string][]float64{}
		for range m.turns {
			for _, b := range m.brokers {
				found[b.name] = append(found[b.name], m.measure(t, b))
			}
		}
		fmt.Printf("| %s |", m.what)
		for _, b := range m.brokers {
			slices.Sort(found[b.name])
			fmt.Printf(" %.4g |", found[b.name][m.turns/2])
		}
		fmt.Println()
	}
}

// mqttEdged starts a node of a program, or of this tree if that is empty.
func mqttEdged(t *testing.T, program string) broker {
	n := startNodes(t, 1, func(i int, n *node) {
		withMQTT(t)(i, n)
		n.program, n.args = program, []string{"--memory-limit", "256MiB"}
	}).nodes[0]
	return broker{"edged", n.mqtt, n.addr.PID}
}

func mqttMosquitto(t *testing.T) broker {
	addr, dir := freePort(t, "127.0.0.1"), t.TempDir()
	_, port, _ := net.SplitHostPort(addr)
	settings := filepath.Join(dir, "mosquitto.conf")
	text := fmt.Sprintf("listener %s 127.0.0.1\nallow_anonymous true\npersistence true\npersistence_location %s/\nuser root\n", port, dir)
	if err := os.WriteFile(settings, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return broker{"mosquitto", addr, listening(t, addr, "/usr/sbin/mosquitto", "-c", settings)}
}

func mqttNATS(t *testing.T) broker {
	program := natsServer(t)
	addr := freePort(t, "127.0.0.1")
	return broker{"NATS", addr, listening(t, addr, program, "-c", natsMQTTSettings(t, t.TempDir(), addr))}
}

// natsMQTTSettings returns the file with which NATS serves MQTT at addr, and syncs each message in dir. On a
// slow card messages wait for their turn, and by default NATS disconnects a device whose message has waited for 5 s.
func natsMQTTSettings(t *testing.T, dir, addr string) string {
	const format = "server_name: n\nlisten: %s\n" +
		"jetstream { store_dir: %q, sync_interval: always }\nmqtt { listen: %s, js_api_timeout: \"5m\" }\n"
	settings := filepath.Join(t.TempDir(), "nats.conf")
	if err := os.WriteFile(settings, fmt.Appendf(nil, format, freePort(t, "127.0.0.1"), dir, addr), 0o644); err != nil {
		t.Fatal(err)
	}
	return settings
}

// mqttCeiling starts a program that acknowledges messages and drops them.
func mqttCeiling(t *testing.T) broker {
	program, addr := filepath.Join(t.TempDir(), "acknowledge"), freePort(t, "127.0.0.1")
	if err := run("", "cc", "-O2", "-o", program, "testdata/acknowledge.c"); err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(addr)
	return broker{"ceiling", addr, listening(t, addr, program, port)}
}

// listening starts a program and waits until it takes connections. It returns its process.
func listening(t *testing.T, addr string, argv ...string) int {
	t.Helper()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	eventually(t, argv[0]+" listens", func() error {
		nc, err := net.Dial("tcp", addr)
		if err == nil {
			_ = nc.Close()
		}
		return err
	})
	return cmd.Process.Pid
}

// join connects a client whose session ends with its connection.
func (b broker) join(name string) (net.Conn, error) {
	nc, err := net.Dial("tcp", b.addr)
	if err != nil {
		return nil, err
	}
	_ = nc.SetDeadline(time.Now().Add(waitTimeout)) // an error shows below
	answer := make([]byte, 4)
	if _, err = nc.Write(packet(0x10, text("MQTT")+"\x04\x02\x00\x00"+text(name))); err == nil {
		_, err = io.ReadFull(nc, answer)
	}
	if err != nil || answer[3] != 0 {
		_ = nc.Close()
		return nil, fmt.Errorf("%s answers % x: %w", b.name, answer, err)
	}
	return nc, nil
}

// joinAll connects clients, 50 at a time, until the end of the test or done.
func (b broker) joinAll(t *testing.T, count int) (all []net.Conn, done func()) {
	t.Helper()
	all = make([]net.Conn, count)
	var joining sync.WaitGroup
	for part := range 50 {
		joining.Go(func() {
			for i := part; i < count; i += 50 {
				var err error
				if all[i], err = b.join(fmt.Sprint("client", i)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	joining.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return all, func() {
		for _, nc := range all {
			_ = nc.Close()
		}
	}
}

const peerBytes = 100

// message is a PUBLISH with 100 bytes, packet id 1 if it has QoS 1.
func message(topic string, qos byte) []byte {
	body := text(topic)
	if qos > 0 {
		body += "\x00\x01"
	}
	return packet(0x30|qos<<1, body+strings.Repeat("x", peerBytes))
}

func acknowledged(t *testing.T, b broker) float64 {
	var done atomic.Int64
	var running sync.WaitGroup
	devices, leave := b.joinAll(t, 100)
	defer leave()
	began := time.Now()
	for i, nc := range devices {
		running.Go(func() {
			p, answer := message(fmt.Sprintf("plant/%02d", i), 1), make([]byte, 4)
			for time.Since(began) < peerTurn {
				if _, err := nc.Write(p); err != nil {
					t.Error(b.name, err)
					return
				}
				if _, err := io.ReadFull(nc, answer); err != nil {
					t.Error(b.name, err)
					return
				}
				done.Add(1)
			}
		})
	}
	running.Wait()
	return float64(done.Load()) / time.Since(began).Seconds()
}

// fannedOut publishes bursts; the next one begins when all subscribers have got the last.
func fannedOut(t *testing.T, b broker) float64 {
	const burst, subscribers = 50, 100
	all, leave := b.joinAll(t, subscribers)
	defer leave()
	for _, nc := range all {
		if _, err := nc.Write(packet(0x82, "\x00\x01"+text("fan/out")+"\x00")); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(nc, make([]byte, 5)); err != nil {
			t.Fatal(b.name, err)
		}
	}
	pub, err := b.join("publisher")
	if err != nil {
		t.Fatal(err)
	}
	defer pub.Close()
	one := message("fan/out", 0)
	began, count := time.Now(), 0
	for ; time.Since(began) < peerTurn; count += burst * subscribers {
		if _, err := pub.Write([]byte(strings.Repeat(string(one), burst))); err != nil {
			t.Fatal(b.name, err)
		}
		var got sync.WaitGroup
		for _, nc := range all {
			got.Go(func() {
				if _, err := io.CopyN(io.Discard, nc, int64(burst*len(one))); err != nil {
					t.Error(b.name, err)
				}
			})
		}
		got.Wait()
	}
	return float64(count) / time.Since(began).Seconds()
}

// idle returns by how many KiB the process grows for each of 10,000 connections.
func idle(t *testing.T, b broker) float64 {
	const count = 10_000
	before := resident(t, b.pid)
	_, leave := b.joinAll(t, count)
	defer leave()
	<-time.After(peerTurn) // what the connecting took is let go
	return float64(resident(t, b.pid)-before) / count / 1024
}

// resident returns the memory of a process, in bytes.
func resident(t *testing.T, pid int) int64 {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		t.Fatal(err)
	}
	pages, err := strconv.ParseInt(strings.Fields(string(text))[1], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return pages * int64(os.Getpagesize())
}
