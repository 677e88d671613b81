package config

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// JoinLAN is the entry of Config.Join by which new nodes with the same secret meet by a broadcast.
const JoinLAN = "lan"

// JoinsLAN reports whether join has the entry JoinLAN.
func (c Config) JoinsLAN() bool { return slices.Contains(c.Join, JoinLAN) }

// JoinAddresses returns the entries of join that are addresses.
func (c Config) JoinAddresses() []string {
	return slices.DeleteFunc(slices.Clone(c.Join), func(entry string) bool { return entry == JoinLAN })
}

func (v *validator) joinLAN() {
	if v.c.JoinsLAN() && v.c.ClusterSecretFile == "" {
		v.fault("join", "has lan, which needs cluster-secret-file, because only the secret tells a site from its "+
			"neighbours; for a host of that name, write lan:7946")
	}
}

// CheckFirstStart returns an *Error if a node with these settings could not get into a cluster. A node that has a
// store may be a member already.
func (c Config) CheckFirstStart() error {
	v := &validator{c: c}
	_, err := os.Stat(filepath.Join(c.DataDir, "store"))
	if c.IsWitness() && c.BootstrapExpect > 0 && errors.Is(err, fs.ErrNotExist) {
		v.fault("bootstrap-expect", "is set on a witness, which founds no cluster; remove it there, and keep join")
	}
	return v.err()
}
