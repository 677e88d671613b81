// Package permit refuses records whose keys rights.Policy.May denies, for the paths that cannot leave single records out.
// It words each refusal and records it as an event.
package permit

import (
	"fmt"

	"edged/internal/base/detail"
	"edged/internal/base/resource"
	"edged/login"
	"edged/record"
	"edged/rights"
)

// maxRecordBytes bounds the memory of one compressed record while its key is checked.
const maxRecordBytes = 4 << 20

// AllKeys reports whether no MQTT deny rule binds a user. Then no record has to be decoded.
func AllKeys(d *login.Desk, who rights.Who, op rights.Operation) bool {
	return d.Policy().May(who, op, rights.Resource{Kind: rights.RecordKey, Name: resource.AllKeys})
}

// Key returns why a user who has the right on a topic may not read or write a key of it.
func Key(d *login.Desk, who rights.Who, op rights.Operation, topic string, key []byte) error {
	if d.Policy().May(who, op, rights.Resource{Kind: rights.RecordKey, Name: string(key)}) {
		return nil
	}
	if op == rights.Read { // the key is hidden too
		return refuse(d, who, "may not read these records of topic %.80q: an MQTT deny rule matches a key; "+
			"read the other keys by MQTT or HTTP, or store the denied ones in another topic with mqtt-map", topic)
	}
	return refuse(d, who, "may not write the key %.120q to topic %.80q: an MQTT deny rule matches it; see `edgectl acl list`",
		string(key), topic)
}

// StoredKey is Key for reading, for a user who may have only the rule for history in place of the right on the topic.
func StoredKey(d *login.Desk, who rights.Who, topic string, key []byte) error {
	if err := Key(d, who, rights.Read, topic, key); err != nil {
		return err
	}
	if mayRead := d.ReadableKeys(who, topic); mayRead != nil && !mayRead(key) {
		return refuse(d, who, "may read the history only of the MQTT topics that the user may subscribe to")
	}
	return nil
}

// Batches is Key for each record of whole batches. A key that cannot be decoded counts as denied. Batches may wait for
// other scans, unless AllKeys is true.
func Batches(d *login.Desk, who rights.Who, op rights.Operation, topic string, batches []byte) error {
	if AllKeys(d, who, op) {
		return nil
	}
	const unchecked = "may not %v a batch of topic %.80q whose keys cannot be compared with the user's MQTT deny rules: %v"
	for b, err := range record.SplitBatches(batches) {
		if err != nil {
			return refuse(d, who, unchecked, op, topic, err)
		}
		if b.IsControl() || b.IsLost() {
			continue
		}
		for r, err := range b.Scan(record.ScanOptions{MaxRecord: maxRecordBytes, MaxExpanded: record.MaxDecompressed}) {
			if err == nil && r.Omitted && r.Key != nil {
				err = fmt.Errorf("a compressed record has over %d bytes; send it uncompressed", maxRecordBytes)
			}
			if err != nil {
				return refuse(d, who, unchecked, op, topic, err)
			}
			if err := Key(d, who, op, topic, r.Key); err != nil {
				return err
			}
		}
	}
	return nil
}

func refuse(d *login.Desk, who rights.Who, format string, args ...any) error {
	d.Refused(who, format, args...)
	err := fmt.Errorf("%w: %s %s", record.ErrForbidden, who.Name, fmt.Sprintf(format, args...))
	return detail.Add(err, detail.NoAllowRuleHelps)
}
