package wiring

import (
	"bufio"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"edged/internal/loss"
	"edged/node/bridge"
	"edged/node/mqtt"
	wiremqtt "edged/transport/mqtt"
	"edged/transport/wire"
)

// subscribeAs connects a device that subscribes to a filter with QoS 1. It has no keep-alive.
func subscribeAs(t *testing.T, n *testNode, id, filter string, isClean bool) *sensor {
	t.Helper()
	nc, err := dialAt(n.mqttAddr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	s := &sensor{id: id, nc: nc, r: bufio.NewReader(nc)}
	exchange := func(first byte, body string, answer wiremqtt.Kind) {
		if _, err := nc.Write(append([]byte{first, byte(len(body))}, body...)); err != nil {
			t.Fatal(err)
		}
		if _, err := s.answer(answer); err != nil {
			t.Fatal(err)
		}
	}
	flags := map[bool]byte{true: 2}[isClean]
	exchange(0x10, fmt.Sprintf("\x00\x04MQTT\x04%c\x00\x00\x00%c%s", flags, len(id), id), wiremqtt.CONNACK)
	exchange(0x82, fmt.Sprintf("\x00\x01\x00%c%s\x01", len(filter), filter), wiremqtt.SUBACK)
	return s
}

// withDeadCard returns a hub that has the session of a shop, and the shop's new nodes, which lack the bridge so far.
func withDeadCard(t *testing.T, size int) (b *bridged, line string) {
	t.Helper()
	b = &bridged{t: t, far: startCluster(t, 1)[0], near: startCluster(t, size)}
	publishNumbers(t, b.far, "commands/price", true, 0, 1) // The replay brings it, and it is no loss.
	_ = subscribeAs(t, b.far, "shop7", "commands/#", false).nc.Close()
	return b, b.line("client-id=shop7 in=commands/#")
}

func TestBridge_ofANewSiteWaitsForItsDevicesOnAnyNodeAndReportsWhatNobodyGets(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b, line := withDeadCard(t, 3)
		publishNumbers(t, b.far, "commands/till", false, 0, 150) // These are more than the hub sends at once.
		publishNumbers(t, b.far, "commands/door", false, 0, 1)
		publishNumbers(t, b.far, "commands/nobody", false, 0, 2)
		for _, n := range b.near {
			reloadBridges(t, n, line)
		}
		holds := func(s wire.Bridge) bool { return s.Connected && strings.Contains(s.Advice, "holds incoming") }
		await(t, "the hold", func() bool { return holds(b.state(b.near[0])) })
		<-time.After(time.Minute)
		awaitSettled(t, b.near)
		first := nodeByID(b.near, b.state(b.near[0]).Holder)
		first.stop()
		left := slices.DeleteFunc(slices.Clone(b.near), func(n *testNode) bool { return n == first })
		await(t, "another holder", func() bool {
			s := b.state(left[0])
			return holds(s) && s.Holder != first.view.Self()
		})
		holder := nodeByID(left, b.state(left[0]).Holder)
		other := left[1-slices.Index(left, holder)]

		<-time.After(2 * time.Minute)
		_ = subscribeAs(t, holder, "till", "commands/till", false).nc.Close()
		door := subscribeAs(t, other, "door", "commands/door", true)
		<-time.After(time.Minute)
		if _, err := door.answer(wiremqtt.PUBLISH); err != nil {
			t.Errorf("the door gets no command: %v", err)
		}
		awaitNumbers(t, other, "commands/nobody", 2)
		<-time.After(time.Minute)
		publishNumbers(t, b.far, "commands/nobody", false, 2, 3)
		awaitNumbers(t, other, "commands/nobody", 3)
		if got := numbersOf(t, other, "commands/till"); len(got) != 150 {
			t.Errorf("the till has %d commands", len(got))
		}
		if lost := holder.progress.Losses().Total(loss.Bridge); lost != 2 || b.state(other).Advice != "" {
			t.Errorf("%d commands are reported as lost, and the bridge is %+v", lost, b.state(other))
		}
	})
}

func TestBridge_thatWasImportedDoesNotWait(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		b, line := withDeadCard(t, 1)
		publishNumbers(t, b.far, "commands/till", false, 0, 1)
		near := b.near[0]
		imported := []wire.ImportedSession{{Client: bridge.ImportPrefix + "cloud"}}
		if _, err := near.ports.router.Admin().ImportMQTT(within(t), nil, imported); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		reloadBridges(t, near, line)
		awaitNumbers(t, near, "commands/till", 1)
		if took := time.Since(began); took > 10*time.Second || near.view.Picture().Topic(mqtt.ImportTopic) != nil {
			t.Errorf("the command took %v, or the import has made a topic for nothing", took)
		}
	})
}
