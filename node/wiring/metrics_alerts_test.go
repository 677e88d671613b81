package wiring

import (
	"encoding/binary"
	"strings"
	"testing"
	"time"

	"edged/node/mqtt/outage"
	"edged/test/kit/testrun"
	"edged/transport/wire"
)

func TestMetrics_aPeerIsAwayUntilItsRemoval(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := clusterOfFour(t)
		left, lost := nodes[:3], nodes[3]
		awaitAway := func(count string) {
			for _, n := range left {
				awaitBody(t, n, "/metrics", "\nedged_peers_away "+count+"\n")
			}
		}
		awaitAway("0")
		id := lost.view.Self()
		lost.die()
		awaitAway("1")
		_, err := remove(t, left[0], wire.RemoveNodeRequest{Node: id})
		noErrors(t, err)
		awaitAway("0")
	})
}

// The alert rules take a node without this gauge for a node of 0.10.
func TestMetrics_aNodeWithoutAClusterMissesNoPeer(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		awaitBody(t, startNode(t, 3), "/metrics", "\nedged_peers_away 0\n")
	})
}

func TestMetrics_theUnstoredMessagesOfAnOutageAreNoRefusalsAtALimit(t *testing.T) {
	testrun.SkipIn(t, testrun.Raced, "it sends 20 MB")
	t.Parallel()
	virtual(t, func(t *testing.T) {
		nodes := startCluster(t, 3)
		n := nodes[0]
		s := &sensor{id: "camera", qos: 1}
		noErrors(t, s.connect(n.Addrs().MQTT))
		defer func() { _ = s.nc.Close() }()
		noErrors(t, s.publish("door", "The log topic exists.", 1, false))
		nodes[1].die()
		nodes[2].die()
		pause(t, outage.After+5*time.Second)

		// Together the messages exceed the largest write buffer, of 16 MiB.
		const messages, payloadBytes = 200, 100_000
		for range messages {
			_, err := s.nc.Write(qos0Packet("door", strings.Repeat("x", payloadBytes)))
			noErrors(t, err)
		}
		pause(t, time.Second)
		wantEvents(t, n, "limit: a client met an outage: QoS 0 messages are delivered, but missing")
		_, _, text := ask(t, n, "GET", "/metrics", "")
		areCounted := !strings.Contains(text, "\nedged_mqtt_unlogged_total 0\n")
		if !areCounted || !strings.Contains(text, "\nedged_limit_refusals_total 0\n") {
			t.Errorf("want unlogged messages and no refusal at a limit in:\n%s", text)
		}
	})
}

// qos0Packet returns a PUBLISH of MQTT 3.1.1.
func qos0Packet(topic, payload string) []byte {
	const publishKind = 0x30
	body := append(binary.BigEndian.AppendUint16(nil, uint16(len(topic))), topic+payload...)
	return append(binary.AppendUvarint([]byte{publishKind}, uint64(len(body))), body...)
}
