package wiring

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/mqtt/envelope"
	"edged/transport/wire"
)

// branch is a site of one node, whose link to its hub can lose messages or answers, and break.
type branch struct {
	t       *testing.T
	node    *testNode
	dir     string
	options string
	board   *clocklessBoard

	losesAnswers  atomic.Bool
	losesMessages atomic.Bool
	mu            sync.Mutex
	hub           *testNode // nil while the link is down
	conns         []net.Conn
}

// branchHub is the address that the bridge of a branch dials.
const branchHub = "127.0.0.1:1"

// startBranch starts a site whose log topic has a number of partitions. hub may be nil.
func startBranch(t *testing.T, hub *testNode, partitions int32, options string) *branch {
	t.Helper()
	b := &branch{t: t, dir: t.TempDir(), options: options, hub: hub, board: bootBehind(0)}
	b.board.synced.Store(true)
	b.node = b.board.start(t, b.dir)
	createMQTTTopic(t, b.node, partitions)
	b.node.stop()
	b.start()
	return b
}

func createMQTTTopic(t *testing.T, n *testNode, partitions int32) {
	t.Helper()
	request := wire.CreateTopicRequest{Name: "mqtt", Partitions: partitions}
	_, err := n.ports.router.Admin().CreateTopic(within(t), request)
	noErrors(t, err)
}

func (b *branch) start() {
	b.node = startNodeWith(b.t, b.dir, func(c *Config, o *Options) {
		b.board.options(c, o)
		c.Bridges = []string{"hub out=# address=" + branchHub + " " + b.options}
		o.Dial = b.dial
	}, 1)
	time.Sleep(time.Minute)
}

func (b *branch) dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr != branchHub {
		return dialContext(ctx, "tcp", addr)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hub == nil {
		return nil, errors.New("the link is down")
	}
	nc, err := dialContext(ctx, "tcp", b.hub.mqtt.listeners[0].ln.Addr().String())
	if err != nil {
		return nil, err
	}
	b.conns = append(b.conns, nc)
	return branchConn{nc, b}, nil
}

type branchConn struct {
	net.Conn
	branch *branch
}

func (c branchConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if err != nil || !c.branch.losesAnswers.Load() {
			return n, err
		}
	}
}

func (c branchConn) Write(p []byte) (int, error) {
	if c.branch.losesMessages.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// relink breaks the connection. The next connection goes to a hub, or fails if that is nil.
func (b *branch) relink(hub *testNode) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hub = hub
	for _, nc := range b.conns {
		_ = nc.Close() // It may be closed already.
	}
	b.losesAnswers.Store(false)
	b.losesMessages.Store(false)
}

// A branch sells at so many tills, whose topics lie in different partitions.
const branchTills, salesPerTill = 8, 10

func (b *branch) sell(day string) {
	for till := range branchTills {
		publishNumbers(b.t, b.node, fmt.Sprint(day, "/till", till), false, 0, salesPerTill)
	}
}

// sellUnanswered has the hub store sales whose acknowledgements are lost.
func (b *branch) sellUnanswered(day string) {
	b.sell("before-" + day) // These answers open the bridge's window.
	time.Sleep(time.Second)
	b.losesAnswers.Store(true)
	b.sell(day)
	time.Sleep(2 * time.Second)
	expectSales(b.t, b.hub, day)
}

// valuesByKey returns the values of each key of the log topic mqtt, from all partitions.
func valuesByKey(t *testing.T, n *testNode) map[string][]string {
	t.Helper()
	values := map[string][]string{}
	for partition := range int32(len(n.view.Picture().Topic("mqtt").Partitions)) {
		end, err := n.ports.router.Offsets(within(t), "mqtt", partition, wire.AtEnd)
		noErrors(t, err)
		for next := record.Offset(0); next < end.HighWatermark; {
			piece, err := readPiece(within(t), n, record.TopicPartition{Topic: "mqtt", Partition: partition}, next)
			noErrors(t, err)
			for _, m := range piece.Messages {
				values[string(m.Key)] = append(values[string(m.Key)], string(m.Value))
			}
			next = piece.Next
		}
	}
	return values
}

