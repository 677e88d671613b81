//go:build edged_faults

package storage

import (
	"fmt"
	"slices"
)

var faultUnsyncedRename, faultLateDirectory, faultEarlyForget, faultShortAborted, faultKeepAborted bool

// PlantFault switches one fault on or off. It exists only under the build tag edged_faults.
func PlantFault(name string, on bool) error {
	f := map[string]*bool{"unsynced-rename": &faultUnsyncedRename, "late-directory": &faultLateDirectory,
		"early-forget": &faultEarlyForget, "short-aborted": &faultShortAborted, "keep-aborted": &faultKeepAborted}[name]
	if f == nil {
		return fmt.Errorf("no fault named %q", name)
	}
	*f = on
	return nil
}

type heldBack struct{ keys, vals [][]byte }

func (l *heldBack) hold(key, val []byte) {
	l.keys, l.vals = append(l.keys, slices.Clone(key)), append(l.vals, slices.Clone(val))
}

func (l *heldBack) stage(set func(key, val []byte) error) error {
	keys, vals := l.keys, l.vals
	l.keys, l.vals = nil, nil
	for i := range keys {
		if err := set(keys[i], vals[i]); err != nil {
			return err
		}
	}
	return nil
}
