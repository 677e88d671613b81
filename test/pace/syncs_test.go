package pace

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"edged/gossip"
	"edged/node/config"
	"edged/node/wiring"
	"edged/test/kit/card"
	"edged/test/kit/memnet"
	"edged/test/kit/testrun"
)

func TestWays_aHundredRequestsShareTheirSyncs(t *testing.T) {
	testrun.SkipIn(t, testrun.Emulated, "it computes for seconds")
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint("nodes=", size), func(t *testing.T) {
			if size > 1 {
				testrun.SkipIn(t, testrun.Quick, "three nodes compute for seconds")
			}
			synctest.Test(t, func(t *testing.T) {
				s, disks := startVirtual(t, size)
				for row := range ways {
					checkWay(s, disks, row)
				}
			})
		})
	}
}

func checkWay(s *site, disks *slowDisks, row int) {
	// network is the time for the hops of a request, in syncs.
	const network = 0.2
	w := ways[row]
	alone, _ := disks.measure(gather(s, row, 1))
	inCrowd, syncs := disks.measure(gather(s, row, crowdSize))
	s.t.Logf("%s: waits %.1f syncs alone and %.1f in a crowd, which takes %.1f syncs", w.name, alone, inCrowd, syncs)
	if alone < 1 || alone > w.alone+network {
		s.t.Errorf("%s: a lone request waits for %.1f syncs, want 1 to %v", w.name, alone, w.alone)
	}
	if max(inCrowd, syncs) > w.inCrowd {
		s.t.Errorf("%s: %d concurrent requests take %.1f syncs and wait for %.1f, want at most %v",
			w.name, crowdSize, syncs, inCrowd, w.inCrowd)
	}
}

// slowDisks counts and delays the syncs of the nodes' write-ahead logs during a measurement. Other files may be synced
// under locks, where a delay would stop virtual time.
type slowDisks struct {
	nodes     int
	measuring atomic.Bool
	syncs     atomic.Int64
}

func (d *slowDisks) observe(op errorfs.Op) error {
	isSync := op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
	if isSync && strings.HasSuffix(op.Path, ".log") && d.measuring.Load() {
		d.syncs.Add(1)
		time.Sleep(card.SlowFlush)
	}
	return nil
}

// observedDisk reuses no file, because errorfs would not see the syncs of such a file.
type observedDisk struct{ vfs.FS }

func (d observedDisk) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := d.Remove(old); err != nil {
		return nil, err
	}
	return d.Create(name, category)
}

// measure returns the median wait of a request in syncs, and a node's syncs for one request of each caller. It closes
// the crowd.
func (d *slowDisks) measure(c *crowd) (wait, syncs float64) {
	const rounds = 5
	defer c.close()
	time.Sleep(2 * time.Second) // What earlier requests have left behind is written meanwhile.
	d.syncs.Store(0)
	d.measuring.Store(true)
	defer d.measuring.Store(false)
	waits := c.repeat(func(done int) bool { return done < rounds })
	return medianSyncs(waits), float64(d.syncs.Load()) / float64(rounds*d.nodes)
}

// startVirtual runs nodes on a network and disks in memory, until the end of the test.
func startVirtual(t *testing.T, size int) (*site, *slowDisks) {
	network := memnet.New()
	network.SetLinks(memnet.Link{Delay: 100 * time.Microsecond})
	disks := &slowDisks{nodes: size}
	var running sync.WaitGroup
	t.Cleanup(func() {
		running.Wait()
		time.Sleep(time.Minute) // memberlist does not wait for its last probe.
	})
	var nodes []ports
	for i := range size {
		ip := fmt.Sprint("10.0.0.", i+1)
		p := ports{kafka: ip + ":9092", proxy: ip + ":9093", http: ip + ":7480", mqtt: ip + ":1883"}
		p.native = ip + ":7400"
		cfg := config.Default()
		cfg.DataDir = "data"
		cfg.NodeName = fmt.Sprint("pi", i+1)
		cfg.Advertise = ip
		cfg.OpenTo = []string{config.OpenToAll}
		cfg.HTTPAddr = ":7480"
		cfg.MemoryLimit = fmt.Sprint(budgetMiB, "MiB")
		cfg.KafkaListeners = []string{"proxy=:9093/" + p.proxy}
		cfg.KafkaProxy = "proxy"
		cfg.BootstrapExpect = size
		if size > 1 {
			cfg.Join = []string{fmt.Sprintf("10.0.0.%d:7946", (i+1)%size+1)}
		}
		disk := observedDisk{errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(disks.observe))}
		n, err := newVirtualNode(cfg, network.Host(ip), disk)
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() {
			if err := n.Run(t.Context()); err != nil && !errors.Is(err, context.Canceled) {
				t.Errorf("%s: %v", cfg.NodeName, err)
			}
		})
		nodes = append(nodes, p)
	}
	time.Sleep(10 * time.Second) // The cluster forms.
	s := &site{t: t, dial: network.Host("10.0.0.100").Dial}
	s.createTopic(nodes)
	return s, disks
}

func newVirtualNode(cfg config.Config, host *memnet.Host, disk vfs.FS) (*wiring.Node, error) {
	const gossipPort = 7946
	streams, err := host.Listen(gossipPort)
	if err != nil {
		return nil, err
	}
	packets, err := host.ListenPackets(gossipPort)
	if err != nil {
		return nil, err
	}
	listen := func(addr string) (net.Listener, error) {
		_, port, err := net.SplitHostPort(addr)
		number, notANumber := strconv.Atoi(port)
		if err := errors.Join(err, notANumber); err != nil {
			return nil, err
		}
		return host.Listen(number)
	}
	return wiring.New(cfg, wiring.Options{
		Version: "pace", FS: disk, Wall: time.Now, Listen: listen, Dial: host.Dial,
		Gossip: gossip.NewTransport(streams, packets, host.Dial),
	})
}
