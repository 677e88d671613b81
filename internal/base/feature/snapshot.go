package feature

import "edged/record"

// The edgectl of release 98a7dfe8 refuses to back up metadata that names a newer feature. So a node leaves the Optional
// features out of the snapshot, unless the request says WholeSnapshot.

// Optional features are those without which a backup can be copied and restored. Ledger is one only until it has a retired
// authority.
var Optional = record.SetOf([]record.Feature{TransactionsV2, MQTTQueues, Ledger, MixedGroups})

// WholeSnapshot is the HoldMs of a wire.SnapshotRequest without Hold, whose fields are frozen. Older nodes ignore it.
const WholeSnapshot = -1

// SnapshotWithout returns the snapshot of a *metadata.Picture for a backup: without the cluster secret, and with some
// features off. Package metadata sets it during initialization.
var SnapshotWithout func(picture any, off record.FeatureSet) []byte