func expectSales(t *testing.T, hub *testNode, day string) {
	t.Helper()
	values := valuesByKey(t, hub)
	for till := range branchTills {
		topic := fmt.Sprint(day, "/till", till)
		expectText(t, topic, strings.Join(values[topic], ""), "0123456789")
	}
}

// expectAllSent waits for the bridge, and checks that it has sent a day's sales again.
func (b *branch) expectAllSent(day string) {
	b.t.Helper()
	time.Sleep(time.Minute)
	b.sell("after-" + day)
	time.Sleep(time.Minute)
	expectSales(b.t, b.hub, "after-"+day)
	expectSales(b.t, b.hub, day)
	if stats, _ := b.node.bridges.Stats("hub"); stats.Repeated < branchTills*salesPerTill {
		b.t.Errorf("%s: the bridge has repeated %d messages", day, stats.Repeated)
	}
}

func TestHub_storesEachSaleOnceWithTLSAndSeveralPartitions(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		keys, _ := fleetKeys(t)
		hub := startClusterWith(t, 3, func(c *Config, _ *Options) {
			c.MQTTAddr = "off"
			c.MQTTListeners = []string{"127.0.0.1:0 tls=required cert=" + keys.Cert + " key=" + keys.Key}
		})
		createMQTTTopic(t, hub[0], 4)
		awaitSettled(t, hub)
		b := startBranch(t, hub[0], 3, "ca="+keys.CA)

		b.sellUnanswered("break")
		b.relink(hub[1])
		b.expectAllSent("break")

		b.sellUnanswered("restart")
		b.node.stop()
		b.relink(leaderOf(t, hub, "mqtt"))
		b.start()
		b.expectAllSent("restart")

		b.sellUnanswered("failover")
		leader := slices.Index(hub, b.hub)
		hub[leader].die()
		hub[leader].stop()
		b.relink(hub[(leader+1)%len(hub)])
		b.expectAllSent("failover")
	})
}

// The log's index of timestamps finds neither backlog, and the site's clock cannot say how long ago it has tried.
func TestHub_findsARepetitionBetweenOtherBacklogsAfterAPowerCut(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		hub := startCluster(t, 1)[0]
		other := dialAsSite(t, hub, "shop8")
		b := startBranch(t, hub, 1, "")
		other.sendBacklog(2_000)
		time.Sleep(2 * time.Minute)
		b.sellUnanswered("monday")
		b.node.stop()
		b.relink(hub)
		time.Sleep(10 * time.Minute)
		other.sendBacklog(12_000)
		b.board = bootBehind(10 * time.Minute)
		b.start()
		b.expectAllSent("monday")
	})
}

// The till's clock is stuck, so the sales of all starts have the same offsets, timestamps and payloads.
func TestHub_storesTheNewSalesOfEachStartFromOneImage(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const starts = 4
		hub := startCluster(t, 1)[0]
		b := startBranch(t, hub, 1, "")
		b.sellUnanswered("monday")
		b.node.stop()
		image := b.dir
		stuck := time.Now()
		for range starts {
			b.dir = t.TempDir()
			noErrors(t, os.CopyFS(b.dir, os.DirFS(image)))
			b.relink(nil)
			b.start()
			b.relink(hub)
			time.Sleep(2 * time.Minute)
			b.sell("opens-the-window")
			time.Sleep(time.Second)
			b.losesMessages.Store(true)
			b.sellMilkAt(stuck)
			time.Sleep(time.Second)
			b.relink(hub)
			time.Sleep(time.Minute)
			b.node.stop()
		}
		expectSales(t, hub, "monday")
		if got := valuesByKey(t, hub)["till"]; len(got) != starts {
			t.Errorf("the hub has the sales %q of %d starts", got, starts)
		}
	})
}

