package story

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	native "edged/client"
	"edged/gossip"
	"edged/node/config"
	"edged/node/wiring"
	"edged/record"
	"edged/test/kit/card"
	"edged/test/kit/crashfs"
	"edged/test/kit/memnet"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

// Whole nodes, one or three, on a network and disks in memory.
func TestStories_wholeNodes(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // see TestMain in test/sim
	usual := uint64(24)
	if testrun.In(testrun.Quick | testrun.Slowed) {
		usual = 4
	}
	for _, seed := range Seeds(t, usual) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t, seed, 1+2*int(seed%2))
				Report(t, seed, Run(c.world(), seed), "./test/story")
			})
		})
	}
}

const sideTopic = "side"

// cluster is the machines of a story, and an operator.
type cluster struct {
	net      *memnet.Network
	machines []*machine
	operator *native.Client
	admin    native.Admin
	running  sync.WaitGroup
}

// machine runs one node. Only the fault that it has at the time touches it.
type machine struct {
	cluster *cluster
	addr    string
	host    *memnet.Host
	disk    *disk
	cancel  context.CancelFunc
	ended   chan struct{}
}

func startCluster(t *testing.T, seed uint64, nodes int) *cluster {
	c := &cluster{net: memnet.New()}
	c.net.SetRand(rand.New(rand.NewPCG(seed, 0)))
	c.net.SetLinks(memnet.Link{Delay: 100 * time.Microsecond, Jitter: time.Millisecond})
	var addrs []string
	for i := range nodes {
		m := &machine{cluster: c, addr: fmt.Sprint("10.0.0.", i+1), disk: &disk{FS: crashfs.New()}}
		m.host, c.machines, addrs = c.net.Host(m.addr), append(c.machines, m), append(addrs, m.addr+":7400")
	}
	t.Cleanup(func() {
		c.running.Wait()
		time.Sleep(time.Minute) // memberlist does not wait for its last probe
	})
	for _, m := range c.machines {
		if err := m.start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.cancel() })
	}
	operator, err := native.New(native.Config{Nodes: addrs, Dial: c.net.Host("operator").Dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = operator.Close() })
	c.operator = operator
	c.admin = operator.Admin()
	if err := c.operate(func(ctx context.Context) error { return c.create(ctx, sideTopic) }); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Second) // until all nodes serve
	return c
}

func (c *cluster) world() World {
	clients := c.net.Host("clients")
	outage := func(name string, inject func(*machine, time.Duration) error) Fault {
		return Fault{name, Outage, func(i int, lasts time.Duration) error { return inject(c.machines[i], lasts) }}
	}
	loss := func(name string, inject func(*machine, time.Duration) error) Fault {
		f := outage(name, inject)
		f.Kind = Loss
		return f
	}
	return World{
		Nodes: len(c.machines), LogTopic: sideTopic, Quiet: 3 * time.Second, Recovery: 15 * time.Second, Leftovers: c.leftovers,
		Produce: c.produce,
		Dial: func(i int) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
			defer cancel()
			return clients.Dial(ctx, c.machines[i].addr+":1883")
		},
		Faults: []Fault{
			loss("kill", (*machine).kill), loss("power cut", (*machine).cutPower), outage("stop", (*machine).stop),
			loss("cut off", (*machine).cutOff), outage("full disk", (*machine).fill),
			{"delete the log topic", Deletion, func(int, time.Duration) error { return c.operate(c.deleteLog) }},
			{"add partitions", Growth, func(int, time.Duration) error { return c.operate(c.growLog) }},
		},
	}
}

// operate repeats what an operator does until the cluster has done it.
func (c *cluster) operate(do func(context.Context) error) (err error) {
	for range 100 {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		err = do(ctx)
		cancel()
		time.Sleep(100 * time.Millisecond) // also after a success, until the other nodes know of it
		if err == nil {
			return nil
		}
		time.Sleep(time.Second)
	}
	return err
}

func (c *cluster) create(ctx context.Context, topic string) error {
	_, err := c.admin.CreateTopic(ctx, wire.CreateTopicRequest{Name: topic, Partitions: 1})
	if errors.Is(err, record.ErrTopicExists) {
		return nil
	}
	return err
}

// produce is World.Produce.
func (c *cluster) produce(topic, payload string) error {
	producer := c.operator.NewProducer(native.ProducerConfig{Acks: native.AcksAll, DeliveryTimeout: 5 * time.Second})
	origin := []record.Header{{Key: "mqtt", Value: []byte("qos=1 retain")}}
	r := native.Record{Topic: "mqtt", Key: []byte(topic), Value: []byte(payload), Headers: origin}
	_, err := producer.ProduceSync(context.Background(), r)
	return errors.Join(err, producer.Close())
}

func (c *cluster) deleteLog(ctx context.Context) error {
	if err := c.admin.DeleteTopic(ctx, "mqtt"); !errors.Is(err, record.ErrUnknownTopic) {
		return err
	}
	return nil
}

func (c *cluster) growLog(ctx context.Context) error {
	topic, err := c.admin.Topic(ctx, "mqtt")
	if err == nil {
		err = c.admin.AlterTopic(ctx, wire.AlterTopicRequest{Name: "mqtt", Partitions: int32(len(topic.Partitions)) + 1})
	}
	if errors.Is(err, record.ErrUnknownTopic) {
		return nil
	}
	return err
}

