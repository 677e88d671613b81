package memory

import (
	"log/slog"

	"edged/node/board"
	"edged/partition"
	"edged/transport/kafka"
	"edged/transport/peer"
	"edged/transport/wire"
)

// maxLastValues bounds the cache of last values on a large machine.
const maxLastValues = 8 * mib

// commandsInFlight is what the commands of state machines may take beside batches.
const commandsInFlight = 1 << 20

const mib, kib = 1 << 20, 1 << 10

const (
	// idleProgram is what the program holds without any load.
	idleProgram = 8 * mib
	// mqttConn is what an MQTT client takes that says nothing, with some subscriptions, which take mqttFilter.
	mqttConn   = 8 * kib
	mqttFilter = 3 * kib
	maxConns   = 10_240 // of each protocol
)

// Bounds divides the memory budget. Every cache, queue and buffer that is filled from outside or by the size of the
// data is here. docs/reference/limits.md has the bounds that an owner may meet. Only BoundsOf has the inner
// bounds, such as those of one native connection, of decoding Kafka requests, of one fetch, of the batches
// that wait for the disk, and of the produce requests that wait for an election.
type Bounds struct {
	MemTable, Cache int64 // of storage, which has up to three memtables at a time
	Core            partition.Limits
	Peers           peer.Limits
	Keys            int64 // the table of keys of compaction
	Fetch           int64 // what one fetch reads, beyond its first batch
	Conns           int   // of each protocol
	// Shared bounds all connections of one protocol in one direction, perConn one of them.
	Shared, perConn int64
	kafkaRequest    int64 // the largest Kafka request, and what one Kafka connection holds
	decoding        int64 // Kafka requests whose element counts are not checked yet

	MQTT         int64 // all MQTT connections, in one direction: a part of what the native protocol has
	MQTTState    int64 // MQTT sessions, and as much for retained messages
	MQTTTopics   int64 // the index of retained messages; it takes the room of absent load, so sum leaves it out
	MQTTSessions int64 // in place of MQTTState, once all nodes pack sessions; sum leaves it out too
	mqttSubs     int64 // the least for the subscriptions of all clients, likewise
	MQTTCache    int64 // the cached values of retained messages; sum leaves out what is above MQTTState
	MQTTConns    int
}

// BoundsOf divides a budget.
func BoundsOf(b board.Budget) Bounds {
	// The most is what measurements found to be enough: more memory is better left to the page cache.
	part := func(nth, least, most int64) int64 { return min(max(b.Bytes/nth, least), most) }
	m := Bounds{
		MemTable:     part(32, 1*mib, 4*mib),
		Cache:        part(32, 1*mib, 4*mib),
		Keys:         min(max((b.Bytes-40*mib)/32, 256*kib), 16*mib),
		Core:         partition.DefaultLimits(),
		Fetch:        part(256, 128*kib, 1*mib),
		Conns:        int(part(512*kib, 64, maxConns)),
		Shared:       part(20, 3*mib, 32*mib),
		perConn:      part(32, 2*mib, 4*mib),
		kafkaRequest: min(part(20, 3*mib, 32*mib)/8*7, 16*mib), // an eighth is left for others
		MQTT:         part(64, 1*mib, 16*mib),
		MQTTState:    min(max((b.Bytes-40*mib)/16, 512*kib), 4*mib),
		MQTTCache:    min(max((b.Bytes-40*mib)/16, 512*kib), 32*mib),
		MQTTSessions: min(max(b.Bytes-44*mib, 4*mib)*7/10, part(8, 14*mib, 256*mib)),
		mqttSubs:     min(max(b.Bytes-44*mib, 4*mib)*9/20, part(16, 9*mib, 128*mib)),
		MQTTTopics:   part(6, 8*mib, 256*mib),
		decoding:     part(8, 4*mib, 32*mib),
	}
	m.Core.Produce = 2*m.Shared + commandsInFlight // the protocols hold back before the Core has to refuse
	m.Core.SaveQueue = part(16, 4*mib, 32*mib)
	m.Core.EntryCache = part(24, 2*mib, 16*mib)
	m.Core.Uncommitted = part(32, 2*mib, 4*mib)
	m.Core.Inbox = part(32, 2*mib, 8*mib)
	m.Core.Inflight = part(128, 256*kib, 1*mib)
	m.Core.Copy = part(64, 1*mib, 2*mib)
	m.Core.CopyToSlowDisk = part(64, 1*mib, 4*mib) // It must fit into DataQueue.
	m.Core.Frame = part(128, 256*kib, 1*mib)
	m.Core.Large = part(16, 2*mib, 32*mib) // one message always fits
	m.Core.HeldProduces = int(part(32*kib, 1024, 4096))
	m.Peers.DataQueue = part(64, 1*mib, 4*mib)
	m.Peers.ControlQueue = part(128, 256*kib, 1*mib)
	// Idle MQTT clients get what is left.
	m.MQTTConns = int(min(max((b.RuntimeLimit()-idleProgram-m.sum())/mqttConn, int64(m.Conns)), maxConns))
	return m
}

// Wire returns c with the bounds of the native protocol.
func (m *Bounds) Wire(c wire.Config) wire.Config {
	c.MaxConns, c.ConnBytes, c.TotalBytes = m.Conns, m.perConn, m.Shared-m.MQTT
	return c
}

// Kafka returns c with the bounds of Kafka's protocol.
func (m *Bounds) Kafka(c kafka.Config) kafka.Config {
	c.MaxConns, c.MaxRequest, c.ConnBytes, c.TotalBytes = m.Conns, int32(m.kafkaRequest), m.kafkaRequest, m.Shared
	c.FetchBytes, c.DecodeBytes = int32(m.Fetch), m.decoding
	return c
}

// sum returns what all of them hold when all are full at once, with two peers, as in a cluster of three. Requests count
// once, although the Core counts them again.
func (m *Bounds) sum() int64 {
	storage := 3*m.MemTable + m.Cache + m.Keys
	core := m.Core.SaveQueue + m.Core.EntryCache + 2*m.Core.Inbox
	peers := 2 * (m.Peers.DataQueue + m.Peers.ControlQueue)
	return storage + core + peers + 4*m.Shared + 2*m.MQTTState
}

// MQTTFilters returns what the subscriptions of all MQTT clients may take. A single client may have many.
func (m *Bounds) MQTTFilters() int64 { return max(int64(m.MQTTConns)*mqttFilter, m.mqttSubs) }

// LastValues returns what the table of last values may take.
func (m *Bounds) LastValues() int64 { return min(m.Shared, maxLastValues) }

// Log logs a budget, and what its bounds take together.
func Log(l *slog.Logger, b board.Budget) {
	m := BoundsOf(b)
	l.Info("memory", "budget_mib", b.Bytes>>20, "from", b.Source, "bounds_mib", m.sum()>>20)
}