func (b *branch) sellMilkAt(at time.Time) {
	till := kafkaClient(b.t, []*testNode{b.node})
	defer till.Close()
	sale := &kgo.Record{Topic: "mqtt", Key: []byte("till"), Value: []byte("milk"), Timestamp: at}
	noErrors(b.t, till.ProduceSync(within(b.t), sale).FirstErr())
}

func TestHub_datesABacklogByItsSiteOnlyWhileTheClocksAgree(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		board := bootBehind(0)
		board.synced.Store(true)
		hub := startClusterWith(t, 1, func(c *Config, o *Options) {
			board.options(c, o)
			// The option, which release 0.12 needed, does not keep a site without it from agreeing.
			c.MQTTAddr = "off"
			c.MQTTListeners = []string{"127.0.0.1:0 time-property=time"}
		})[0]
		b := startBranch(t, nil, 1, "")
		reportTime(t, b.node, "freezer", 1, 3)
		b.relink(hub)
		time.Sleep(time.Minute)
		expectDatedBySite(t, hub, 3)

		const ahead = 2 * envelope.MaxSkew
		board.behind.Store(int64(-ahead))
		reportTime(t, b.node, "freezer", 1, 1)
		live := readAll(t, hub, "mqtt")[3]
		if ms, _ := strconv.ParseInt(string(live.Value), 10, 64); !isNear(live.Timestamp, ms+ahead.Milliseconds()) {
			t.Errorf("the reading of %d has the time %d", ms, live.Timestamp)
		}
	})
}

func TestHub_passesTheTimesOfABacklogOnToItsOwnHub(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		hub := startCluster(t, 1)[0]
		region := startBranch(t, hub, 1, "")
		b := startBranch(t, nil, 1, "")
		reportTime(t, b.node, "freezer", 1, 3)
		b.relink(region.node)
		time.Sleep(time.Minute)
		expectDatedBySite(t, hub, 3)
	})
}

func TestHub_agreesAgainOnceItsClockIsSet(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		board := bootBehind(time.Hour)
		hub := board.start(t, t.TempDir())
		b := startBranch(t, hub, 1, "")
		board.set()
		reportTime(t, b.node, "freezer", 1, 1)
		expectDatedBySite(t, hub, 1)
		if header := string(readAll(t, hub, "mqtt")[0].Headers[0].Value); !strings.Contains(header, "arrived=") {
			t.Errorf("the record has the header %q", header)
		}
	})
}

// expectDatedBySite checks the records of reportTime. Subscribers get no envelope, so those have a single header.
func expectDatedBySite(t *testing.T, hub *testNode, count int) {
	t.Helper()
	all := readAll(t, hub, "mqtt")
	for _, r := range all {
		if ms, _ := strconv.ParseInt(string(r.Value), 10, 64); !isNear(r.Timestamp, ms) || len(r.Headers) != 1 {
			t.Errorf("the reading of %d has the time %d, and the headers %s", ms, r.Timestamp, r.Headers)
		}
	}
	if len(all) != count {
		t.Errorf("the hub has %d records, want %d", len(all), count)
	}
}

// dialAsSite connects a client that offers envelopes.
func dialAsSite(t *testing.T, hub *testNode, id string) *device {
	t.Helper()
	nc, err := dialAt(hub.mqttAddr())
	noErrors(t, err)
	t.Cleanup(func() { _ = nc.Close() })
	d := &device{sensor: sensor{nc: nc, r: bufio.NewReader(nc)}, t: t}
	const offer = "\x0a\x26\x00\x05" + envelope.Name + "\x00\x00"
	body := "\x00\x04MQTT\x05\x02\x00\x00" + offer + "\x00" + string(rune(len(id))) + id
	d.write(append([]byte{0x10, byte(len(body))}, body...))
	d.next(mqtt.CONNACK)
	return d
}

// enveloped returns a PUBLISH whose last property looks like an envelope.
func enveloped(topic, payload string, packetID int, e envelope.Envelope) []byte {
	p := mqtt.Packet{Kind: mqtt.PUBLISH, QoS: 1, ID: uint16(packetID), Topic: topic, Payload: []byte(payload)}
	p.Properties = mqtt.Properties{{ID: mqtt.UserProperty, Name: envelope.Name, Text: e.String()}}
	return p.Append(nil, mqtt.V5)
}

