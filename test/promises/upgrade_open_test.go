//go:build linux

package promises

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"edged/test/kit/nodeproc"
)

// This file upgrades a site without users or a secret, whose nodes and clients are all on different machines.

// These variables give a test in its own network the directories of the programs.
const (
	oldProgramsVariable = "PROMISES_OLD_PROGRAMS"
	newProgramsVariable = "PROMISES_NEW_PROGRAMS"
)

func TestUpgrade_anOpenSiteGoesUpAndBackAndRefusesNobody(t *testing.T) {
	notInShort(t)
	t.Parallel()
	old, now := os.Getenv(oldProgramsVariable), os.Getenv(newProgramsVariable)
	if old == "" {
		repeatInOwnNetwork(t, lastRelease.programs(t), programs(t))
		return
	}
	const open = "EDGED_OPEN_TO=lan"
	nodes := newLAN(t)
	for _, n := range nodes {
		n.install(old, open)
	}
	start(nodes...)
	do := func(n *node, args ...string) error {
		if r := n.edgectl(old, "", args...); r.code != 0 {
			return errors.New(r.err)
		}
		return nil
	}
	eventually(t, "the topic is made", func() error {
		return do(nodes[0], "topic", "create", "readings", "--partitions", "3", "--replication", "3")
	})
	clients := startClients(t, nodes)
	settle := func() {
		for _, n := range nodes {
			eventually(t, n.name+" has all copies", func() error {
				if r := n.edgectl(old, "", "status"); !strings.Contains(r.out, " 0 under-replicated") {
					return errors.New(r.out + r.err)
				}
				return nil
			})
		}
		clients.awaitServed()
	}
	settle()

	nodes[0].stop()
	nodes[0].install(now, "")
	checkDoesNotStart(nodes[0])

	for _, release := range []string{now, old} {
		for _, n := range nodes {
			if n.proc.Running() {
				n.stop()
			}
			n.install(release, open)
			start(n)
			settle()
		}
	}
}

// checkDoesNotStart expects that a node ends with the line to set, and leaves its data alone.
func checkDoesNotStart(n *node) {
	before := hashesOf(n.t, n.data)
	n.launch()
	eventually(n.t, n.name+" ends", func() error {
		if n.proc.Running() {
			return errors.New("it runs")
		}
		return nil
	})
	const exitConfig = 78
	exit, _ := errors.AsType[*exec.ExitError](n.proc.Wait())
	if exit == nil || exit.ExitCode() != exitConfig || !strings.Contains(n.log(), `open-to = ["lan"]`) {
		n.t.Errorf("without the setting, %s ends with %v", n.name, exit)
	}
	if after := hashesOf(n.t, n.data); !maps.Equal(before, after) {
		n.t.Errorf("the data was\n%v\nand is\n%v", before, after)
	}
}

func hashesOf(t testing.TB, dir string) map[string]string {
	hashes := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		hash := sha256.New()
		_, err = io.Copy(hash, file)
		hashes[path] = fmt.Sprintf("%.8x", hash.Sum(nil))
		return errors.Join(err, file.Close())
	})
	if err != nil {
		t.Fatal(err)
	}
	return hashes
}

