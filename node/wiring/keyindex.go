package wiring

import (
	"edged/node/history/keyindex"
	"edged/node/metadata"
	"edged/node/retention"
	"edged/partition"
	"edged/record"
)

// The key index gives up its files before the disk is too full for records, and stops growing before that.
const (
	dropIndexBelow = retention.MinFree + 8*mib
	growIndexAbove = dropIndexBelow + 8*mib
)

// openKeyIndex must run at each start, because the index takes a start that it has missed for that of another release.
func (n *Node) openKeyIndex() {
	id := n.ident.Get()
	n.keyIndex = keyindex.Open(keyindex.Config{
		Data: n.dataDir(), Instance: id.Instance.String(), Starts: id.BootCounter, Logger: n.log,
		Groups: n.indexedGroups, Log: n.indexedLog, Room: n.roomForIndex,
	})
}

func (n *Node) roomForIndex() keyindex.Room {
	free, _, err := n.store.FreeSpace()
	switch {
	case err != nil || free >= growIndexAbove:
		return keyindex.Plenty
	case free >= dropIndexBelow:
		return keyindex.Scarce
	}
	return keyindex.Full
}

// isIndexed reports whether the replicas of a topic have a key index.
func (n *Node) isIndexed(topic string) bool {
	t, err := n.view.Topic(topic)
	return err == nil && t.Configs.Cleanup == metadata.CleanupDelete && n.mqtt.isLog(topic)
}

// indexedGroups is keyindex.Config.Groups.
func (n *Node) indexedGroups() (groups []record.GroupID, ok bool) {
	logs := n.mqtt.logs.Load()
	if logs == nil || !n.view.CaughtUp() {
		return nil, false
	}
	for _, name := range *logs {
		t, err := n.view.Topic(name)
		if err != nil || !n.isIndexed(name) {
			continue
		}
		for _, p := range t.Partitions {
			if _, _, _, stored := n.store.Bounds(p.Group); stored {
				groups = append(groups, p.Group)
			}
		}
	}
	return groups, true
}

// indexedLog is keyindex.Config.Log.
func (n *Node) indexedLog(group record.GroupID) (keyindex.Log, bool) {
	at, named := n.view.Picture().Group(group)
	if !named || !n.isIndexed(at.Topic.Name) {
		return keyindex.Log{}, false
	}
	_, part, _ := n.view.LocateIn(at.Topic, int32(at.Number))
	if part == nil {
		return keyindex.Log{}, false
	}
	now := part.View()
	base, _, stored, ok := n.store.Bounds(group)
	return keyindex.Log{
		Group: group, Replica: now.Replica, Epoch: now.Epoch,
		Start: base.LogStart, Committed: min(part.Readable(), stored), Stored: stored,
		Read: func(from, limit record.Offset, maxBytes int64, buf []byte) ([]byte, record.Offset, error) {
			return n.store.ReadFrom(group, from, limit, maxBytes, buf)
		},
	}, ok && now.Role != partition.RoleDamaged
}