var mqttGauges = regexp.MustCompile(`(?m)^edged_mqtt_(?:clients|state_bytes) (\S+)$`)

// leftovers reads the metrics of each node.
func (c *cluster) leftovers() error {
	web := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, to string) (net.Conn, error) { return c.net.Host("operator").Dial(ctx, to) },
	}}
	for _, m := range c.machines {
		resp, err := web.Get("http://" + m.addr + ":8080/metrics")
		if err != nil {
			return err
		}
		text, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil {
			return err
		}
		gauges := mqttGauges.FindAllSubmatch(text, -1)
		if len(gauges) != 2 || string(gauges[0][1]) != "0" || string(gauges[1][1]) != "0" {
			return fmt.Errorf("%s has the metrics %q", m.addr, mqttGauges.FindAll(text, -1))
		}
	}
	return nil
}

func (m *machine) start() error {
	host := m.host
	listener, err := host.Listen(7946)
	if err != nil {
		return err
	}
	packets, err := host.ListenPackets(7946)
	if err != nil {
		return err
	}
	cfg := config.Default()
	cfg.DataDir, cfg.NodeName, cfg.Cluster, cfg.Advertise = "data", "n"+m.addr[len(m.addr)-1:], "story", m.addr
	cfg.OpenTo = []string{config.OpenToAll}
	cfg.MemoryLimit, cfg.HTTPAddr, cfg.BootstrapExpect = "1GiB", ":8080", len(m.cluster.machines)
	for _, other := range m.cluster.machines {
		if other != m {
			cfg.Join = append(cfg.Join, other.addr+":7946")
		}
	}
	n, err := wiring.New(cfg, wiring.Options{
		Version: "story", FS: m.disk, Gossip: gossip.NewTransport(listener, packets, host.Dial), Dial: host.Dial, Wall: time.Now,
		MemTable: 256 << 10,
		Listen: func(addr string) (net.Listener, error) {
			_, port, err := net.SplitHostPort(addr)
			number, notANumber := strconv.Atoi(port)
			if err := errors.Join(err, notANumber); err != nil {
				return nil, err
			}
			return host.Listen(number)
		},
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	m.cancel, m.ended = cancel, ended
	m.cluster.running.Go(func() {
		defer close(ended)
		_ = n.Run(ctx) // it fails after a kill and with a full disk
	})
	return nil
}

// crash leaves the goroutines of the node a disk and a network that nobody else sees, and starts it again later.
func (m *machine) crash(keptPercent int, down time.Duration) error {
	m.disk = m.disk.clone(keptPercent)
	m.cancel()
	time.Sleep(down)
	m.host = m.host.Replace()
	return m.start()
}

func (m *machine) kill(down time.Duration) error {
	m.host.Kill()
	m.host = m.host.Replace()
	return m.crash(100, down)
}

func (m *machine) cutPower(down time.Duration) error {
	m.host.PowerOff()
	return m.crash(0, down)
}

func (m *machine) stop(down time.Duration) error {
	m.cancel()
	select {
	case <-m.ended:
	case <-time.After(30 * time.Second):
		return errors.New("the node does not stop within 30 s")
	}
	return m.kill(down)
}

// cutOff separates the node from the other nodes. Its clients still reach it.
func (m *machine) cutOff(lasts time.Duration) error {
	for _, other := range m.cluster.machines {
		if other != m {
			m.cluster.net.Cut(m.addr, other.addr)
			defer m.cluster.net.Heal(m.addr, other.addr)
		}
	}
	time.Sleep(lasts)
	return nil
}

// fill refuses writes for a while. The node is then restarted, as cmd/edged does when the disk has room again.
func (m *machine) fill(lasts time.Duration) error {
	m.disk.full.Store(true)
	time.Sleep(lasts)
	m.disk.full.Store(false)
	return m.stop(0)
}

// disk is a file system in memory that can be full.
type disk struct {
	*crashfs.FS
	full atomic.Bool
	// slow makes the syncs of the write-ahead log take as long as on a card. Other files may be synced under locks,
	// where a delay would stop virtual time.
	slow atomic.Bool
}

func (d *disk) clone(keptPercent int) *disk {
	cut := vfs.CrashCloneCfg{UnsyncedDataPercent: keptPercent, RNG: rand.New(rand.NewPCG(0, 0))}
	clone := &disk{FS: d.CrashClone(cut)}
	clone.slow.Store(d.slow.Load())
	return clone
}

func (d *disk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.Create(name, category)
	return d.wrap(name, f, err)
}

func (d *disk) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.ReuseForWrite(oldname, newname, category)
	return d.wrap(newname, f, err)
}

func (d *disk) wrap(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return diskFile{f, d, strings.HasSuffix(name, ".log")}, nil
}

type diskFile struct {
	vfs.File
	disk  *disk
	isLog bool
}

func (f diskFile) SyncData() error {
	if f.isLog && f.disk.slow.Load() {
		time.Sleep(card.SlowFlush)
	}
	return f.File.SyncData()
}

func (f diskFile) Write(b []byte) (int, error) {
	if f.disk.full.Load() {
		return 0, syscall.ENOSPC
	}
	return f.File.Write(b)
}
