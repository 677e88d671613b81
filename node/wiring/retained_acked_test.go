package wiring

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"edged/node/datadir"
	"edged/record"
	"edged/test/kit/testrun"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// retain publishes a retained message with QoS 1, and waits for its acknowledgement.
func (d *device) retain(text string) {
	d.t.Helper()
	p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: lampTopic, Payload: []byte(text), QoS: 1, ID: 1, Retain: true}
	d.write(p.Append(nil, mqtt.V5))
	if code := d.ack(); code != 0 {
		d.t.Fatalf("PUBACK %#x", code)
	}
}

// startRetaining returns a device whose retained messages wait for a checkpoint.
func startRetaining(t *testing.T, nodes []*testNode) *device {
	t.Helper()
	await(t, "checkpoints", func() bool { return nodes[0].view.Picture().Enabled(record.ChosenLeaders) })
	await(t, "the log topics of MQTT", func() bool { return dialDevice(t, nodes[0], "", false).code == 0 })
	meter := connectDevice(t, nodes[0], "meter")
	for range 3 { // The first values bring the mark.
		meter.retain("first")
		time.Sleep(time.Second)
	}
	return meter
}

func TestRetained_costsNoSyncAndSurvivesAPowerCut(t *testing.T) {
	t.Parallel()
	virtualOnFiles(t, func(t *testing.T) {
		nodes := startCluster(t, 1)
		meter := startRetaining(t, nodes)
		const messages = 20
		before := nodes[0].store.Metrics().Syncs
		for i := range messages {
			meter.retain(fmt.Sprint(i))
		}
		if syncs := nodes[0].store.Metrics().Syncs - before; syncs > messages+1 {
			t.Errorf("%d messages cost %d syncs", messages, syncs)
		}
		card := filepath.Join(t.TempDir(), "card")
		if err := datadir.CopyData(nodes[0].cfg.DataDir, card); err != nil {
			t.Fatal(err)
		}
		nodes[0].stop()

		again := startNodeIn(t, card, 1)
		await(t, "MQTT", func() bool { return dialDevice(t, again, "", false).code == 0 })
		connectDevice(t, again, "display").subscribe().expect(fmt.Sprint(messages - 1))
	})
}

func TestRetained_outlastsItsNodeAndItsRecord(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		startRetaining(t, nodes).retain("last")
		nodes[0].die()
		time.Sleep(5 * time.Second)
		connectDevice(t, nodes[1], "early").subscribe().expect("last")

		shortly := wire.AlterTopicRequest{Name: mqtt.DefaultTopic, Set: map[string]string{"retention.ms": "1000"}}
		if err := nodes[1].Broker().AlterTopic(within(t), shortly); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		connectDevice(t, nodes[2], "late").subscribe().expect("last")
	})
}

func TestLiveMQTT_passesMessagesUnderTheStoredRules(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1)[0]
	await(t, "live messages", func() bool { return n.view.Picture().Enabled(record.LiveMessages) })
	ann := wire.PutUserRequest{Name: "ann", New: true, Keys: userKeys(t, "secret"), Admin: wire.AdminYes}
	if err := n.Broker().PutUser(within(t), ann); err != nil {
		t.Fatal(err)
	}
	n.stop()

	live, err := OpenLiveMQTT(n.cfg, Options{}, errors.New("the card is full"))
	if err != nil {
		t.Fatal(err)
	}
	defer live.Close()
	addr := n.reach.Reachable(live.front.addrs()[0])
	if stranger := dialDeviceAt(t, addr, "stranger", false); stranger.code == 0 {
		t.Error("a client without a password is accepted")
	}
	lamp := dialDeviceAt(t, addr, "lamp", false, "ann", "secret")
	button := dialDeviceAt(t, addr, "switch", false, "ann", "secret")
	if lamp.code != 0 || button.code != 0 {
		t.Fatalf("the clients of a user get the codes %#x and %#x", lamp.code, button.code)
	}
	lamp.subscribe()
	switchLamp(button, lamp, "on", "off")
	button.send(1, "to be stored")
	if code := button.ack(); code != byte(mqtt.Quota) {
		t.Errorf("a message that cannot be stored gets the code %#x", code)
	}
}

// The last value is only in the log topic. The card is copied while the node runs, as a power cut would leave it.
func TestLiveMQTT_servesTheStoredRetainedValues(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its node waits in real time")
	t.Parallel()
	nodes := startCluster(t, 1)
	meter := startRetaining(t, nodes)
	meter.publishRetained("door", "open", 1)
	meter.publishRetained("door", "", 1)
	large := strings.Repeat("x", 1000) // The cache keeps large values apart from small ones.
	meter.publishRetained("picture", large, 1)
	meter.retain("last")
	cfg := nodes[0].cfg
	cfg.DataDir = filepath.Join(t.TempDir(), "card")
	noErrors(t, datadir.CopyData(nodes[0].cfg.DataDir, cfg.DataDir))
	nodes[0].stop()

	live, err := OpenLiveMQTT(cfg, Options{}, errors.New("the card is full"))
	noErrors(t, err)
	defer live.Close()
	addr := nodes[0].reach.Reachable(live.front.addrs()[0])
	display := dialDeviceAt(t, addr, "display", false).subscribeWith("#", 0)
	display.expect("last")
	display.expectAt("picture", large)
	dialDeviceAt(t, addr, "meter", false).publishRetained(lampTopic, "newer", 0)
	display.expect("newer")
	dialDeviceAt(t, addr, "another display", false).subscribe().expect("newer")
}