func (d *device) sendEnveloped(topic, payload string, e envelope.Envelope) {
	d.t.Helper()
	d.write(enveloped(topic, payload, 1, e))
	d.next(mqtt.PUBACK)
}

// sendBacklog sends yesterday's messages. count is a multiple of the window.
func (d *device) sendBacklog(count int) {
	const window = 20
	yesterday := envelope.Envelope{Time: time.Now().AddDate(0, 0, -1).UnixMilli()}
	for range count / window {
		var packets []byte
		for i := range window {
			packets = append(packets, enveloped("backlog", "x", i+1, yesterday)...)
		}
		d.write(packets)
		for range window {
			d.next(mqtt.PUBACK)
		}
	}
}

// triedNow returns the envelope of a message that is sent again.
func triedNow(number byte) envelope.Envelope {
	id := envelope.NewID([envelope.IDBytes]byte{number})
	return envelope.Envelope{ID: id, Tries: envelope.At(time.Now().UnixMilli())}
}

func TestHub_takesNoEnvelopeFromOtherClients(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		hub := startCluster(t, 1)[0]
		b := startBranch(t, hub, 1, "")
		forged := triedNow(1)
		forged.Time = time.Now().AddDate(0, 0, -1).UnixMilli()
		for _, n := range []*testNode{hub, hub, b.node, b.node} {
			connectDevice(t, n, "program").sendEnveloped("door", "open", forged)
		}
		time.Sleep(time.Minute)
		all := readAll(t, hub, "mqtt")
		for _, r := range all {
			keepsProperty := len(r.Headers) == 2 && string(r.Headers[1].Value) == forged.String()
			if r.Timestamp == forged.Time || !keepsProperty {
				t.Errorf("a record has the time %d, and the headers %s", r.Timestamp, r.Headers)
			}
		}
		if len(all) != 4 {
			t.Errorf("the hub has %d records", len(all))
		}
	})
}

func TestHub_leavesOutOnlyWhatItHasFromTheSameClient(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		hub := startCluster(t, 1)[0]
		send := func(client, topic, payload string, e envelope.Envelope) {
			dialAsSite(t, hub, client).sendEnveloped(topic, payload, e)
		}
		send("twin", "door", "a", triedNow(1))
		send("shop", "door", "a", triedNow(1))
		send("shop", "door", "a", triedNow(1))
		send("shop", "door", "b", triedNow(1))
		send("shop", "door", "b", triedNow(2))
		send("shop", "door", "b", envelope.Envelope{ID: triedNow(2).ID})
		send("shop", "gate", "a", triedNow(1))
		expectText(t, "the log", fmt.Sprint(valuesByKey(t, hub)), "map[door:[a a b b b] gate:[a]]")

		// The hub has refused the first message of a topic, and has stored the second.
		send("shop", "lock", "2", triedNow(4))
		again := dialAsSite(t, hub, "shop")
		again.sendEnveloped("lock", "1", triedNow(3))
		again.sendEnveloped("lock", "2", triedNow(4))
		expectText(t, "after a refusal", fmt.Sprint(valuesByKey(t, hub)["lock"]), "[2 1 2]")
	})
}

func TestHub_storesOnceWhenManySitesRepeatTogether(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const sites, sales = 200, 5
		hub := startCluster(t, 1)[0]
		for range 2 {
			var all []*device
			for i := range sites {
				all = append(all, dialAsSite(t, hub, fmt.Sprint("shop", i)))
			}
			for i, d := range all {
				for sale := range sales {
					d.write(enveloped(fmt.Sprint("shop", i), "sale", sale+1, triedNow(byte(sale))))
				}
			}
			for _, d := range all {
				for range sales {
					d.next(mqtt.PUBACK)
				}
			}
		}
		if got := len(readAll(t, hub, "mqtt")); got != sites*sales {
			t.Errorf("the hub has %d records of %d sales", got, sites*sales)
		}
	})
}
