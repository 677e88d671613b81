package wiring

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"edged/internal/admin"
	"edged/internal/finding/subject"
	"edged/node/devices"
	"edged/node/metadata"
	"edged/node/metadata/choices"
	"edged/record"
)

// eventDevice is the kind of the events about devices.
const eventDevice = "device"

// maxDeviceTables bounds the tables of devices on a large machine.
const maxDeviceTables = 4 * mib

// absentLogID is the id of a log topic that does not exist yet, or was deleted.
const absentLogID = "absent"

// openDevices opens the watcher of the devices that write to these log topics.
func (n *Node) openDevices(topics []string, logOf func(mqttTopic string) string) {
	slices.Sort(topics)
	if topics = slices.Compact(topics); n.cfg.IsWitness() {
		topics = nil
	}
	n.ports.devices = devices.Open(devices.Config{
		Node: n.ident.Get().Node, Restarted: n.ident.Get().BootCounter > 1, Client: n.ports.router.Client, Peers: peerHandler{n},
		Dir: n.dataDir(), MaxBytes: min(n.memory.Shared, maxDeviceTables), Wall: n.opts.Wall, Times: &n.times,
		Choices:  func(id string) choices.Device { return n.view.Picture().DeviceChoices(id) },
		Chosen:   n.chosenDevices,
		Store:    n.storeChoices,
		Policy:   n.ports.trust.Policy,
		LogOf:    logOf,
		Flush:    n.mqtt.flush,
		Retained: n.mqtt.server().ScanRetained,
		Cluster:  func() ([]devices.Log, map[record.NodeID]record.BootID, error) { return n.deviceLogs(topics) },
		Event:    func(text string, about *subject.Set) { n.board.Events.AddAbout(eventDevice, text, about) },
	})
}

// listDevices is web.Node.ListDevices. Clients are accepted only after openDevices.
func (n *Node) listDevices(ctx context.Context, client admin.Reader, req devices.Request) (devices.Listing, error) {
	return n.ports.devices.ListFor(ctx, client, req)
}

// chooseDevice changes the owner's choices. Clients are accepted only after openDevices.
func (n *Node) chooseDevice(ctx context.Context, c devices.Change) (devices.Chosen, error) {
	return n.ports.devices.Choose(ctx, c)
}

// chosenDevices is devices.Config.Chosen.
func (n *Node) chosenDevices() (ids []string) {
	for _, d := range n.view.Picture().ChosenDevices() {
		ids = append(ids, d.ID)
	}
	return ids
}

// storeChoices is devices.Config.Store.
func (n *Node) storeChoices(ctx context.Context, c devices.Change) error {
	partsIn := func(p *metadata.Picture) choices.Device { return choices.Device{}.With(c.Parts, p.DeviceChoices(c.ID)) }
	before := partsIn(n.view.Picture())
	cmd := &metadata.ChangeDevice{ChosenDevice: metadata.ChosenDevice{ID: c.ID, Choices: c.Choices}, Parts: c.Parts}
	if _, err := n.proposer.Propose(ctx, cmd); err != nil {
		return err
	}
	if isSameChoice(before, c.Choices) {
		return nil
	}
	// Another client may replace the change at once, so any new value ends the wait.
	return n.view.Await(ctx, func(p *metadata.Picture) bool { return !isSameChoice(partsIn(p), before) })
}

// isSameChoice treats an empty list of main values like none.
func isSameChoice(a, b choices.Device) bool {
	withoutMain := choices.All &^ choices.Main
	none := choices.Device{}
	return slices.Equal(a.Main, b.Main) && reflect.DeepEqual(none.With(withoutMain, a), none.With(withoutMain, b))
}

// systemTopics is mqtt.Config.SystemTopics. MQTT clients are accepted only after openDevices.
func (n *Node) systemTopics(mayRead func(topic string) bool, add func(topic, value string)) {
	n.ports.devices.SystemTopics(mayRead, add)
}

// mqttLogTopics returns the existing log topics that the mqtt-map of a node names, or has named, sorted.
func (n *Node) mqttLogTopics() (names []string) {
	known := n.ports.devices.LogIDs()
	for _, t := range n.view.Picture().Topics() {
		if n.mqtt.isLog(t.Name) || slices.Contains(known, t.ID.String()) {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return names
}

// deviceLogs is devices.Config.Cluster.
func (n *Node) deviceLogs(topics []string) (logs []devices.Log, peers map[record.NodeID]record.BootID, err error) {
	if n.notReady() != nil || !n.view.CaughtUp() {
		return nil, nil, record.ErrNotReady
	}
	picture := n.view.Picture()
	var watched []string
	if len(topics) > 0 { // A witness watches no log.
		watched = n.mqttLogTopics()
	}
	for _, name := range watched {
		if t := picture.Topic(name); t != nil {
			log := devices.Log{Topic: name, ID: t.ID.String(), Partitions: len(t.Partitions), Leads: n.leadsFirst(name)}
			for i := range t.Partitions {
				err := n.outages.Of(record.TopicPartition{Topic: name, Partition: int32(i)})
				isFull := errors.Is(err, record.ErrDiskFull)
				log.Full = log.Full || isFull
				log.Outage = log.Outage || (err != nil && !isFull)
			}
			logs = append(logs, log)
		}
	}
	if len(logs) == 0 && len(topics) > 0 && len(picture.ChosenDevices()) > 0 {
		// A log without partitions stands in, so that an expected message is still missed.
		leads := n.view.MetadataLeader() == n.view.Self()
		logs = append(logs, devices.Log{Topic: topics[0], ID: absentLogID, Leads: leads})
	}
	peers = map[record.NodeID]record.BootID{}
	for id, up := range n.view.Up() {
		if peer := picture.Node(id); up && peer != nil && id != n.view.Self() && !peer.Witness {
			peers[id] = peer.Boot
		}
	}
	return logs, peers, nil
}
