// The MQTT client of these tests is in a file for 64 bits.

//go:build linux && (amd64 || arm64)

package test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// service is a node with the variables that systemd sets. One goroutine reads its messages until the test ends.
type service struct {
	*node
	ready  chan string // It gets the last status before each READY=1.
	mu     sync.Mutex
	status string
}

func asService(t *testing.T, n *node) *service {
	t.Helper()
	socket := fmt.Sprintf("@edged-test-%d-%s", os.Getpid(), n.ip)
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	n.prefix = []string{"env", "NOTIFY_SOCKET=" + socket, "STATE_DIRECTORY=" + n.data}
	s := &service{node: n, ready: make(chan string, 1)}
	var wg sync.WaitGroup
	wg.Go(func() { s.listen(conn) })
	t.Cleanup(func() {
		_ = conn.Close() // It has only been read.
		wg.Wait()
	})
	return s
}

func (s *service) listen(conn net.Conn) {
	buf := make([]byte, 4096)
	for {
		size, err := conn.Read(buf)
		if err != nil {
			return
		}
		first, _, _ := strings.Cut(string(buf[:size]), "\n")
		if status, ok := strings.CutPrefix(first, "STATUS="); ok {
			s.mu.Lock()
			s.status = status
			s.mu.Unlock()
		} else if first == "READY=1" {
			select {
			case s.ready <- s.lastStatus():
			default:
			}
		}
	}
}

func (s *service) lastStatus() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// awaitReady returns the status at the moment of the next READY=1.
func (s *service) awaitReady() string {
	s.t.Helper()
	select {
	case status := <-s.ready:
		return status
	case <-s.proc.Ended():
		s.t.Fatalf("%s has ended: %v", s.name, s.proc.Wait())
	case <-time.After(waitTimeout):
		s.t.Fatalf("%s is not ready; its status is %q", s.name, s.lastStatus())
	}
	return ""
}

// boot starts the service, and returns when systemctl start would.
func (s *service) boot() {
	s.t.Helper()
	s.launch()
	s.awaitReady()
	s.awaitPorts()
}

// firstPublishes publish once with each protocol, without a retry. All but MQTT need the topic t.
var firstPublishes = []func(*testing.T, *node) error{
	func(t *testing.T, n *node) error {
		dialMQTT(t, n, connectClean).publish("barn/temp", "4", false)
		return nil
	},
	func(_ *testing.T, n *node) error {
		resp, err := plainHTTP.Post("http://"+n.addr.HTTP+"/topics/t", "text/plain", strings.NewReader("4"))
		if err != nil {
			return err
		}
		if resp.StatusCode >= http.StatusMultipleChoices {
			err = errors.New(resp.Status)
		}
		return errors.Join(err, resp.Body.Close())
	},
	func(t *testing.T, n *node) error {
		cl, err := kgo.NewClient(kgo.SeedBrokers(n.addr.Kafka),
			kgo.RequestRetries(0), kgo.RecordRetries(0), kgo.UnknownTopicRetries(0))
		if err != nil {
			return err
		}
		defer cl.Close()
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		return cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("4")}).FirstErr()
	},
	func(t *testing.T, n *node) error {
		raw, err := dialRaw(n.addr.Native)
		if err != nil {
			return err
		}
		defer raw.close()
		_, _, _, err = raw.produce("t", 0, -1, waitTimeout, oneBatch(t, []byte("4")))
		return err
	},
}

func TestReady_meansThatTheFirstPublishIsAccepted(t *testing.T) {
	t.Parallel()
	s := asService(t, newNode(t, "n"))
	publish := func(protocol int) {
		t.Helper()
		if err := firstPublishes[protocol](t, s.node); err != nil {
			t.Fatalf("protocol %d: %v", protocol, err)
		}
	}
	s.boot()
	if err := s.node.ready(); err != nil {
		t.Fatal(err)
	}
	publish(0)
	ctl{nodes: []*node{s.node}}.must(t, "topic", "create", "t", "--partitions", "1")
	for protocol := range firstPublishes {
		publish(protocol)
	}
	for protocol := range firstPublishes {
		s.kill()
		s.boot()
		publish(protocol)
	}
}

