//go:build linux

package site

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/paho"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// This file gives the site its state, and tells the model.

// state is a kind of state. Each function may be nil.
type state struct {
	// found makes the state on a new site.
	found func(*site)
	// daily changes the state before each act.
	daily func(*site)
	// fetch lets a reader take what has waited through an act.
	fetch func(*site)
}

var states = []state{
	{found: pairFirstNode},
	{found: addUsers, daily: changeQuota},
	{found: startRegulars},
	{found: createPlainTopics, daily: writePlainTopics},
	{found: createExpiringTopic, daily: writeExpiring},
	{found: createTrimmedTopic, daily: writeAndTrim},
	{found: createCompactedTopic, daily: changeKeys},
	{daily: replaceJobTopic},
	{daily: remakeTopic},
	{found: createLedgers, daily: writeTransactions, fetch: commitOpenTransaction},
	{daily: commitOffset},
	{found: expectMQTTTopic, daily: sendReading},
	{found: subscribePanel, daily: queueForPanel, fetch: connectPanel},
	{found: createOutboundTopic, daily: buildBacklog, fetch: drainBacklog},
	{found: importMeter},
	{found: announceFreezer, daily: reportAndRenameFreezer},
	{daily: chooseLeader},
	{daily: changeRetained},
}

const (
	plainTopic     = "plain"
	relaxedTopic   = "relaxed"
	expiringTopic  = "brief"
	trimmedTopic   = "trimmed"
	compactedTopic = "badges"
	ledgerTopic    = "ledger"
	pendingTopic   = "pending"
	outboundTopic  = "outbound"
	mqttTopic      = "mqtt"
	meterTopic     = "meters"
	countsTopic    = "counts"
	eventsTopic    = "events"
)

// kindOfRecords returns the kind of a topic's records.
func kindOfRecords(name string) kind {
	switch name {
	case expiringTopic:
		return expiring
	case trimmedTopic:
		return trimmed
	case pendingTopic:
		return pending
	}
	return record
}

// Pairing and users.

func pairFirstNode(s *site) {
	pi := s.first()
	pi.edgectl("pair")
	var err error
	s.authority, err = os.ReadFile(filepath.Join(pi.dataDir(), "pairing", "ca.crt"))
	s.check(err)
	s.model.set(pairing, "of each node", trusted)
}

const (
	sensor  = "hall"
	gateway = "zigbee2mqtt"
	panel   = "panel"
)

func (s *site) passwordFile() string { return filepath.Join(s.dir, "password") }

func addUsers(s *site) {
	s.check(os.WriteFile(s.passwordFile(), []byte(password+"\n"), 0o600))
	s.addUser(owner)
	s.addUser(sensor, "write home/#", "write plant/#")
	s.addUser(panel, "read orders/#")
	s.addUser(gateway, "read zigbee2mqtt/#", "write zigbee2mqtt/#", "read homeassistant/#", "write homeassistant/#")
}

// addUser adds a user with rules such as "read home/#". A user without rules is an admin.
func (s *site) addUser(name string, rules ...string) {
	args := []string{"user", "add", name, "--yes", "--password-file", s.passwordFile()}
	for _, rule := range rules {
		operation, where, _ := strings.Cut(rule, " ")
		args = append(args, "--"+operation, where)
		s.model.set(access, "of "+name+" to "+rule, "allow")
	}
	s.first().edgectl(args...)
	s.model.set(access, "of "+name, describeUser(len(rules) == 0))
}

func changeQuota(s *site) {
	bytesPerSecond := s.next("100000")
	s.first().insist("quota", "set", sensor, "--write", bytesPerSecond)
	s.model.set(access, "quota of "+sensor, bytesPerSecond)
}

// Topics and records.

// configs are the settings of a topic.
type configs map[string]string

// defaultConfigs has the settings that look reads.
var defaultConfigs = configs{"cleanup.policy": "delete", "durability": "fsync", "retention.ms": "604800000",
	"retention.bytes": "-1", "max.message.bytes": "1048588", "upstream": ""}

func (s *site) createTopic(name string, partitions int, chosen configs) {
	args := []string{"topic", "create", name, "--partitions", strconv.Itoa(partitions)}
	for setting, value := range chosen {
		args = append(args, "--config", setting+"="+value)
	}
	s.first().edgectl(args...)
	s.expectTopic(name, partitions, chosen)
}

func (s *site) expectTopic(name string, partitions int, chosen configs) {
	all := maps.Clone(defaultConfigs)
	maps.Copy(all, chosen)
	s.model.set(topic, name, describeTopic(partitions, all))
}