// repeatInOwnNetwork runs the test again, in a process that has its own network and mounts.
func repeatInOwnNetwork(t *testing.T, old, now string) {
	if err := exec.Command("unshare", "--net", "--mount", "ip", "link", "add", "type", "veth").Run(); err != nil {
		t.Skipf("NOT RUN: network namespaces need root and the program ip: %v", err)
	}
	cmd := exec.Command("unshare", "--net", "--mount", os.Args[0], "-test.v", "-test.run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), oldProgramsVariable+"="+old, newProgramsVariable+"="+now)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	t.Logf("in its own network:\n%s", out)
	if err != nil {
		t.Error(err)
	}
}

// newLAN returns three nodes, each in a network namespace. The test's own namespace is the clients' machine.
func newLAN(t *testing.T) (nodes []*node) {
	script := `mount -t tmpfs none /run; ip link set lo up
		ip link add lan up type bridge; ip address add 10.77.0.1/24 dev lan
		for i in 1 2 3; do
			ip netns add n$i; ip link add cable$i up master lan type veth peer name eth0 netns n$i
			ip -n n$i address add 10.77.0.1$i/24 dev eth0; ip -n n$i link set eth0 up; ip -n n$i link set lo up
		done`
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for i := 1; i <= 3; i++ {
		n := newNode(t, t.TempDir(), fmt.Sprint("n", i), "--bootstrap-expect", "3", "--join", "10.77.0.11:7946")
		n.ip = fmt.Sprint("10.77.0.1", i)
		n.addr = nodeproc.Addresses{
			Native: n.ip + ":7400", Gossip: n.ip + ":7946", Kafka: n.ip + ":9092", HTTP: n.ip + ":7480",
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// install lets a node of newLAN run a release on its own machine. variable may be empty.
func (n *node) install(release, variable string) {
	script := fmt.Sprintf("#!/bin/sh\nexec ip netns exec %s env -u EDGED_OPEN_TO %s '%s/edged' \"$@\"\n",
		n.name, variable, release)
	if err := os.WriteFile(filepath.Join(n.programs, "edged"), []byte(script), 0o755); err != nil {
		n.t.Fatal(err)
	}
}

// errRefused is the answer of a node that runs, and does not let a client in.
var errRefused = errors.New("the client is refused")

// lanClients write to each node by each protocol without a pause, and fail the test if they are refused.
type lanClients struct {
	t *testing.T

	mu      sync.Mutex
	waiting map[string]error // has the last error of each client that has not been served since awaitServed began.
	names   []string
}

func startClients(t *testing.T, nodes []*node) *lanClients {
	c := &lanClients{t: t, waiting: map[string]error{}}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	keepWriting := func(name string, write func() error) {
		c.names = append(c.names, name)
		running.Go(func() {
			tick := time.NewTicker(50 * time.Millisecond)
			defer tick.Stop()
			for ; t.Context().Err() == nil; <-tick.C {
				c.note(name, write())
			}
		})
	}
	for _, n := range nodes {
		keepWriting("MQTT at "+n.name, func() error { return publishOnce(n.ip + ":1883") })
		keepWriting("HTTP at "+n.name, func() error { return postOnce(n.ip + ":7480") })
		keepWriting("Kafka at "+n.name, func() error { return produceOnce(t.Context(), n.ip+":9092") })
	}
	return c
}

func (c *lanClients) note(name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if errors.Is(err, errRefused) {
		c.t.Errorf("%s: %v", name, err)
	}
	if _, waits := c.waiting[name]; waits && err != nil {
		c.waiting[name] = err
	} else {
		delete(c.waiting, name)
	}
}

// awaitServed waits until each client has got another acknowledgement.
func (c *lanClients) awaitServed() {
	c.mu.Lock()
	for _, name := range c.names {
		c.waiting[name] = nil
	}
	c.mu.Unlock()
	eventually(c.t, "all clients are served", func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.waiting) > 0 {
			return fmt.Errorf("%v", c.waiting)
		}
		return nil
	})
}

// attemptTimeout ends a write to a node that is away.
const attemptTimeout = 5 * time.Second

func publishOnce(addr string) error {
	const (
		connect           = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"
		publish           = "\x32\x08\x00\x03a/b\x00\x011"
		serverUnavailable = 3
	)
	nc, err := net.DialTimeout("tcp", addr, attemptTimeout)
	if err != nil {
		return err
	}
	defer func() { _ = nc.Close() }()
	_ = nc.SetDeadline(time.Now().Add(attemptTimeout)) // The write fails too on a closed connection.
	ack := make([]byte, 4)
	for _, packet := range []string{connect, publish} {
		if _, err := io.WriteString(nc, packet); err != nil {
			return err
		}
		if _, err := io.ReadFull(nc, ack); err != nil {
			return err
		}
		if packet == connect && ack[3] > serverUnavailable {
			return fmt.Errorf("%w with the code %d", errRefused, ack[3])
		}
	}
	return nil
}

func postOnce(addr string) error {
	answer, err := plainHTTP.Post("http://"+addr+"/topics/readings", "text/plain", strings.NewReader("1"))
	if err != nil {
		return err
	}
	defer func() { _ = answer.Body.Close() }()
	switch answer.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w: %s", errRefused, answer.Status)
	}
	return errors.New(answer.Status)
}

// produceOnce writes by a new client, because a node judges a client when it connects.
func produceOnce(ctx context.Context, addr string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DisableIdempotentWrite())
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	err = client.ProduceSync(ctx, &kgo.Record{Topic: "readings", Value: []byte("1")}).FirstErr()
	if said, isAnswer := errors.AsType[*kerr.Error](err); isAnswer && !said.Retriable {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	return err
}
