package wiring

import (
	"bufio"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"edged/record"
	"edged/transport/mqtt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// cardSync is how long a sync of a slowCard takes.
const cardSync = 20 * time.Millisecond

// slowCard is a disk with slow syncs. A test can hold the syncs, and make the disk report that it is full.
type slowCard struct {
	vfs.FS
	full atomic.Bool
	gate atomic.Pointer[syncGate] // nil while syncs are not held
}

type syncGate struct {
	open    chan struct{}
	waiting atomic.Int32
}

// hold lets the held syncs finish, and holds those that begin from now on.
func (c *slowCard) hold() { c.setGate(&syncGate{open: make(chan struct{})}) }

func (c *slowCard) release() { c.setGate(nil) }

func (c *slowCard) setGate(g *syncGate) {
	if old := c.gate.Swap(g); old != nil {
		close(old.open)
	}
}

func (c *slowCard) sync(do func() error) error {
	if g := c.gate.Load(); g != nil {
		g.waiting.Add(1)
		<-g.open
	}
	if virtualHost == nil { // Pebble holds a mutex across some syncs, which stops virtual time
		<-time.After(cardSync)
	}
	return do()
}

func (c *slowCard) GetDiskUsage(string) (vfs.DiskUsage, error) {
	const total = 8 << 30
	free := uint64(total / 2)
	if c.full.Load() {
		free = 8 << 20
	}
	return vfs.DiskUsage{TotalBytes: total, UsedBytes: total - free, AvailBytes: free}, nil
}

func (c *slowCard) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return slowFile{f, c}, nil
}

func (c *slowCard) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return c.wrap(c.FS.Create(name, category))
}

func (c *slowCard) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return c.wrap(c.FS.ReuseForWrite(old, name, category))
}

type slowFile struct {
	vfs.File
	card *slowCard
}

func (f slowFile) Sync() error     { return f.card.sync(f.File.Sync) }
func (f slowFile) SyncData() error { return f.card.sync(f.File.SyncData) }

// startOnCards starts a cluster on slow cards, and waits until it has live messages.
func startOnCards(t *testing.T, size int, change func(*Config, *Options)) (nodes []*testNode, cards []*slowCard) {
	t.Helper()
	nodes = startClusterWith(t, size, func(c *Config, o *Options) {
		cards = append(cards, &slowCard{FS: vfs.Default})
		if o.FS = cards[len(cards)-1]; change != nil {
			change(c, o)
		}
	})
	t.Cleanup(func() { eachCard(cards, (*slowCard).release) }) // before the nodes stop
	for _, n := range nodes {
		await(t, "live messages", func() bool { return n.view.Picture().Enabled(record.LiveMessages) })
	}
	return nodes, cards
}

func eachCard(cards []*slowCard, do func(*slowCard)) {
	for _, c := range cards {
		do(c)
	}
}

// device is a client of MQTT 5. Its methods end the test after an error.
type device struct {
	sensor
	t    *testing.T
	code byte // of CONNACK
}

// dialDevice connects with a clean session, or with one that is stored. login is a user and a password, if any.
func dialDevice(t *testing.T, n *testNode, id string, stored bool, login ...string) *device {
	t.Helper()
	return dialDeviceAt(t, n.mqttAddr(), id, stored, login...)
}

// noConnack is the code of a device whose connection was closed in place of CONNACK.
const noConnack = 0xff

// dialDeviceAt is dialDevice for an address.
func dialDeviceAt(t *testing.T, addr, id string, stored bool, login ...string) *device {
	t.Helper()
	nc, err := dialAt(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	d := &device{sensor: sensor{nc: nc, r: bufio.NewReader(nc)}, t: t}
	flags, properties := byte(0x02), "\x00"
	if stored {
		flags, properties = 0, "\x05\x11\x00\x00\x01\x00" // it expires after 256 s
	}
	if login != nil {
		flags |= 0xc0
	}
	body := append([]byte{0, 4, 'M', 'Q', 'T', 'T', 5, flags, 0, 0}, properties...)
	for _, text := range append([]string{id}, login...) {
		body = append(append(body, 0, byte(len(text))), text...)
	}
	d.write(append([]byte{0x10, byte(len(body))}, body...))
	connack, err := d.answer(mqtt.CONNACK)
	if errors.Is(err, io.EOF) {
		d.code = noConnack
		return d
	}
	noErrors(t, err)
	d.code = connack[1]
	return d
}

func (d *device) write(b []byte) {
	d.t.Helper()
	if _, err := d.nc.Write(b); err != nil {
		d.t.Fatal(err)
	}
}

func (d *device) next(kind mqtt.Kind) []byte {
	d.t.Helper()
	b, err := d.answer(kind)
	if err != nil {
		d.t.Fatalf("waiting for %v: %v", kind, err)
	}
	return b
}

// lampTopic is the topic of all messages of a device.
const lampTopic = "lamp"

// expect reads the next message, which has to have this text.
func (d *device) expect(text string) {
	d.t.Helper()
	if got := string(d.next(mqtt.PUBLISH)[2+len(lampTopic)+1:]); got != text {
		d.t.Fatalf("got %q, want %q", got, text)
	}
}

// switchLamp sends messages with QoS 0, each when the last has arrived.
func switchLamp(from, lamp *device, texts ...string) {
	from.t.Helper()
	for _, text := range texts {
		from.send(0, text)
		lamp.expect(text)
	}
}

// connectPair connects a switch and a lamp, and passes the message "first" with QoS 1.
func connectPair(t *testing.T, from, to *testNode) (button, lamp *device) {
	t.Helper()
	await(t, "the log topics of MQTT", func() bool { // on a loaded machine that takes longer than a CONNECT may
		return dialDevice(t, from, "", false).code == 0 && dialDevice(t, to, "", false).code == 0
	})
	lamp, button = connectDevice(t, to, "lamp").subscribe(), connectDevice(t, from, "switch")
	button.send(1, "first")
	if code := button.ack(); code != 0 {
		t.Fatalf("PUBACK %#x", code)
	}
	lamp.expect("first")
	return button, lamp
}