func (s *site) deleteTopic(name string) {
	s.first().edgectl("topic", "delete", name, "--yes")
	s.model.set(topic, name, absent)
	s.model.remove(func(f fact) bool { return f.kind == record && strings.HasPrefix(f.name, name+"/") })
}

// topicsNamed returns the topics of the model whose names have a prefix.
func (s *site) topicsNamed(prefix string) []string {
	var names []string
	for f, v := range s.model.now {
		if f.kind == topic && strings.HasPrefix(f.name, prefix) && !v.is(absent) {
			names = append(names, f.name)
		}
	}
	slices.Sort(names)
	return names
}

// newRecord returns a record with a new value, and tells the model what will become of that record.
func (s *site) newRecord(name string, expected ...string) *kgo.Record {
	value := s.next(recordPrefix)
	s.model.set(kindOfRecords(name), name+"/"+value, expected...)
	return &kgo.Record{Topic: name, Key: []byte(value), Value: []byte(value)}
}

func createPlainTopics(s *site) {
	s.createTopic(plainTopic, 2, configs{"retention.bytes": "50000000"})
	s.createTopic(relaxedTopic, 1, configs{"durability": "relaxed"})
}

func writePlainTopics(s *site) {
	s.produce(s.newRecord(plainTopic, once), s.newRecord(plainTopic, once), s.newRecord(plainTopic, once),
		s.newRecord(relaxedTopic, once))
}

func createExpiringTopic(s *site) { s.createTopic(expiringTopic, 1, configs{"retention.ms": "3000"}) }
func writeExpiring(s *site)       { s.produce(s.newRecord(expiringTopic, once, absent)) }

// awaitExpiry waits until retention has emptied the topic with the short retention.
func (s *site) awaitExpiry() {
	s.await("retention deletes the old records", func() error {
		records, err := consume(s.first(), expiringTopic)
		if len(records) > 0 {
			return fmt.Errorf("%d records are left", len(records))
		}
		return err
	})
	s.model.remove(func(f fact) bool { return f.kind == expiring })
}

func createTrimmedTopic(s *site) { s.createTopic(trimmedTopic, 1, nil) }

func writeAndTrim(s *site) {
	s.model.remove(func(f fact) bool { return f.kind == trimmed })
	oldest := s.newRecord(trimmedTopic, absent)
	newest := s.newRecord(trimmedTopic, once)
	if trimsInsideBatch := s.coin(); trimsInsideBatch {
		s.produce(oldest, newest)
	} else {
		s.produce(oldest)
		s.produce(newest)
	}
	s.trim(trimmedTopic, newest.Offset)
}

// trim deletes the records before an offset of the first partition. The offset -1 is the end.
func (s *site) trim(name string, before int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(name, 0, before, -1)
	s.await("a topic is trimmed", func() error {
		return s.withKafka(func(ctx context.Context, client *kgo.Client) error {
			responses, err := kadm.NewClient(client).DeleteRecords(ctx, offsets)
			if err != nil {
				return err
			}
			return responses.Error()
		})
	})
}

const compactedPartitions = 3

func createCompactedTopic(s *site) {
	s.createTopic(compactedTopic, compactedPartitions, configs{
		"cleanup.policy": "compact", "delete.retention.ms": "1", "max.compaction.lag.ms": "1",
	})
}

// newValue returns a record that gives a compacted key a new value. look ignores the padding.
func (s *site) newValue(name, padding string) *kgo.Record {
	value := s.next("v")
	s.model.set(key, name, value)
	return &kgo.Record{Topic: compactedTopic, Key: []byte(name), Value: []byte(value + " " + padding)}
}

// changeKeys deletes the badges of the earlier guests, adds a guest, and changes a key that stays.
func changeKeys(s *site) {
	var records []*kgo.Record
	for f, v := range s.model.now {
		if f.kind == key && strings.HasPrefix(f.name, "guest") && !v.is(absent) {
			records = append(records, &kgo.Record{Topic: compactedTopic, Key: []byte(f.name)})
			s.model.set(key, f.name, absent)
		}
	}
	s.produce(append(records, s.newValue(s.next("guest"), ""), s.newValue("caretaker", ""))...)
}

// awaitCompaction waits until compaction has dropped the deleted keys, with their tombstones.
func (s *site) awaitCompaction() {
	s.await("compaction drops the tombstones", func() error {
		records, err := consume(s.first(), compactedTopic)
		if slices.ContainsFunc(records, func(r consumed) bool { return r.Value == "" }) {
			s.changeEachPartition() // Only new records make a pass due.
			return fmt.Errorf("a tombstone is among %d records", len(records))
		}
		return err
	})
}