func TestReady_waitsForNoOtherMachine(t *testing.T) {
	notInShort(t)
	t.Parallel()
	c := startCluster(t, 3)
	for _, n := range c.nodes {
		n.kill()
	}
	member := asService(t, c.nodes[0])
	founder := asService(t, newCluster(t, 3).nodes[0])
	member.launch()
	founder.launch()
	if status := founder.awaitReady(); !strings.Contains(status, "waiting") {
		t.Errorf("the status of a node that waits for its founders is %q", status)
	}
	member.awaitReady()
	eventually(t, "the member says why", func() error { return lacks(member.lastStatus(), "leader") })
}

// fillDisk takes all bytes or all inodes of the file system of dir.
func fillDisk(t *testing.T, dir string, bytesPerFile int) {
	t.Helper()
	content := make([]byte, bytesPerFile)
	for i := 0; os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), content, 0o600) == nil; i++ {
		if i > 10_000 {
			t.Fatal("the disk does not fill")
		}
	}
}

func TestReady_onADiskThatTakesNoWrites(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	s := asService(t, newNode(t, "n"))
	run(t, "mkdir", s.data)
	run(t, "mount", "-t", "tmpfs", "-o", "size=128m,nr_inodes=500", "none", s.data)
	t.Cleanup(func() { run(t, "umount", "--lazy", s.data) })
	filler := filepath.Join(s.data, ".filler")
	fill := func(bytesPerFile int) func() {
		return func() {
			run(t, "rm", "-f", filepath.Join(s.data, "reserve"))
			run(t, "mkdir", filler)
			fillDisk(t, filler, bytesPerFile)
		}
	}
	free := func() { run(t, "rm", "-r", filler) }
	remount := func(how string) func() { return func() { run(t, "mount", "-o", "remount,"+how, s.data) } }
	s.boot()
	for _, c := range []struct {
		word        string
		spoil, mend func()
	}{
		{"full", fill(1 << 20), free},
		{"inodes", fill(0), free},
		{"read-only", remount("ro"), remount("rw")},
	} {
		s.kill()
		c.spoil()
		s.launch()
		if err := lacks(s.awaitReady(), c.word); err != nil {
			t.Fatal(err)
		}
		eventually(t, "/readyz says why", func() error { return lacks(fmt.Sprint(s.node.ready()), c.word) })
		for _, command := range []string{"status", "doctor"} {
			out, errOut, _ := ctl{nodes: []*node{s.node}}.run(t, command)
			if err := errors.Join(lacks(out+errOut, c.word), lacks(s.logText(), c.word)); err != nil {
				t.Errorf("edgectl %s, or the log: %v", command, err)
			}
		}
		c.mend()
		s.awaitReady()
		s.awaitPorts()
		dialMQTT(t, s.node, connectClean).publish("barn/temp", "4", false)
	}
}

// The SSD is mounted at the state directory, so the note about it cannot be in there.
func TestService_staysWithItsDisk(t *testing.T) {
	notInShort(t)
	t.Parallel()
	if !inOwnNamespaces(t) {
		return
	}
	s := asService(t, newNode(t, "n"))
	refused := func(code int, words string) {
		t.Helper()
		s.launch()
		eventually(t, "the start is refused", func() error { return lacks(s.logText(), words) })
		var exit *exec.ExitError
		if err := s.proc.Wait(); !errors.As(err, &exit) || exit.ExitCode() != code {
			t.Fatalf("ended with %v, want the code %d", err, code)
		}
	}
	ssd := filepath.Join(s.dir, "ssd")
	run(t, "mkdir", ssd)
	run(t, "mount", "-t", "tmpfs", "-o", "size=128m", "none", ssd)
	t.Cleanup(func() { run(t, "umount", "--lazy", ssd) })
	s.boot()
	first := s.addr.NodeID
	s.stop()

	run(t, "mount", "--bind", ssd, s.data)
	refused(78, "hides the data")
	run(t, "umount", s.data)
	run(t, "cp", "-a", s.data+"/.", ssd)
	run(t, "mount", "--bind", ssd, s.data)
	s.boot()
	s.stop()

	run(t, "umount", s.data)
	refused(1, "holds an old copy of the data, and the disk that this node had there is not mounted")
	run(t, "find", s.data, "-mindepth", "1", "-delete")
	refused(1, "holds no data, but the disk that this node had there is not mounted")
	run(t, "mount", "--bind", ssd, s.data)
	s.boot()
	if s.addr.NodeID != first {
		t.Errorf("node %d has become node %d", first, s.addr.NodeID)
	}
	s.stop()

	run(t, "umount", s.data)
	run(t, "rm", s.data+"-disk/.data-dir")
	s.boot()
}
