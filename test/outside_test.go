// The MQTT client of these tests is in a file for 64 bits.

//go:build linux && (amd64 || arm64)

package test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"edged/transport/mqtt"
)

const (
	// connectV5 is a CONNECT of MQTT 5 without a client id.
	connectV5 = "\x10\x0d\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x00"
	// kafkaVersions is an ApiVersions request of version 0.
	kafkaVersions = "\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x01\xff\xff"
	// fewFiles is the part of each refusal that names the limit.
	fewFiles = "limit of open files is 1024"
)

// dialAndSend opens a connection that stays until the test ends.
func dialAndSend(t *testing.T, addr, request string) net.Conn {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(waitTimeout))
	if _, err := io.WriteString(nc, request); err != nil {
		t.Fatal(err)
	}
	return nc
}

// connectCrowd connects MQTT clients, and returns those that are accepted. Each other client must learn the reason.
func connectCrowd(t *testing.T, n *node, clients int) (accepted []net.Conn) {
	t.Helper()
	for i := range clients {
		nc := dialAndSend(t, n.addr.MQTT, connectV5)
		r := bufio.NewReader(nc)
		_, size, err := mqtt.ReadHeader(r, 1<<10)
		connack := make([]byte, size)
		if err == nil {
			_, err = io.ReadFull(r, connack)
		}
		switch {
		case err != nil:
			t.Fatalf("client %d gets no CONNACK: %v", i, err)
		case connack[1] == 0:
			accepted = append(accepted, nc)
		case !strings.Contains(string(connack), fewFiles):
			t.Fatalf("client %d is refused with %q", i, connack)
		}
	}
	return accepted
}

// More clients come than the node may have open files. They are refused with the reason, and all else goes on.
func TestOpenFiles_aCrowdOfClientsLeavesTheStoreItsFiles(t *testing.T) {
	notInShort(t)
	t.Parallel()
	c := newCluster(t, 3, "--memory-limit", "1GiB")
	crowded, peer := c.nodes[0], c.nodes[1]
	crowded.prefix = []string{"sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh"}
	for _, n := range c.nodes {
		n.start()
	}
	c.awaitFormed()
	c.createTopic("t", 3, nil)
	button, lamp := dialMQTT(t, crowded, connectClean), dialMQTT(t, crowded, connectClean)
	lamp.write([]byte("\x82\x09\x00\x01\x00\x04lamp\x00"))
	lamp.read(mqtt.SUBACK)

	accepted := connectCrowd(t, crowded, 1500)
	if len(accepted) < 600 || len(accepted) > 624 {
		t.Errorf("%d clients are accepted", len(accepted))
	}
	for range 100 {
		dialAndSend(t, crowded.addr.Kafka, kafkaVersions)
		for _, addr := range []string{crowded.addr.Kafka, crowded.addr.MQTT} {
			dialAndSend(t, addr, "")
		}
	}
	files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", crowded.addr.PID))
	if err != nil || len(files) > 800 {
		t.Errorf("the node has %d open files: %v", len(files), err)
	}

	edgectl := ctl{nodes: []*node{crowded}}
	edgectl.must(t, "bench", "produce", "t", "--records", "200", "--size", "200000") // The store begins new files.
	medianDelay(button, lamp, 1)
	eventually(t, "the node is ready", crowded.ready)
	socket := filepath.Join(crowded.data, "edged.sock")
	says := func(command string) func() error {
		return func() error {
			out, _, _ := ctl{}.run(t, "--node", socket, command)
			return lacks(strings.Join(strings.Fields(out), " "), fewFiles)
		}
	}
	eventually(t, "the refusals name the limit", says("refusals"))
	eventually(t, "the status names the limit", says("status"))

	// Now the seats of HTTP and of the native port go too. A peer needs none.
	for range 40 {
		dialAndSend(t, crowded.addr.HTTP, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
		dialAndSend(t, crowded.addr.Native, "")
	}
	answer, _ := io.ReadAll(dialAndSend(t, crowded.addr.HTTP, "GET /livez HTTP/1.0\r\n\r\n"))
	if err := lacks(string(answer), fewFiles); err != nil {
		t.Errorf("the answer by HTTP: %v", err)
	}
	peer.kill()
	peer.start()
	eventually(t, "the peer is ready again", peer.ready)
	eventually(t, "the peer sees all nodes", func() error { return c.seesAll(peer) })

	for _, nc := range accepted {
		_ = nc.Close()
	}
	eventually(t, "a client is accepted again", func() error {
		if len(connectCrowd(t, crowded, 1)) == 0 {
			return fmt.Errorf("it is refused: %s", fewFiles)
		}
		return nil
	})
	c.awaitWhole("t")
	if log := crowded.logText(); strings.Contains(log, "too many open files") || !strings.Contains(log, fewFiles) {
		t.Error("the node has run out of files, or its log does not name the limit")
	}
}

// A writer sends more at once than the smallest disk has left. That disk's node stops copying before the disk is used
// up, says so, and catches up when it has room.
func TestDiskFull_aFastWriterDoesNotFillAFollower(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	c := newCluster(t, 3, "--memory-limit", "512MiB")
	small := c.nodes[2]
	for i, mb := range []int{500, 500, 64} {
		smallDisk(t, c.nodes[i], mb)
		c.nodes[i].start()
	}
	c.awaitFormed()
	c.createTopic("t", 12, nil)
	ctl{nodes: c.nodes[:1]}.must(t, "--timeout", "25s", "bench", "produce", "t", "--records", "600", "--size", "200000")

	const stopped = "this node stores no more of it"
	eventually(t, "the status says so", func() error {
		out, _, _ := ctl{nodes: []*node{small}}.run(t, "status")
		return lacks(strings.Join(strings.Fields(out), " "), stopped)
	})
	if err := lacks(small.logText(), stopped); err != nil {
		t.Errorf("the log: %v", err)
	}
	var disk unix.Statfs_t
	if err := unix.Statfs(small.data, &disk); err != nil {
		t.Fatal(err)
	}
	_, noReserve := os.Stat(filepath.Join(small.data, "reserve"))
	if free := int64(disk.Bavail) * int64(disk.Bsize); free < 4<<20 || noReserve != nil {
		t.Errorf("the follower has %d bytes free; its reserve: %v", free, noReserve)
	}
	ctl{nodes: []*node{small}}.must(t, "topic", "create", "other") // The metadata's log goes on.

	run(t, "mount", "-o", "remount,size=500m", small.data)
	eventually(t, "the follower is ready again", small.ready)
	c.awaitWhole("t")
	var records int64
	for _, p := range c.awaitLed("t") {
		records += p.high - p.start
	}
	if records != 600 {
		t.Errorf("%d of 600 records are there", records)
	}
}