// changeEachPartition changes a key in each partition of the compacted topic.
func (s *site) changeEachPartition() {
	partitioner := kgo.StickyKeyPartitioner(nil).ForTopic(compactedTopic)
	records := make([]*kgo.Record, compactedPartitions)
	for i := 0; slices.Contains(records, nil); i++ {
		name := fmt.Sprint("cleaner", i)
		partition := partitioner.Partition(&kgo.Record{Key: []byte(name)}, compactedPartitions)
		if records[partition] == nil {
			records[partition] = s.newValue(name, "")
		}
	}
	s.produce(records...)
}

// replaceJobTopic deletes the topics of earlier jobs, and creates a topic with a new name.
func replaceJobTopic(s *site) { s.replaceTopics("job", s.next("job")) }

func remakeTopic(s *site) { s.replaceTopics("remade", "remade") }

func (s *site) replaceTopics(prefix, name string) {
	for _, old := range s.topicsNamed(prefix) {
		s.deleteTopic(old)
	}
	s.createTopic(name, 1, nil)
	// A Kafka client could ask a node that still knows the former topic of that name.
	_, _, err := s.first().execute(string(s.newRecord(name, once).Value)+"\n",
		"edgectl", "produce", name, "--timeout", waitTimeout.String())
	s.check(err)
}

// Transactions and groups.

// createLedgers gives the open transaction a topic of its own, because readers wait for such a transaction.
func createLedgers(s *site) {
	s.createTopic(ledgerTopic, 2, nil)
	s.createTopic(pendingTopic, 1, nil)
}

func writeTransactions(s *site) {
	commitOpenTransaction(s)
	s.check(s.end(s.begin("clerk", s.newRecord(ledgerTopic, absent), s.newRecord(ledgerTopic, absent)), kgo.TryAbort))
	s.check(s.end(s.begin("clerk", s.newRecord(ledgerTopic, once), s.newRecord(ledgerTopic, once)), kgo.TryCommit))
	s.open = s.begin("till", s.newRecord(pendingTopic, waiting))
}

// commitOpenTransaction leaves a refusal to the model, which knows whether an act may have aborted the transaction.
func commitOpenTransaction(s *site) {
	if s.open == nil {
		return
	}
	if refusal := s.end(s.open, kgo.TryCommit); refusal != nil {
		s.note("the open transaction is not committed: %v", refusal)
		s.check(s.end(s.begin("till"), kgo.TryAbort)) // The producer starts again.
	}
	s.open = nil
	s.model.deliver(pending)
}

const group = "readers"

func commitOffset(s *site) {
	read := s.newRecord(plainTopic, once)
	s.produce(read)
	partition := fmt.Sprint(read.Partition)
	s.first().insist("group", "reset", group, plainTopic, "--partition", partition, "--to", fmt.Sprint(read.Offset))
	s.model.set(offset, plainTopic+"/"+partition, fmt.Sprint(read.Offset))
}

// MQTT.

// expectMQTTTopic expects the topic that the first message creates, with a size limit that depends on the disk.
func expectMQTTTopic(s *site) { s.expectTopic(mqttTopic, 1, configs{"retention.bytes": "1"}) }

// send publishes a new message, which the log keeps. reader is the kind of the reader that waits for it, if any does.
func (s *site) send(user, mqttName string, reader kind) {
	payload := s.next(recordPrefix)
	stored := s.publish(message{user: user, topic: mqttName, payload: payload})
	s.model.set(record, mqttTopic+"/"+payload, stored...)
	if reader != "" {
		s.model.set(reader, payload, stored.replace(once, waiting)...)
	}
}

func sendReading(s *site) { s.send(sensor, "home/hall/motion", "") }

func (s *site) retain(user, mqttName, payload string) {
	s.publish(message{user: user, topic: mqttName, payload: payload, retain: true})
	s.model.set(retained, mqttName, payload)
}

func setAlarm(s *site) { s.retain(sensor, "home/alarm", s.next("v")) }

// changeRetained changes one value, and sets or clears another.
func changeRetained(s *site) {
	const scene = "home/scene"
	setAlarm(s)
	if s.model.now.of(fact{retained, scene}).is(absent) {
		s.retain(sensor, scene, s.next("v"))
	} else {
		s.retain(sensor, scene, absent)
	}
}

const orders = "orders/panel"

