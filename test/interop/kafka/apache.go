// Package kafka runs Apache Kafka itself: the server in KRaft mode, so that edged's answers can be
// compared with it, and its Java clients and command-line tools. All of it comes from Maven, in the
// version that pom.xml names; a Java of 17 or more and mvn are needed.
package kafka

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

//go:embed pom.xml
var pom []byte

// fetchLimit bounds the fetching of jars, startLimit the start of a server.
const (
	fetchLimit = 8 * time.Minute
	startLimit = time.Minute
)

// oldVersion is the last Kafka that serves the requests of clients older than 2.1.
const oldVersion = "3.9.1"

// Jars returns the directory with the jars, which it fetches once for each pom.xml and keeps in the
// user's cache. The test is skipped where there is no Java or no Maven, unless CI says that there must be.
func Jars(t testing.TB) string { return jarsOf(t, "") }

// jarsOf is Jars for another version than that of pom.xml, if one is named.
func jarsOf(t testing.TB, version string) string {
	t.Helper()
	for _, tool := range []string{"java", "mvn"} {
		if _, err := exec.LookPath(tool); err != nil {
			if os.Getenv("CI") != "" {
				t.Fatalf("%s is needed: %v", tool, err)
			}
			t.Skipf("%s is needed: %v", tool, err)
		}
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(append(bytes.Clone(pom), version...))
	dir := filepath.Join(cache, "edged-interop", "kafka-"+hex.EncodeToString(sum[:6]))
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	work, err := os.MkdirTemp(filepath.Dir(dir), "fetching-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(work)
	if err := os.WriteFile(filepath.Join(work, "pom.xml"), pom, 0o644); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), fetchLimit)
	defer cancel()
	args := []string{"-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=" + filepath.Join(work, "jars")}
	if version != "" {
		args = append(args, "-Dkafka.version="+version)
	}
	cmd := exec.CommandContext(ctx, "mvn", args...)
	cmd.Dir = work
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("mvn: %v\n%s", err, out)
	}
	// Two tests may fetch at the same time: the first one's directory stays.
	if err := os.Rename(filepath.Join(work, "jars"), dir); err != nil {
		if _, there := os.Stat(dir); there != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// Java returns the command that runs a class of the jars. The JVM is made to start quickly: what is
// run here is short.
func Java(ctx context.Context, jars, class string, args ...string) *exec.Cmd {
	line := append([]string{"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", filepath.Join(jars, "*"), class}, args...)
	cmd := exec.CommandContext(ctx, "java", line...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// Start runs one broker on loopback until the end of the test and returns its address. It is its own
// controller. Topics are not made by asking for them.
func Start(t testing.TB) (addr string) { return StartBroker(t, "").Addr }

// StartWith is Start with further settings, such as "log.flush.interval.messages=1".
func StartWith(t testing.TB, settings ...string) (addr string) {
	return startBroker(t, "", nil, settings).Addr
}

// Broker is a broker on loopback.
type Broker struct {
	Addr  string
	jars  string
	dir   string
	cmd   *exec.Cmd
	ended chan struct{}
}

// StartBroker is Start for a broker that is killed on the way, of another version than that of pom.xml if one is named.
func StartBroker(t testing.TB, version string) *Broker {
	t.Helper()
	return startBroker(t, version, nil, nil)
}

// listener is a further port of a broker.
type listener struct {
	name, protocol string
	addr           *string // receives the address
}

// startBroker starts a broker with further listeners and settings.
func startBroker(t testing.TB, version string, more []listener, settings []string) *Broker {
	t.Helper()
	b := &Broker{jars: jarsOf(t, version), dir: t.TempDir()}
	all := append([]listener{{"PLAINTEXT", "PLAINTEXT", &b.Addr}}, more...)
	ports := freePorts(t, len(all)+1)
	controller := fmt.Sprintf("127.0.0.1:%d", ports[len(all)])
	var addrs, protocols []string
	for i, l := range all {
		*l.addr = fmt.Sprintf("127.0.0.1:%d", ports[i])
		addrs, protocols = append(addrs, l.name+"://"+*l.addr), append(protocols, l.name+":"+l.protocol)
	}
	if err := os.WriteFile(b.settings(), []byte(strings.Join(append([]string{
		"process.roles=broker,controller",
		"node.id=1",
		"controller.quorum.voters=1@" + controller,
		"listeners=" + strings.Join(addrs, ",") + ",CONTROLLER://" + controller,
		"advertised.listeners=" + strings.Join(addrs, ","),
		"controller.listener.names=CONTROLLER",
		"listener.security.protocol.map=" + strings.Join(protocols, ",") + ",CONTROLLER:PLAINTEXT",
		"log.dirs=" + filepath.Join(b.dir, "data"),
		"offsets.topic.num.partitions=1",
		"offsets.topic.replication.factor=1",
		"transaction.state.log.num.partitions=1",
		"transaction.state.log.replication.factor=1",
		"transaction.state.log.min.isr=1",
		"auto.create.topics.enable=false",
		"group.initial.rebalance.delay.ms=0",
	}, settings...), "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	format := Java(t.Context(), b.jars, "kafka.tools.StorageTool", "format", "-t", "Dy5djUueT12WnmlDR6-ZTg", "-c", b.settings())
	if out, err := format.CombinedOutput(); err != nil {
		t.Fatalf("formatting the storage: %v\n%s", err, out)
	}
	b.Launch(t)
	t.Cleanup(b.Kill)
	return b
}

func (b *Broker) settings() string { return filepath.Join(b.dir, "server.properties") }

// Kill ends the process without a warning.
func (b *Broker) Kill() {
	_ = b.cmd.Process.Kill() // fails only if it has ended
	<-b.ended
}

// Launch starts the process, again after Kill, and waits until it takes connections.
func (b *Broker) Launch(t testing.TB) {
	t.Helper()
	log, err := os.OpenFile(filepath.Join(b.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close() // the process has its own
	b.cmd = Java(context.WithoutCancel(t.Context()), b.jars, "kafka.Kafka", b.settings())
	b.cmd.Stdout, b.cmd.Stderr = log, log
	if err := b.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	b.ended = ended
	go func(cmd *exec.Cmd) {
		_ = cmd.Wait() // it is killed at the end
		close(ended)
	}(b.cmd)
	limit := time.After(startLimit)
	for {
		nc, err := net.DialTimeout("tcp", b.Addr, time.Second)
		if err == nil {
			_ = nc.Close()
			return
		}
		select {
		case <-ended:
			text, _ := os.ReadFile(log.Name())
			t.Fatalf("Kafka ended at once:\n%s", text)
		case <-limit:
			t.Fatalf("Kafka does not open %s within %v", b.Addr, startLimit)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// freePorts returns ports of 127.0.0.1 that were free a moment ago; Kafka must know its own in advance.
func freePorts(t testing.TB, n int) (ports []int) {
	t.Helper()
	for range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		ports = append(ports, ln.Addr().(*net.TCPAddr).Port)
	}
	return ports
}
