//go:build !edged_faults

package storage

// Faults that tests plant on purpose, to prove that the simulator finds them. Without the build tag
// they are constants: the compiler drops every check and no release can have one.
const (
	faultUnsyncedRename = false // the identity file is renamed and its directory not synced
	faultLateDirectory  = false // a bucket's directory entry is written with the commit after its first entry
	faultEarlyForget    = false // tombstones go with the next pass, whatever other replicas have
	faultShortAborted   = false // a read lists only the aborted transactions whose markers it has
	faultKeepAborted    = false // compaction keeps aborted records
)

// heldBack holds what faultLateDirectory keeps back.
type heldBack struct{}

func (*heldBack) hold([]byte, []byte)                     {}
func (*heldBack) stage(func(key, val []byte) error) error { return nil }