func subscribePanel(s *site) {
	s.check(mqttClient{at: s.first(), user: panel, id: panel}.visit(subscribe(orders, 1)))
	s.model.set(session, panel, describeSession(panel, []string{orders}))
}

func queueForPanel(s *site) { s.send(owner, orders, queued) }

// connectPanel takes the queue of the session. The panel does not subscribe again. A last message marks the queue's end.
func connectPanel(s *site) {
	last := s.next("end")
	s.publish(message{user: owner, topic: orders, payload: last})
	reader := mqttClient{at: s.entrance(), user: panel, id: panel, take: func(m *paho.Publish) bool {
		s.inbox = append(s.inbox, consumed{Value: string(m.Payload)})
		return string(m.Payload) == last
	}}
	s.await("the panel gets its queue", func() error { return reader.visit(nil) })
	s.model.deliver(queued)
}

// The bridge and the upstream.

func createOutboundTopic(s *site) {
	s.hub.edgectl("topic", "create", outboundTopic)
	s.createTopic(outboundTopic, 1, configs{"upstream": outboundTopic})
}

// buildBacklog pauses the forwarding, because a hub that is away would be a finding.
func buildBacklog(s *site) {
	s.first().insist("upstream", "pause")
	s.send(sensor, "plant/pump", bridged)
	r := s.newRecord(outboundTopic, once)
	s.produce(r)
	s.model.set(upstream, string(r.Value), waiting)
}

func drainBacklog(s *site) {
	type backlog struct{ Behind int64 }
	s.first().insist("upstream", "resume")
	s.await("the backlog reaches the hub", func() error {
		status, err := ask[struct{ Topics, Bridges []backlog }](s.first(), "upstream")
		if !slices.Equal(slices.Concat(status.Topics, status.Bridges), []backlog{{0}, {0}}) {
			return fmt.Errorf("the backlog is %+v: %v", status, err)
		}
		return nil
	})
	s.model.deliver(bridged)
	s.model.deliver(upstream)
}

// Summaries and devices.

const meter = "meter/main"

// importMeter writes readings of past hours, which the node summarises within a minute. A reading of the present
// hour would hold that up in the first minutes of an hour. The node has created the topic, because mqtt-map names it.
func importMeter(s *site) {
	s.expectTopic(meterTopic, 1, configs{"retention.bytes": "1"})
	var records []*kgo.Record
	for hoursAgo := 5; hoursAgo > 2; hoursAgo-- {
		at := s.began.Add(-time.Duration(hoursAgo) * time.Hour).Truncate(time.Hour)
		reading := float64(100 - hoursAgo)
		records = append(records,
			&kgo.Record{Topic: meterTopic, Key: []byte(meter), Value: fmt.Append(nil, reading), Timestamp: at})
		s.model.set(chart, describeHour(at.UnixMilli()), describePoint(reading, 1))
	}
	s.produce(records...)
}

const (
	freezer = "zigbee2mqtt/freezer"
	// discovery is what zigbee2mqtt announces. The arguments are the name and the address of the device.
	discovery = `{"availability":[{"topic":"zigbee2mqtt/bridge/state"},{"topic":"zigbee2mqtt/%[1]s/availability"}],` +
		`"availability_mode":"all","device":{"identifiers":["zigbee2mqtt_%[2]s"],"name":"%[1]s"},` +
		`"device_class":"temperature","state_topic":"zigbee2mqtt/%[1]s","unique_id":"%[2]s_temperature",` +
		`"value_template":"{{ value_json.temperature }}"}`
)

// announceFreezer announces a second device too, so that the bridge's state is the topic of a gateway.
func announceFreezer(s *site) {
	s.retain(gateway, "zigbee2mqtt/bridge/state", "online")
	for _, name := range []string{"freezer", "cellar"} {
		address := s.next("0x")
		s.retain(gateway, "homeassistant/sensor/"+address+"/temperature/config", fmt.Sprintf(discovery, name, address))
		s.retain(gateway, "zigbee2mqtt/"+name+"/availability", "online")
	}
}

func reportAndRenameFreezer(s *site) {
	temperature := s.next("-")
	s.publish(message{user: gateway, topic: freezer, payload: `{"temperature":` + temperature + `}`})
	name := s.next("Freezer ")
	s.first().insist("devices", "set", freezer, "--expect", "1h", "--name", name)
	s.model.set(device, freezer, describeDevice(name, time.Hour, temperature))
}

func chooseLeader(s *site) {
	chosen := s.pick(s.serving())
	s.first().insist("partition", "transfer", plainTopic, "0", "--to", chosen.name)
	s.model.set(leader, plainTopic+"/0", chosen.name)
}
